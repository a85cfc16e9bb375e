/** Finds the copies of a CommonJS package that a process loads, and preloads a module in its children. */
import { existsSync } from 'node:fs';
import Module from 'node:module';
import { join } from 'node:path';
import { packageRoot } from './package.ts';
import { manifestIn } from './peers.ts';

export interface PackageCopy<Exports> {
  readonly directory: string;
  readonly version: string;
  readonly exports: Exports;
}

/** Node.js 20 has no public hook for `require`. An `import` of a CommonJS package passes through these members too. */
interface Loader {
  readonly _cache?: Record<string, Module | undefined>;
  readonly prototype: { load?: (this: Module, file: string) => void };
}

/**
 * Calls `use` for each copy that is loaded already, and for each later one before its importer continues. It finds
 * nothing in a bundle, or under a loader such as Jest's.
 * @param entries matches the end of the path of a file by which programs enter the package, from the package's root on
 */
export function watchPackage<Exports>(
  name: string,
  entries: RegExp,
  use: (copy: PackageCopy<Exports>) => void,
): void {
  const { _cache: cache = {}, prototype } = Module as Loader;
  const { load } = prototype;
  const seen = new Set<string>();
  /** Returns the function that reports a copy, if this is the first of its files. */
  const reporterOf = (file: string) => {
    const directory = file.replace(entries, '');
    if (directory === file || seen.has(directory)) return undefined;
    seen.add(directory);
    const manifest = manifestIn(directory);
    if (manifest?.name !== name) return undefined;
    return (entry: Module) =>
      use({ directory, version: manifest.version, exports: entry.require(directory) });
  };
  if (!load) return;
  prototype.load = function (file, ...others) {
    const report = reporterOf(file);
    load.call(this, file, ...others);
    report?.(this);
  };
  for (const [file, entry] of Object.entries(cache)) if (entry?.loaded) reporterOf(file)?.(entry);
}

/** Returns the flag that preloads a file of this package, unless an application has bundled the package. */
export function preloadFlags(path: string): string[] {
  const file = join(packageRoot, path);
  return existsSync(file) ? [`--require=${file}`] : [];
}

/** Adds flags of Node.js to those that `start` passes on to a child process or thread before it returns. */
export function withNodeFlags<T>(flags: readonly string[], start: () => T): T {
  const { execArgv } = process;
  process.execArgv = [...execArgv, ...flags];
  try {
    return start();
  } finally {
    process.execArgv = execArgv;
  }
}
