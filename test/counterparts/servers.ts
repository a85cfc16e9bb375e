import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

const START_MS_MAX = 60_000;
const POLL_MS = 50;
const LOG_CHARS_MAX = 100_000;

/** Temporary server processes with one data directory. They are killed at the latest when this process exits. */
export class Servers {
  readonly dir: string = mkdtempSync(join(tmpdir(), 'odradek-server-'));
  readonly #servers: { readonly child: ChildProcess; log: string }[] = [];

  protected constructor() {
    process.on('exit', this.#remove);
  }

  get pids(): number[] {
    return this.#servers.flatMap(({ child }) => child.pid ?? []);
  }

  /** The end of the first server's output. */
  protected get log(): string {
    return this.#servers[0]?.log ?? '';
  }

  /** Kills the servers and removes their data. */
  async stop(): Promise<void> {
    const running = this.#servers.filter(({ child }) => isRunning(child));
    process.off('exit', this.#remove);
    this.#remove();
    await Promise.all(running.map(({ child }) => once(child, 'exit')));
  }

  /** Kills the first server, and starts it again with its data. */
  protected async respawn(): Promise<void> {
    const { child } = this.#servers.shift() as { child: ChildProcess };
    child.kill('SIGKILL');
    await once(child, 'exit');
    this.spawn(child.spawnfile, child.spawnargs.slice(1));
  }

  protected spawn(program: string, args: readonly string[]): void {
    // Use a separate session, as Odradek's nodes do, because Linux divides CPU time among sessions first.
    const server = { child: spawn(program, args, { cwd: this.dir, detached: true }), log: '' };
    for (const stream of [server.child.stdout, server.child.stderr])
      stream.on('data', (chunk) => {
        server.log = `${server.log}${chunk}`.slice(-LOG_CHARS_MAX);
      });
    this.#servers.push(server);
  }

  /**
   * Waits until the output of every server matches `pattern`.
   * @throws Error with a server's output, after stopping all servers, if it exits or starts too slowly
   */
  protected async untilLogged(pattern: RegExp): Promise<void> {
    const deadlineMs = performance.now() + START_MS_MAX;
    for (const server of this.#servers) {
      while (!pattern.test(server.log)) {
        if (!isRunning(server.child) || performance.now() > deadlineMs) {
          await this.stop();
          throw new Error(`${server.child.spawnfile} did not start:\n${server.log}`);
        }
        await sleep(POLL_MS);
      }
    }
  }

  readonly #remove = (): void => {
    for (const { child } of this.#servers) child.kill('SIGKILL');
    rmSync(this.dir, { recursive: true, force: true, maxRetries: 20 });
  };
}

const isRunning = (child: ChildProcess): boolean => child.exitCode === null && child.signalCode === null;
