/** Runs `odradek` as an operator does. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { ROOT } from '../../releases/checkout.ts';

export interface Command {
  readonly output: { stdout: string; stderr: string };
  /** Rejects unless the exit status is 0. */
  readonly done: Promise<void>;
  end(signal: NodeJS.Signals): Promise<void>;
}

/** Starts the command of the release in `root`. It is killed after the test. */
export function start(...parameters: Parameters<typeof spawnCommand>): Command {
  const command = spawnCommand(...parameters);
  onTestFinished(() => command.end('SIGKILL'));
  return command;
}

/** Like `start`, but the caller must end the command. */
export function spawnCommand(
  args: readonly string[],
  root = ROOT,
  env: Record<string, string> = {},
): Command {
  // A node gets the V8 options of a local cluster's nodes, so that they share one code cache.
  const options = args[0] === 'start' ? process.execArgv : [];
  const child = spawn(process.execPath, [...options, join(root, 'bin/odradek'), ...args], {
    env: { ...process.env, ...env },
  });
  const output = { stdout: '', stderr: '' };
  for (const name of ['stdout', 'stderr'] as const)
    child[name].on('data', (chunk) => {
      output[name] += chunk;
      if (process.env.LOG) process.stdout.write(chunk);
    });
  const done = once(child, 'close').then(([status]) => {
    const name = args.slice(0, 2).filter((word) => /^[a-z]+$/.test(word));
    if (status !== 0) throw new Error(`odradek ${name.join(' ')} failed: ${output.stderr.trim()}`);
  });
  const ended = done.catch(() => {});
  const end = (signal: NodeJS.Signals) => {
    child.kill(signal);
    return ended;
  };
  return { output, done, end };
}

/** Runs a command against a cluster, and returns its JSON output. */
export async function odradek<T>({ bootstrap }: { bootstrap: string }, ...args: string[]): Promise<T> {
  const { output, done } = start([...args, '--edition', '2027', '--json', '--bootstrap', bootstrap]);
  await done;
  return JSON.parse(output.stdout);
}
