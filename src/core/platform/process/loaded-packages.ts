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

/** The public hooks of `node:module` do not see a module's exports. An `import` of a CommonJS package uses these members too. */
interface Loader {
  readonly _cache?: Record<string, Module | undefined>;
  _resolveFilename?: (request: string, parent?: Module | null, ...others: unknown[]) => string;
  readonly prototype: {
    load?: (this: Module, file: string) => void;
    require?: (this: Module | undefined, request: string) => unknown;
  };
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
  const loader = Module as Loader;
  const { _cache: cache = {}, _resolveFilename: resolve, prototype } = loader;
  const { load, require: requireFrom } = prototype;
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
  /** Evaluates an entry a second time, because its first evaluation has yet to export anything. */
  const reportUnfinished = (entry: Module) => {
    const { filename } = entry;
    // Node.js also resolves for a file that it only scans for exports. A compiled file sets this flag when it begins.
    if (!entries.test(filename) || !Object.hasOwn(Object(entry.exports), '__esModule')) return;
    const report = reporterOf(filename);
    if (!report) return;
    // Another watcher may have removed it, and be waiting for the second evaluation too.
    const cached = cache[filename];
    delete cache[filename];
    try {
      report(entry);
    } finally {
      if (cached) cache[filename] = cached;
    }
  };
  if (load && resolve) {
    prototype.load = function (file, ...others) {
      const report = reporterOf(file);
      load.call(this, file, ...others);
      report?.(this);
    };
    // Node.js skips `load` if a loader supplies the source, as that of Yarn's Plug'n'Play can. A copy then first shows
    // when its entry requires another file.
    loader._resolveFilename = function (request, parent, ...others) {
      if (parent) reportUnfinished(parent);
      return resolve.call(this, request, parent, ...others);
    };
  } else if (requireFrom) {
    // Bun has no `load`, and breaks `createRequire` once `_resolveFilename` is replaced.
    prototype.require = function (...args) {
      if (this) reportUnfinished(this);
      return requireFrom.apply(this, args);
    };
  }
  for (const [file, entry] of Object.entries(cache)) if (entry?.loaded) reporterOf(file)?.(entry);
}

/** Returns the absolute path of a file of this package to preload, unless an application has bundled the package. */
export function preloadFiles(path: string): string[] {
  const file = join(packageRoot, path);
  return existsSync(file) ? [file] : [];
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
