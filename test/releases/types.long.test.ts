/**
 * Compiles the examples in each release's manual against its own declarations and against today's. Many examples are
 * fragments with errors of their own, so only a new error counts.
 */

import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import ts from 'typescript';
import { expect, test } from 'vitest';
import { pagesIn } from '../../docs/generate/markdown.ts';
import { builtRelease, checkOut, exportedValues, hasCommit, node, ROOT, SLOW } from './checkout.ts';
import { RELEASES } from './releases.ts';
import { typeErrors, typePrograms } from './type-errors.ts';

/** The variables that fragments use without declaring them. */
const VARIABLES = `
  const client: import('odradek').Odradek;
  const admin: ReturnType<typeof client.admin>;
  const queue: ReturnType<typeof client.queue>;
  const emails: typeof queue, webhooks: typeof queue, videos: typeof queue, imports: typeof queue;
  const producer: import('odradek').Producer;
  const consumer: import('odradek').Consumer;
  const app: ReturnType<typeof import('odradek/streams').streams>;`;

/** Declares those variables and all exported values as globals, which an example's own declarations shadow. */
function globalsFor(exports: Record<string, string[]>): string {
  const entries = Object.entries(exports).toReversed();
  const origins = new Map(entries.flatMap(([entry, names]) => names.map((name) => [name, entry])));
  const values = Array.from(origins, ([name, entry]) => `const ${name}: typeof import('${entry}').${name};`);
  return `export {};\ndeclare global {${VARIABLES}\n${values.join('\n')}\n}`;
}

/** One syntax error would keep the compiler from checking any types. */
const isParsable = ([fileName, code]: readonly string[]): boolean =>
  ts.transpileModule(code, {
    fileName,
    reportDiagnostics: true,
    compilerOptions: { jsx: ts.JsxEmit.Preserve },
  }).diagnostics?.length === 0;

/** In the guide to NestJS, `client` is the options of a client. */
const localsOf = (code: string): string =>
  code.includes('super(client)') ? "declare const client: import('odradek').OdradekOptions;" : '';

function examplesIn(dir: string): Record<string, string> {
  const pages = pagesIn(join(dir, 'docs')).filter((page) => !page.startsWith('reference/client/'));
  const examples = pages.flatMap((page) =>
    Array.from(
      readFileSync(join(dir, 'docs', page), 'utf8').matchAll(/^```[jt]s(x?)\n(.*?)^```$/gms),
      ([, x, code], at) => [
        `${page.replaceAll('/', '-')}-${at + 1}.ts${x}`,
        `${code}\nexport {};${localsOf(code)}`,
      ],
    ),
  );
  return Object.fromEntries(examples.filter(isParsable));
}

async function declare(dir: string): Promise<void> {
  execFileSync('node_modules/.bin/tsc', ['-p', 'tsconfig.build.json', '--noCheck'], { cwd: dir });
  // Older releases ship the compiler's output as it is.
  if (readFileSync(join(dir, 'esbuild.config.mjs'), 'utf8').includes('copyTypes'))
    await node(dir, 'esbuild.config.mjs', 'types');
}

const placeOf = (error: string) => /^.*?error TS\d+/.exec(error)?.[0];

for (const release of RELEASES)
  test.runIf(hasCommit(release))(
    `the examples in the manual of ${release} compile as they did`,
    SLOW,
    async () => {
      const dir = checkOut(release);
      await declare(dir);
      const [examples, programs] = [examplesIn(dir), typePrograms(release)];
      const globals = globalsFor(await exportedValues(await builtRelease(release)));
      const files = { ...examples, ...programs, 'globals.ts': globals };
      const before = await typeErrors(dir, files);
      const isValid = (name: string) => !before.some((error) => error.startsWith(`${name}(`));
      expect(
        [...Object.keys(programs), 'globals.ts'].filter((name) => !isValid(name)),
        before.join('\n'),
      ).toEqual([]);
      const valid = Object.keys(examples).filter(isValid);
      console.info(`${release}: ${valid.length} of ${Object.keys(examples).length} examples had no error`);
      expect(valid.length).toBeGreaterThanOrEqual(15);

      const known = new Set(before.map(placeOf));
      expect((await typeErrors(ROOT, files)).filter((error) => !known.has(placeOf(error)))).toEqual([]);
    },
  );
