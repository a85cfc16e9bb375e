/** Time limits only end a test that hangs, so they leave room for a machine that is ten times slower. */
export const TEST_TIMEOUT_MS = 300_000;

/**
 * The limit of `expect.poll` and `vi.waitFor`. It stays below the default session and transaction timeouts (45 s
 * and 60 s), so that a test cannot pass because one of those expired.
 */
export const PATIENCE = { timeout: 40_000 };
