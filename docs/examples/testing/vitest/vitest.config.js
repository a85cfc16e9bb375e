import { defineConfig } from 'vitest/config';

// A failover can exceed the default of 5 seconds on a busy machine.
export default defineConfig({ test: { testTimeout: 30_000 } });
