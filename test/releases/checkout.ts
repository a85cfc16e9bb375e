/** Takes a release from the git history, builds it, and turns it into a project that depends on today's package. */

import { execFile, execFileSync, spawnSync } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { rename } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { onTestFinished } from 'vitest';
import { TEST_TIMEOUT_MS } from '../patience.ts';
import { scratchDirectory } from '../scratch.ts';
import { RELEASES } from './releases.ts';

export const ROOT = join(import.meta.dirname, '../..');

/** The aliases of the major versions that the tests of releases were written for. */
const RELEASED_PACKAGES: Readonly<Record<string, string>> = { 'fast-check': 'fast-check-4' };

/** Each of these tests runs several programs or builds. */
export const SLOW = { timeout: 3 * TEST_TIMEOUT_MS };

/** False in a shallow clone, or outside git. */
export const hasCommit = (commit: string): boolean =>
  spawnSync('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd: ROOT }).status === 0;

/** Returns a directory with the files of a release and today's dependencies. It is removed after the test. */
export function checkOut(commit: string): string {
  // Vitest takes every import that starts with `distDir.slice(root.length)` for its own. A long root leaves that empty.
  const prefix = `odradek ${commit} é-`.padEnd(join(ROOT, 'node_modules/vitest/dist').length, '-');
  const dir = realpathSync(scratchDirectory(prefix));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  const input = execFileSync('git', ['archive', commit], { cwd: ROOT, maxBuffer: 2 ** 30 });
  execFileSync('tar', ['-x'], { cwd: dir, input });
  mkdirSync(join(dir, 'node_modules'));
  for (const name of readdirSync(join(ROOT, 'node_modules')))
    if (name === '.bin' || !name.startsWith('.'))
      symlinkSync(
        join(ROOT, 'node_modules', RELEASED_PACKAGES[name] ?? name),
        join(dir, 'node_modules', name),
      );
  return dir;
}

/** Runs Node.js without the environment variables that would tie it to this test run, and returns its output. */
export async function node(cwd: string, ...args: string[]): Promise<string> {
  const own = Object.entries(process.env).filter(
    ([name]) => !/^(VITEST|TEST$|TINYPOOL|NODE_ENV|NODE_OPTIONS|JEST)/.test(name),
  );
  const finished = new AbortController();
  onTestFinished(() => finished.abort());
  const env = { ...Object.fromEntries(own), NO_COLOR: '1' };
  const options = { cwd, env, signal: finished.signal, maxBuffer: 2 ** 26 };
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args, options);
  return stdout + stderr;
}

/** Returns the directory of a release whose `bin/odradek` runs. It is built once, and kept with the dependencies. */
export async function builtRelease(commit: string): Promise<string> {
  const dir = join(ROOT, `node_modules/.cache/odradek/built-${commit}`);
  if (existsSync(dir)) return dir;
  const source = checkOut(commit);
  await node(source, 'esbuild.config.mjs', 'node');
  const copy = `${dir}.${process.pid}`;
  for (const name of ['bin', 'dist', 'package.json'])
    cpSync(join(source, name), join(copy, name), { recursive: true });
  // Another test may have built it meanwhile.
  await rename(copy, dir).catch(() => rmSync(copy, { recursive: true }));
  return dir;
}

const manifestOf = (dir: string) => JSON.parse(readFileSync(join(dir, 'package.json'), 'utf8'));

/** Maps each specifier of a package, such as `odradek/streams`, to its files by condition. */
export function entryPointsOf(dir: string): Map<string, Record<'types' | 'default', string>> {
  const entries = Object.entries<Record<'types' | 'default', string>>(manifestOf(dir).exports);
  const modules = entries.filter(([path]) => path !== './package.json');
  return new Map(modules.map(([path, files]) => [path.replace('.', 'odradek'), files]));
}

/** Returns the names that each entry point of a built package exports at run time. */
export async function exportedValues(dir: string): Promise<Record<string, string[]>> {
  const program = `
    const names = {};
    for (const entry of process.argv.slice(1)) names[entry] = Object.keys(await import(entry));
    console.log(JSON.stringify(names));`;
  const args = ['--no-warnings', '--input-type=module', '--eval', program];
  return JSON.parse(await node(dir, ...args, ...entryPointsOf(dir).keys()));
}

/** Removes the release's own code, so that `odradek`, `dist/` and `bin/` are those of today. */
export function installToday(dir: string): void {
  for (const name of ['src', 'dist', 'bin']) rmSync(join(dir, name), { recursive: true, force: true });
  for (const name of ['dist', 'bin']) symlinkSync(join(ROOT, name), join(dir, name));
  symlinkSync(ROOT, join(dir, 'node_modules/odradek'));
  // The tests of Bun and Deno link this directory as the package.
  const { exports, imports } = manifestOf(ROOT);
  const manifest = { name: 'application', type: 'module', exports, imports };
  writeFileSync(join(dir, 'package.json'), JSON.stringify(manifest));
}

/** Returns the paths that differ between two commits, or between one commit and the working tree. */
function changedPaths(...commits: string[]): Set<string> {
  const args = ['diff', '--name-only', '--no-renames', '-z', ...commits];
  return new Set(execFileSync('git', args, { cwd: ROOT, encoding: 'utf8', maxBuffer: 2 ** 26 }).split('\0'));
}

/** Returns a test of whether today or a newer release has the same files, so that running them again would show nothing. */
export function sameAsNewer(commit: string): (files: readonly string[]) => boolean {
  const newer = RELEASES.slice(0, RELEASES.indexOf(commit)).map((release) => changedPaths(commit, release));
  const changes = [changedPaths(commit), ...newer];
  return (files) => changes.some((changed) => !files.some((file) => changed.has(file)));
}
