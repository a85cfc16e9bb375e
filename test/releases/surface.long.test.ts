/** Builds each release, and checks that today's package has all that it had, and writes the same JSON. */

import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import ts from 'typescript';
import { expect, test } from 'vitest';
import { commandHelp } from '../../docs/generate/command-help.ts';
import {
  buildForNode,
  checkOut,
  entryPointsOf,
  exportedValues,
  hasCommit,
  node,
  ROOT,
  SLOW,
} from './checkout.ts';
import { RELEASES } from './releases.ts';

const isPublic = (symbol: ts.Symbol): boolean =>
  !/^(#|__)/.test(symbol.name) && !symbol.getJsDocTags().some(({ name }) => name === 'internal');

/** Lists the declarations of a built package with their methods, fields and options, as in `odradek Producer.send`. */
function declarationsOf(dir: string): string[] {
  const entries = [...entryPointsOf(dir)].map(([entry, { types }]) => ({ entry, path: join(dir, types) }));
  const program = ts.createProgram(
    entries.map(({ path }) => path),
    { module: ts.ModuleKind.NodeNext, lib: ['lib.es2023.d.ts'], types: [] },
  );
  const checker = program.getTypeChecker();
  return entries.flatMap(({ entry, path }) => {
    const module = checker.getSymbolAtLocation(program.getSourceFile(path) as ts.SourceFile) as ts.Symbol;
    return checker.getExportsOfModule(module).flatMap((exported) => {
      const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
      const members = checker.getPropertiesOfType(checker.getDeclaredTypeOfSymbol(symbol)).filter(isPublic);
      return ['', ...members.map(({ name }) => `.${name}`)].map(
        (member) => `${entry} ${exported.name}${member}`,
      );
    });
  });
}

async function surfaceOf(dir: string): Promise<string[]> {
  const conditions = [...entryPointsOf(dir)].flatMap(([entry, files]) =>
    Object.keys(files).map((condition) => `${entry} has the condition ${condition}`),
  );
  const values = Object.entries(await exportedValues(dir)).flatMap(([entry, names]) =>
    names.map((name) => `${entry} has the value ${name}`),
  );
  return [...conditions, ...values, ...declarationsOf(dir)];
}

/** Lists the commands of help texts, and their flags, as in `odradek topics create --partitions`. */
function commandsIn(help: string): string[] {
  let command = '';
  return help.split('\n').flatMap((line) => {
    const usage = /^(odradek|cluster)( [a-z][a-z-]*)*/.exec(line)?.[0];
    command = usage ?? command;
    const flags = /^ {2}(-\w, | {4})?--[\w-]+/.exec(line)?.[0].match(/-[\w-]+/g) ?? [];
    return usage ?? flags.map((flag) => `${command} ${flag}`);
  });
}

/** Prints what `json()` makes of values that JSON loses, or null where it rejects one. */
const JSON_PROGRAM = `
  import { json, text } from 'odradek';
  console.warn = () => {};
  const lost = [NaN, Infinity, -Infinity, -0, new Error('gone'), Object.assign(new Error(), { code: 1 }), /a/,
    new Date(NaN), Promise.resolve(), Uint8Array.of(1), Buffer.of(1), new ArrayBuffer(1), [1].values(), new WeakMap(),
    new URLSearchParams('a=1'), Object.create(null), undefined, () => {}, Symbol(), 2n ** 64n];
  const written = lost.flatMap((value) => [value, { value }, [value]]).map((value) => {
    try { return text(json().serialize(value, 't')); } catch { return null; }
  });
  console.log(JSON.stringify(written));`;

const jsonOf = async (dir: string): Promise<(string | null)[]> =>
  JSON.parse(await node(dir, '--input-type=module', '--eval', JSON_PROGRAM));

const missing = (before: readonly string[], today: readonly string[]) =>
  before.filter((each) => !today.includes(each));

for (const release of RELEASES) {
  test.runIf(hasCommit(release))(
    `the exports of ${release} exist, and json() writes what it wrote`,
    SLOW,
    async () => {
      const dir = checkOut(release);
      execFileSync('node_modules/.bin/tsc', ['-p', 'tsconfig.build.json'], { cwd: dir });
      await buildForNode(dir);
      const before = await surfaceOf(dir);
      expect(before).toEqual(
        expect.arrayContaining(['odradek Producer.send', 'odradek/streams has the value streams']),
      );
      expect.soft(missing(before, await surfaceOf(ROOT))).toEqual([]);

      const written = await jsonOf(dir);
      expect((await jsonOf(ROOT)).map((text, i) => written[i] && text)).toEqual(written);
    },
  );

  test.runIf(hasCommit(release))(`the commands and flags of ${release} exist`, async () => {
    const before = commandsIn(readFileSync(join(checkOut(release), 'docs/reference/commands.md'), 'utf8'));
    expect(before).toContain('odradek topics create --partitions');
    expect(missing(before, commandsIn(await commandHelp()))).toEqual([]);
  });
}
