/** Runs the code blocks of docs/operations/secure-cluster.md. */

import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { onTestFinished } from 'vitest';
import { root, type Verdict } from './support.ts';

const page = readFileSync(join(root, 'docs/operations/secure-cluster.md'), 'utf8');

/** Returns the code blocks of the section whose heading begins with `title`. */
export function blocksOf(title: string): string[] {
  const section = page.split(/^##+ /m).find((each) => each.startsWith(title));
  if (section === undefined) throw new Error(`the page has no section "${title}"`);
  return Array.from(section.matchAll(/^```\w+\n(.*?)^```$/gms), ([, code = '']) => code);
}

/** The reader's machine: a temporary directory with the package installed, and a shell that keeps its state. */
export class Workstation {
  readonly home = mkdtempSync(join(tmpdir(), 'odradek-page-'));
  readonly secrets = join(this.home, 'odradek-secrets');
  readonly machines = join(this.home, 'machines');
  readonly #adapt: (code: string) => string;

  /** `adapt` replaces the names, ports and paths that the test cannot use. */
  constructor(adapt: (code: string) => string = (code) => code) {
    this.#adapt = adapt;
    onTestFinished(() => rmSync(this.home, { recursive: true, force: true, maxRetries: 10 }));
    for (const [link, target] of [
      ['global/bin/odradek', join(root, 'bin/odradek')],
      ['global/lib/node_modules/odradek', root],
      ['node_modules/odradek', root],
    ] as const) {
      mkdirSync(dirname(join(this.home, link)), { recursive: true });
      symlinkSync(target, join(this.home, link));
    }
    writeFileSync(join(this.home, 'state'), '');
  }

  /** Runs commands with the directory, umask and exported variables that the previous ones left. */
  attempt(commands: string | undefined): Promise<Verdict> {
    if (commands === undefined) throw new Error('the page lacks a code block');
    const save = `{ export -p; umask -p; printf 'cd %q\\n' "$PWD"; } > ~/state`;
    const script = `. ~/state\n${this.#adapt(commands)}\n${save}`;
    const path = [join(import.meta.dirname, 'stand-ins'), join(this.home, 'global/bin'), process.env.PATH];
    const env = {
      HOME: this.home,
      PATH: path.join(':'),
      MACHINES: this.machines,
      npm_config_prefix: join(this.home, 'global'),
    };
    return new Promise((done) => {
      const options = { cwd: this.home, env, timeout: 180_000 };
      execFile('bash', ['-e', '-o', 'pipefail', '-c', script], options, (error, stdout, stderr) =>
        done({ status: error ? Number(error.code ?? 1) : 0, output: stdout + stderr }),
      ).stdin?.end();
    });
  }

  /** Like `attempt`, but throws if a command fails. Returns the output. */
  async run(commands: string | undefined): Promise<string> {
    const { status, output } = await this.attempt(commands);
    if (status !== 0) throw new Error(`exit status ${status}:\n${output}\nfrom:\n${commands}`);
    return output;
  }

  /** Runs a program without the variables of the CLI, so that only its own options make it trust the CA. */
  runProgram(program: string | undefined): Promise<string> {
    return this.run(program && `env -i "${process.execPath}" --input-type=module <<'EOF'\n${program}EOF`);
  }

  read(name: string): string {
    return readFileSync(join(this.secrets, name), 'utf8');
  }
}
