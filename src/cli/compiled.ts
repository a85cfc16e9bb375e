import { createHash } from 'node:crypto';
import { readFileSync, renameSync, rm, statSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { Script } from 'node:vm';
import { packageRoot } from '../core/platform/process/package.ts';

interface LoadedProgram<Exports> {
  readonly exports: Exports;
  /**
   * Saves V8's code cache for the next process. Call it after startup, when most functions have been
   * compiled.
   */
  readonly keepCompiled: () => void;
}

/** A bundled program. The build emits it inside a CommonJS module wrapper function. */
type ModuleFunction = (
  exports: unknown,
  require: NodeJS.Require,
  module: { readonly exports: unknown },
  filename: string,
  directory: string,
) => void;

/** The dependencies and optional peers of the programs that are only ES modules. */
const ES_MODULES = ['hyparquet-writer', 'jose', 'oauth4webapi', 'yargs'];
const imported = new Map<string, unknown>();

/** Imports the ES modules in advance if `require` cannot load them, as under `--no-experimental-require-module`. */
export async function importUnrequirable(): Promise<void> {
  if (process.features.require_module) return;
  for (const name of ES_MODULES) {
    // The program reports a missing package once it needs that package.
    const namespace = await import(name).catch(() => undefined);
    // `require` also prefers the export with this name.
    if (namespace) imported.set(name, namespace['module.exports'] ?? namespace);
  }
}

const DIGEST = 'sha1';
const DIGEST_BYTES = 20;

/**
 * Loads a bundled program, using V8's code cache if one exists. Compilation would otherwise take a third of a
 * node's startup time. The cache is stored next to the program, so only users who can modify the program can
 * modify the cache. If that directory is read-only, every start compiles the program.
 * @param use names the cache, since each use of a bundle compiles other functions, and may set other V8 flags
 */
export function loadProgram<Exports>(
  name: string,
  use: string,
  directory: string = join(packageRoot, 'dist/programs'),
): LoadedProgram<Exports> {
  const file = join(directory, `${name}.cjs`);
  // The bundle is pure ASCII, so reading it as Latin-1 avoids decoding and uses one byte per character.
  const source = readFileSync(file, 'latin1');
  // Tie the code cache to the program file's change time. V8 itself rejects a cache from another V8 version
  // or CPU, but compares the source only by length, so it would run stale code after an edit that keeps the
  // length.
  const { ctimeMs } = statSync(file);
  const compiledFile = join(directory, `${use}.compiled`);
  const cachedData = readCompiled(compiledFile, ctimeMs);
  const script = new Script(source, { filename: file, ...(cachedData && { cachedData }) });
  // The closures below live as long as the program, and must not keep the megabytes of `cachedData` in memory.
  const isCached = cachedData !== undefined && script.cachedDataRejected !== true;
  const module = { exports: {} as Exports };
  const run = script.runInThisContext() as ModuleFunction;
  const own = createRequire(file);
  const require = Object.assign((id: string) => imported.get(id) ?? own(id), own);
  run(module.exports, require, module, file, directory);
  return {
    exports: module.exports,
    keepCompiled: () => {
      if (!isCached) writeCompiled(compiledFile, ctimeMs, script.createCachedData());
    },
  };
}

/** Returns the code cache if it is intact and matches the current program file. */
function readCompiled(file: string, programMs: number): Buffer | undefined {
  let bytes: Buffer;
  try {
    bytes = readFileSync(file);
  } catch {
    return undefined;
  }
  const code = bytes.subarray(DIGEST_BYTES);
  return digestOf(code, programMs).equals(bytes.subarray(0, DIGEST_BYTES)) ? code : undefined;
}

function writeCompiled(file: string, programMs: number, code: Buffer): void {
  // Several nodes may write the cache concurrently, so each uses its own temporary file.
  const own = `${file}-${process.pid}`;
  try {
    writeFileSync(own, Buffer.concat([digestOf(code, programMs), code]));
    renameSync(own, file);
  } catch {
    // Ignore a failure to write the code cache, which only speeds up startup, and remove the temporary file.
    // The directory may belong to another user, or the disk may be full or read-only.
    rm(own, { force: true }, () => {});
  }
}

function digestOf(code: Buffer, programMs: number): Buffer {
  return createHash(DIGEST).update(String(programMs)).update(code).digest();
}
