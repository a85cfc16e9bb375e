/** Compiles programs against the declarations of a built package. */

import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { node, ROOT } from './checkout.ts';

const PROGRAMS = join(import.meta.dirname, 'programs');

/** Returns the programs that build, stub and read the public types, by file name. Each is named after its release. */
export const typePrograms = (release = ''): Record<string, string> =>
  Object.fromEntries(
    readdirSync(PROGRAMS)
      .filter((name) => name.startsWith(release))
      .map((name) => [name.replace(/\.txt$/, ''), readFileSync(join(PROGRAMS, name), 'utf8')]),
  );

/** Returns the errors in a strict project, such as `a.ts(1,7): error TS2322: ...`. */
export async function typeErrors(
  packageDir: string,
  files: Record<string, string>,
  options: object = {},
): Promise<string[]> {
  const dir = mkdtempSync(join(tmpdir(), 'odradek-types-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  mkdirSync(join(dir, 'node_modules'));
  for (const name of readdirSync(join(ROOT, 'node_modules')))
    symlinkSync(join(ROOT, 'node_modules', name), join(dir, 'node_modules', name));
  symlinkSync(packageDir, join(dir, 'node_modules/odradek'));
  const compilerOptions = {
    strict: true,
    noEmit: true,
    skipLibCheck: true,
    target: 'esnext',
    lib: ['esnext'],
    module: 'nodenext',
    jsx: 'react-jsx',
    types: ['node'],
    ...options,
  };
  const project = {
    'package.json': '{ "type": "module" }',
    'tsconfig.json': JSON.stringify({ compilerOptions }),
  };
  for (const [name, text] of Object.entries({ ...files, ...project })) writeFileSync(join(dir, name), text);
  const tsc = join(ROOT, 'node_modules/@typescript/native/bin/tsc');
  const output = await node(dir, tsc, '--singleThreaded').catch(
    (error) => error.stdout || Promise.reject(error),
  );
  return output.split(/\n(?! )/).filter(Boolean);
}
