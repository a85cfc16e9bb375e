/** Writes a new application into a project. It replaces no file, and only adds keys to package.json. */

import { existsSync, lstatSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, posix, resolve } from 'node:path';
import { asError } from '../../core/platform/as-error.ts';
import { packageRoot } from '../../core/platform/process/package.ts';
import { PEER_RANGES } from '../../core/platform/process/peers.ts';
import { textOf } from '../../core/platform/text/text-encoding.ts';
import { UsageError } from '../run.ts';
import { fileAbove } from './load.ts';
import { declaration, GITIGNORE, TSCONFIG, testOf } from './template.ts';

const MANIFEST = 'package.json';
const DEPENDENCIES = ['dependencies', 'devDependencies', 'optionalDependencies'] as const;
/** The script that `npm init` writes. */
const NO_TEST = 'echo "Error: no test specified" && exit 1';
/** The name appears in scripts and in an import, so it must need no quoting. */
const PLAIN_PATH = /^\w[\w./-]*\.ts$/;
const NAME_LENGTH_MAX = 40;
/** The lock file of each package manager, and its command that runs an installed program without downloading one. */
const MANAGERS = {
  pnpm: { lock: 'pnpm-lock.yaml', exec: 'pnpm exec' },
  yarn: { lock: 'yarn.lock', exec: 'yarn run' },
  bun: { lock: 'bun.lock', exec: 'bun run' },
  npm: { lock: 'package-lock.json', exec: 'npx --no' },
};

type Manager = keyof typeof MANAGERS;

type Manifest = { type?: string; packageManager?: string } & Partial<
  Record<(typeof DEPENDENCIES)[number] | 'scripts', Record<string, string | undefined>>
>;

interface Initialized {
  /** The files that were created or extended. */
  readonly written: readonly string[];
  /** The commands that install, test and run the application. */
  readonly next: readonly string[];
  readonly warnings: readonly string[];
}

/** Creates `path` and its test in the project in `directory`. @throws UsageError before it writes anything */
export function initApp(directory: string, path: string): Initialized {
  const file = posix.normalize(path.replaceAll('\\', '/'));
  if (!PLAIN_PATH.test(file))
    throw new UsageError(`the file must be a plain relative path that ends in .ts, not "${path}"`);
  const testFile = file.replace(/ts$/, 'test.ts');
  const has = (name: string) => lstatSync(join(directory, name), { throwIfNoEntry: false }) !== undefined;
  // The test's import of app.js would be ambiguous, and a compiler might overwrite that file.
  const taken = [file, testFile, file.replace(/ts$/, 'js')].find(has);
  if (taken)
    throw new UsageError(`${taken} exists`, 'Choose another file, as in "odradek init src/jobs.ts".');

  const { manifest, format } = readManifest(join(directory, MANIFEST));
  // The type would change the meaning of existing source files.
  if (readdirSync(directory).every((name) => /^\.git|^node_modules$|\.(json|lock|md|tgz|yaml)$/.test(name)))
    manifest.type ??= 'module';
  const warnings = addDependencies(manifest, directory);
  const manager = managerOf(manifest, directory);
  const { exec } = MANAGERS[manager];
  const next = [
    `${manager} install`,
    addScript(manifest, 'test', `tsc --noEmit && tsx --test ${testFile}`)
      ? `${manager} run test`
      : `${manager === 'npm' ? 'npx' : exec} tsx --test ${testFile}`,
    addScript(manifest, 'dev', `odradek dev ${file}`) ? `${manager} run dev` : `${exec} odradek dev ${file}`,
  ];
  const files = Object.entries({
    [file]: declaration(nameOf(directory)),
    [testFile]: testOf(`./${basename(file, '.ts')}.js`),
    'tsconfig.json': TSCONFIG,
    '.gitignore': GITIGNORE,
  }).filter(([name]) => !has(name));

  mkdirSync(dirname(join(directory, file)), { recursive: true });
  for (const [name, text] of files) writeFileSync(join(directory, name), text, { flag: 'wx' });
  writeFileSync(join(directory, MANIFEST), format());
  return { written: [...files.map(([name]) => name), MANIFEST], next, warnings };
}

/** Returns the manifest, and a function that formats it with the file's own indentation and line endings. */
function readManifest(path: string): { manifest: Manifest; format: () => string } {
  try {
    const text = existsSync(path) ? textOf(readFileSync(path)) : '{ "private": true }';
    const manifest = JSON.parse(text);
    const sections = [...DEPENDENCIES, 'scripts'].map((key) => manifest?.[key] ?? {});
    if (![manifest, ...sections].every((each) => each === Object(each) && !Array.isArray(each)))
      throw new Error('the file, its scripts and its dependencies must be objects');
    const indent = /^[ \t]+(?=")/m.exec(text)?.[0] ?? 2;
    const newline = text.includes('\r\n') ? '\r\n' : '\n';
    return {
      manifest,
      format: () => `${JSON.stringify(manifest, null, indent)}\n`.replaceAll('\n', newline),
    };
  } catch (error) {
    throw new UsageError(`cannot read ${MANIFEST}: ${asError(error).message}`, 'Correct the file first.');
  }
}

/** Returns warnings. Odradek never gets a version range, with which npm would fetch a stranger's package. */
function addDependencies(manifest: Manifest, directory: string): string[] {
  const isListed = (name: string) => DEPENDENCIES.some((section) => manifest[section]?.[name] !== undefined);
  const add = (section: (typeof DEPENDENCIES)[number], name: string, range: string | undefined) => {
    if (!isListed(name)) manifest[section] = { ...manifest[section], [name]: range };
  };
  // `odradek run` requires tsx in production too.
  add('dependencies', 'tsx', PEER_RANGES.tsx);
  add('devDependencies', '@types/node', '^26.6.0');
  add('devDependencies', 'typescript', '^7.1.0');
  if (isListed('odradek')) return [];
  const remedy = 'before you deploy, install Odradek from its Git URL or its tarball';
  if (fileAbove(directory, 'node_modules/odradek')) return [`${MANIFEST} does not list odradek; ${remedy}`];
  add('dependencies', 'odradek', `file:${packageRoot}`);
  return [`the project links to ${packageRoot}; ${remedy}`];
}

/** The nearest lock file decides, which in a workspace is that of its root. */
function managerOf({ packageManager }: Manifest, directory: string): Manager {
  const names = Object.keys(MANAGERS) as Manager[];
  const found = names.find(
    (name) =>
      String(packageManager).startsWith(`${name}@`) || existsSync(join(directory, MANAGERS[name].lock)),
  );
  return found ?? (dirname(directory) === directory ? 'npm' : managerOf({}, dirname(directory)));
}

/** Returns false if the project has its own script of that name. */
function addScript(manifest: Manifest, name: string, command: string): boolean {
  if ((manifest.scripts?.[name] ?? NO_TEST) !== NO_TEST) return false;
  manifest.scripts = { ...manifest.scripts, [name]: command };
  return true;
}

function nameOf(directory: string): string {
  const words = basename(resolve(directory))
    .toLowerCase()
    .match(/[a-z][a-z\d]*/g) ?? ['app'];
  return words.join('_').slice(0, NAME_LENGTH_MAX);
}
