import { execFile } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { installerEnv } from '../compat/client-packages.ts';

export const root = resolve(import.meta.dirname, '../..');

/** The environment without the variables that would make a child process behave as part of this test run. */
export const userEnv = Object.fromEntries(
  Object.entries(process.env).filter(
    ([name]) => !/^(VITEST|TEST$|TINYPOOL|NODE_ENV|NODE_OPTIONS|INIT_CWD|npm_(?!config_))/.test(name),
  ),
);

const NO_CLOUD = {
  AWS_EC2_METADATA_DISABLED: 'true',
  AWS_ACCESS_KEY_ID: 'id',
  AWS_SECRET_ACCESS_KEY: 'secret',
};

/** Runs a program as a user would. If it fails, the error contains all of its output. */
export async function outputOf(cwd: string, command: string, ...args: string[]) {
  const options = {
    cwd,
    env: { ...userEnv, ...(command === 'npm' && installerEnv), ...NO_CLOUD, NO_COLOR: '1' },
    maxBuffer: 64 << 20,
  };
  return promisify(execFile)(command, args, options).catch((error: Error & { stdout: string }) => {
    error.message += error.stdout;
    throw error;
  });
}

export const run = async (cwd: string, command: string, ...args: string[]): Promise<string> =>
  (await outputOf(cwd, command, ...args)).stdout;

/** Packs the current build in a directory, and returns the tarball's path. */
export async function packBuild(directory: string): Promise<string> {
  // Some versions of npm run `prepare` despite --ignore-scripts. In a copy without src/, it builds nothing.
  const copy = join(directory, 'build');
  for (const name of ['LICENSE', 'README.md', 'bin', 'config', 'dist', 'docs', 'package.json'])
    cpSync(join(root, name), join(copy, name), {
      recursive: true,
      filter: (path) => !/\.compiled|\/dist\/(release|site)$/.test(path),
    });
  return join(copy, (await run(copy, 'npm', 'pack', '--ignore-scripts', '--silent')).trim());
}

/** Returns the directories that an installation of the package adds to node_modules, for a test that does without npm. */
export function installedDependencies(): string[] {
  const { packages } = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8'));
  return Object.keys(packages).filter(
    (path) => path.lastIndexOf('node_modules/') === 0 && !packages[path].dev && existsSync(join(root, path)),
  );
}

/** Creates a project in a new directory, and installs a tarball or git URL in it. */
export async function projectWith(directory: string, source: string): Promise<string> {
  mkdirSync(directory);
  writeFileSync(join(directory, 'package.json'), '{ "private": true, "type": "module" }');
  await run(directory, 'npm', 'install', '--prefer-offline', '--no-audit', '--no-fund', source);
  return directory;
}
