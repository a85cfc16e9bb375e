/**
 * Installs test-only clients and servers from PyPI, npm, conda-forge and Go modules into node_modules/.cache.
 * Each function returns undefined if its package is unavailable, so that tests can be skipped.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, renameSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';

const cache = resolve('node_modules/.cache/odradek');
const extraCerts = process.env.INSTALLER_CA_CERTS ?? process.env.NODE_EXTRA_CA_CERTS;

/** The variables that npm needs to reach its registry, and that `child-processes.ts` hides from other programs. */
export const installerEnv: Readonly<Record<string, string>> = extraCerts
  ? { NODE_EXTRA_CA_CERTS: extraCerts }
  : {};

const succeeds = (command: string, ...args: string[]): boolean =>
  spawnSync(command, args, { stdio: 'ignore', env: { ...process.env, ...installerEnv } }).status === 0;

/** Installs into a temporary directory and renames it, so that an interrupted run leaves no partial install. */
export function installed(name: string, install: (directory: string) => boolean): string | undefined {
  const directory = join(cache, name);
  if (existsSync(directory)) return directory;
  const fresh = `${directory}.${process.pid}`;
  mkdirSync(fresh, { recursive: true });
  const isComplete = install(fresh);
  if (isComplete && !existsSync(directory)) renameSync(fresh, directory);
  else rmSync(fresh, { recursive: true, force: true });
  return isComplete ? directory : undefined;
}

/** Returns the `python` of a virtual environment that has the package and `others` (`name==version`) installed. */
export function pythonWith(
  name: string,
  version: string,
  module: string,
  ...others: string[]
): string | undefined {
  const directory = installed([`${name}-${version}`, ...others].join('+'), (into) => {
    const python = join(into, 'bin/python');
    const pip = ['-m', 'pip', 'install', '--quiet', '--disable-pip-version-check'];
    return (
      succeeds('python3', '-m', 'venv', into) &&
      succeeds(python, ...pip, `${name}==${version}`, ...others) &&
      succeeds(python, '-c', `import ${module}`)
    );
  });
  return directory && join(directory, 'bin/python');
}

/**
 * Installs an npm package and returns its directory. Some packages need install scripts for their native
 * addon.
 */
export function npmPackage(name: string, version: string, scripts?: 'with scripts'): string | undefined {
  // An addon loads only in the major version of Node.js that it was built for.
  const abi = scripts ? `-abi${process.versions.modules}` : '';
  const directory = installed(`${name.replace('/', '-')}-${version}${abi}`, (into) => {
    const quiet = ['--no-audit', '--no-fund', '--loglevel=error', ...(scripts ? [] : ['--ignore-scripts'])];
    return succeeds('npm', 'install', ...quiet, '--prefix', into, `${name}@${version}`);
  });
  return directory && join(directory, 'node_modules', name);
}

/** Installs npm packages (`name@version`) that depend on each other. Returns the parent of their node_modules. */
export function npmProject(...packages: string[]): string | undefined {
  const quiet = ['--no-audit', '--no-fund', '--loglevel=error', '--ignore-scripts'];
  return installed(packages.join('+').replaceAll('/', '-'), (into) =>
    succeeds('npm', 'install', ...quiet, '--prefix', into, ...packages),
  );
}

/** Installs a conda-forge package and returns the path of one of its programs. */
export function condaProgram(name: string, version: string, program: string): string | undefined {
  const directory = installed(`${name}-${version}`, (into) => {
    // Some programs find their libraries by an absolute path, which must be the one after the rename.
    const prefix = ['--prefix', into, '--relocate-prefix', join(cache, `${name}-${version}`)];
    return succeeds(
      'micromamba',
      'create',
      '--yes',
      '--quiet',
      '--no-rc',
      ...prefix,
      '--channel',
      'conda-forge',
      `${name}=${version}`,
    );
  });
  return directory && join(directory, 'bin', program);
}

/** Like `condaProgram`, but throws if the package is unavailable. */
export function requiredCondaProgram(name: string, version: string, program: string): string {
  const path = condaProgram(name, version, program);
  if (path === undefined) throw new Error(`${name} could not be installed; this requires micromamba`);
  return path;
}

/** Builds the program of a Go module and returns its path. */
export function goProgram(module: string, version: string, program: string): string | undefined {
  const directory = installed(`${program}-${version}`, (into) =>
    succeeds('env', `GOBIN=${into}`, 'go', 'install', `${module}@v${version}`),
  );
  return directory && join(directory, program);
}
