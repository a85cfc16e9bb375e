import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';

/** `odradek sink` or `odradek source` of the built program, in a process that can be killed and started again. */
export class SinkProcess {
  readonly #dir = mkdtempSync(join(tmpdir(), 'odradek-sink-'));
  readonly #args: readonly string[];
  readonly #env: NodeJS.ProcessEnv;
  #process: ChildProcess | undefined;
  #log = '';

  /** `env` is added to the environment of the test. */
  constructor(
    kind: string,
    bootstrap: string,
    config: object,
    env: NodeJS.ProcessEnv = {},
    command: 'sink' | 'source' = 'sink',
  ) {
    const file = join(this.#dir, 'sink.yaml');
    // JSON is YAML.
    writeFileSync(file, JSON.stringify(config));
    this.#args = [command, kind, '--config', file, '--bootstrap', bootstrap];
    this.#env = { ...process.env, ...env };
    this.start();
  }

  start(): void {
    this.#process = spawn(resolve('bin/odradek'), this.#args, {
      env: this.#env,
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    for (const output of [this.#process.stdout, this.#process.stderr])
      output?.on('data', (chunk) => {
        this.#log = `${this.#log}${chunk}`.slice(-10_000);
      });
  }

  get pid(): number {
    return this.#process?.pid ?? -1;
  }

  /** The recent output of the process, for failure messages. */
  get log(): string {
    return this.#log;
  }

  /** Pauses or resumes the process. */
  signal(name: 'SIGSTOP' | 'SIGCONT'): void {
    this.#process?.kill(name);
  }

  /** Stops the process, gracefully with SIGTERM or abruptly with SIGKILL, and returns its exit status. */
  async end(signal: 'SIGKILL' | 'SIGTERM'): Promise<number | null> {
    const child = this.#process;
    if (!child) return null;
    if (child.exitCode === null && child.signalCode === null) {
      const ended = once(child, 'close');
      child.kill(signal);
      await ended;
    }
    return child.exitCode;
  }

  async remove(): Promise<void> {
    await this.end('SIGKILL');
    rmSync(this.#dir, { recursive: true, force: true });
  }
}
