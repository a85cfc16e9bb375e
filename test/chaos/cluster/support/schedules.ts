/** Generous, so that the tests pass on a busy machine. */
export const TIMEOUT_MS = 900_000;
