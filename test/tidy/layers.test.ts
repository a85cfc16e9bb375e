import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { cyclesOf, importsOf } from './imports.ts';
import { BASE, layerOf, MAY_IMPORT } from './layers.ts';
import { sources } from './sources.ts';

const page = readFileSync(new URL('../../docs/internals/architecture.md', import.meta.url), 'utf8');

function layerViolations(path: string, lines: readonly string[]): string[] {
  const from = layerOf(path);
  return importsOf(path, lines).flatMap(({ line, target }) => {
    const to = layerOf(target);
    if (to === from || MAY_IMPORT[from]?.includes(to)) return [];
    if (BASE.indexOf(to) > BASE.indexOf(from)) return [];
    return `${path}:${line}: ${from}/ may not import ${to}/. Move the shared piece down, or hand it in as a parameter from the layer that may know both.`;
  });
}

test('every directory of src/ is a declared layer', () => {
  const directories = new Set(sources().map(({ path }) => layerOf(path)));
  expect([...directories].sort()).toEqual(Object.keys(MAY_IMPORT).sort());
});

test('each layer imports only the layers that it may', () => {
  expect(sources().flatMap((file) => layerViolations(file.path, file.lines))).toEqual([]);
});

test('the architecture page lists the same layers in the same order', () => {
  const listed = Array.from(page.matchAll(/^\| `([a-z/-]+)\/` \| /gm), ([, layer]) => layer);
  expect(listed).toEqual(Object.keys(MAY_IMPORT));
});

const importsWhere = (isWrong: (from: string, to: string) => boolean): string[] =>
  Object.entries(MAY_IMPORT).flatMap(([from, targets]) =>
    targets.filter((to) => isWrong(from, to)).map((to) => `${from} -> ${to}`),
  );

test('the core imports nothing outside itself, and its directories import only those below them', () => {
  const core = Object.keys(MAY_IMPORT).filter((layer) => layer.startsWith('core/'));
  const depthOf = (layer: string) => core.findIndex((each) => each.split('/')[1] === layer.split('/')[1]);
  const isUpward = (from: string, to: string) => !core.includes(to) || depthOf(to) < depthOf(from);
  expect(importsWhere((from, to) => core.includes(from) && isUpward(from, to))).toEqual([]);
});

test('only a program imports a program, and only one that follows it in the list', () => {
  const programs = ['cli', 'console', 'testing', 'app'];
  const depthOf = (layer: string) => (programs.includes(layer) ? programs.indexOf(layer) : programs.length);
  expect(importsWhere((from, to) => depthOf(to) < depthOf(from))).toEqual([]);
});

test('there are no import cycles', () => {
  const targets = ({ path, lines }: (typeof all)[number]) =>
    importsOf(path, lines).map(({ target }) => target);
  const all = ['src', 'chaos', 'test/bench', 'docs/examples'].flatMap((directory) => sources(directory));
  const cycles = cyclesOf(new Map(all.map((file) => [file.path, targets(file)])));
  expect(cycles.map((chain) => `${chain.join(' -> ')}: move what they share into a file of its own`)).toEqual(
    [],
  );
});

test('the rules detect multi-line, type-only and dynamic imports, and cycles', () => {
  const log = 'src/core/storage/log/x.ts';
  expect(layerViolations(log, ["import { a } from '../../cluster/raft/core.ts';"])).toHaveLength(1);
  expect(
    layerViolations(log, ['import type {', '  a,', "} from '../../../queues/feature.ts';"]),
  ).toHaveLength(1);
  expect(layerViolations('src/core/client/a/x.ts', ["await import('../../server/a.ts')"])).toHaveLength(1);
  expect(layerViolations('src/core/platform/x.ts', ["import '../protocol/api.ts';"])).toHaveLength(1);
  expect(layerViolations(log, ["import '../../protocol/core.ts';"])).toEqual([]);
  expect(layerViolations('src/core/client/x.ts', [" * import a from '../server/a.ts';"])).toEqual([]);
  const imports = { a: ['b'], b: ['c', 'd'], c: ['b'], d: [] };
  expect(cyclesOf(new Map(Object.entries(imports)))).toEqual([['b', 'c', 'b']]);
});
