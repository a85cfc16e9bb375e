import { afterAll, vi } from 'vitest';

// Most test files share a process, so a spy must not outlive its file.
afterAll(() => void vi.restoreAllMocks());
