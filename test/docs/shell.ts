/** A reader's shell, which runs the blocks of a page one after the other and stops at the first failure. */

import { spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { userEnv } from '../package/support.ts';

export class Shell {
  output = '';
  readonly #home: string;
  readonly #bash;

  constructor(home: string, variables: Record<string, string>) {
    this.#home = home;
    const options = { cwd: home, env: { ...userEnv, ...variables }, detached: true };
    this.#bash = spawn('bash', ['-e', '-o', 'pipefail'], options);
    for (const stream of [this.#bash.stdout, this.#bash.stderr])
      stream.on('data', (chunk) => {
        this.output += chunk;
      });
  }

  async run(commands: string): Promise<void> {
    const from = this.output.length;
    // From a file, so that no command reads the following ones as its input.
    const file = join(this.#home, 'block.sh');
    writeFileSync(file, commands);
    this.#bash.stdin.write(`. '${file}' < /dev/null; echo END OF BLOCK\n`);
    const isDone = () => this.output.includes('END OF BLOCK', from);
    await expect.poll(() => isDone() || this.#bash.exitCode !== null, { timeout: 300_000 }).toBe(true);
    if (!isDone()) throw new Error(`${commands}\nfailed:\n${this.output.slice(from)}`);
  }

  /** Ends the shell and its background jobs. */
  kill(): void {
    spawn('kill', ['-KILL', '--', `-${this.#bash.pid}`]);
  }
}
