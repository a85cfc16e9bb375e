import { spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { userEnv } from '../../package/support.ts';
import { root } from '../support/bin.ts';

/** A user's project, in a directory that exists until the test ends. */
export class Project {
  readonly directory = mkdtempSync(join(tmpdir(), 'odradek app-'));

  constructor(files: Readonly<Record<string, string>> = {}) {
    onTestFinished(() => rmSync(this.directory, { recursive: true, force: true, maxRetries: 10 }));
    for (const [name, text] of Object.entries(files)) this.save(name, text);
  }

  /** Links Odradek and the given packages of this checkout. */
  link(...names: string[]): this {
    const modules = join(this.directory, 'node_modules');
    mkdirSync(modules);
    symlinkSync(root, join(modules, 'odradek'), 'junction');
    for (const name of names) symlinkSync(join(root, 'node_modules', name), join(modules, name), 'junction');
    return this;
  }

  read(name: string): string {
    return readFileSync(join(this.directory, name), 'utf8');
  }

  /** Replaces a file atomically, as many editors do. */
  save(name: string, text: string): void {
    const path = join(this.directory, name);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(`${path}~`, text);
    renameSync(`${path}~`, path);
  }

  /** Starts `odradek` in the project. */
  start(args: readonly string[], { home = root, env = {} } = {}) {
    const options = { cwd: this.directory, env: { ...userEnv, DATABASE_URL: undefined, ...env } };
    const child = spawn(process.execPath, [join(home, 'bin/odradek'), ...args], options);
    let output = '';
    let seen = 0;
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (chunk) => {
        output += chunk;
      });
    // The streams close only when every process that has inherited them has exited.
    const ended = once(child, 'close').then(([status]) => ({ status, output }));
    onTestFinished(async () => {
      child.kill('SIGKILL');
      await ended;
    });
    /** Waits for the next output that matches, and returns the first group. */
    async function printed(pattern: RegExp): Promise<string> {
      await expect.poll(() => output.slice(seen), { timeout: 60_000 }).toMatch(pattern);
      const { index, 0: text, 1: group = '' } = pattern.exec(output.slice(seen)) as RegExpExecArray;
      seen += index + text.length;
      return group;
    }
    return { child, ended, printed };
  }
}
