import { execFile } from 'node:child_process';
import { EXEC_ARGV } from './jobs.ts';

/** Runs a simulator bundle in a child process with the simulator's V8 flags. */
export function runBundle(
  bundle: string,
  args: readonly string[],
): Promise<{ code: number; output: string }> {
  return new Promise((resolve) => {
    const options = { maxBuffer: 2 ** 24 };
    const child = execFile(process.execPath, [...EXEC_ARGV, bundle, ...args], options, (_, stdout, stderr) =>
      resolve({ code: child.exitCode ?? -1, output: stdout + stderr }),
    );
  });
}
