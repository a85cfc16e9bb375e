import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { onTestFinished, vi } from 'vitest';

export const SYSTEMS = ['darwin', 'win32'] as const;

/** The simulation requires Linux's /proc and its `flock` program. */
export const canSimulate = process.platform === 'linux' && spawnSync('flock', ['--version']).status === 0;

/** Makes the processes that this test starts, and their children, behave as on another system. */
export function simulate(system: (typeof SYSTEMS)[number]): void {
  vi.stubEnv('SIMULATED_SYSTEM', system);
  vi.stubEnv(
    'NODE_OPTIONS',
    `--require ${JSON.stringify(join(import.meta.dirname, 'simulated-system.cjs'))}`,
  );
  onTestFinished(() => void vi.unstubAllEnvs());
}
