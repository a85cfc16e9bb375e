import { createHash } from 'node:crypto';
import { readFileSync, renameSync, rm, statSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { Script } from 'node:vm';
import { packageRoot } from '../platform/process/package.ts';

interface LoadedProgram<Exports> {
  readonly exports: Exports;
  /** Keeps what V8 has compiled of the program by now, for the next process. Call it once the program is busy. */
  readonly keepCompiled: () => void;
}

/** A bundled program. The build writes it as the function that Node.js would make of a CommonJS module. */
type ModuleFunction = (
  exports: unknown,
  require: NodeJS.Require,
  module: { readonly exports: unknown },
  filename: string,
  folder: string,
) => void;

const DIGEST = 'sha1';
const DIGEST_BYTES = 20;

/**
 * Loads one of the programs that the build bundles, with its compiled code, if there is any. A third of the time in which a node
 * starts would go into compiling. The compiled code lies beside the program, where only those can write who can change the program
 * itself; if this process cannot, each start compiles anew.
 */
export function loadProgram<Exports>(
  name: string,
  folder: string = join(packageRoot, 'dist/programs'),
): LoadedProgram<Exports> {
  const file = join(folder, `${name}.cjs`);
  // The bundler writes ASCII alone. Read as Latin-1 the text takes a byte for each character, and nothing is decoded.
  const source = readFileSync(file, 'latin1');
  // V8 itself refuses what another version or another processor compiled, but only looks at the length of the source.
  const { ctimeMs } = statSync(file);
  const compiledFile = `${file}.compiled`;
  const cachedData = readCompiled(compiledFile, ctimeMs);
  const script = new Script(source, { filename: file, ...(cachedData && { cachedData }) });
  const module = { exports: {} as Exports };
  const run = script.runInThisContext() as ModuleFunction;
  run(module.exports, createRequire(file), module, file, folder);
  return {
    exports: module.exports,
    keepCompiled: () => {
      if (cachedData === undefined || script.cachedDataRejected === true)
        writeCompiled(compiledFile, ctimeMs, script.createCachedData());
    },
  };
}

/** Returns the compiled code if it is undamaged and was made from the program as it is now. */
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
  // Several nodes may do this at the same time.
  const own = `${file}-${process.pid}`;
  try {
    writeFileSync(own, Buffer.concat([digestOf(code, programMs), code]));
    renameSync(own, file);
  } catch {
    // The package belongs to somebody else, or the disk is full or read-only.
    rm(own, { force: true }, () => {}); // nor does the node depend on this
  }
}

function digestOf(code: Buffer, programMs: number): Buffer {
  return createHash(DIGEST).update(String(programMs)).update(code).digest();
}
