import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { cyclesOf, importsOf } from './imports.ts';
import { layerOf, MAY_IMPORT } from './layers.ts';
import { sources } from './sources.ts';

const directoryOf = (layer: string): string => layer.split('/')[0] ?? '';
const DIRECTORIES = [...new Set(Object.keys(MAY_IMPORT).map(directoryOf))];

const page = readFileSync(new URL('../../docs/internals/architecture.md', import.meta.url), 'utf8');

function layerViolations(path: string, lines: readonly string[]): string[] {
  const from = layerOf(path);
  return importsOf(path, lines).flatMap(({ line, target }) => {
    const to = layerOf(target);
    if (to === from || MAY_IMPORT[from]?.includes(to)) return [];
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
  const rows = page.matchAll(/^\| (?:`([a-z]+)\/` )?\| (?:`([a-z-]+)\/` )?\| /gm);
  let current = '';
  const listed = Array.from(rows, ([, directory = current, below]) => {
    current = directory;
    return below ? `${directory}/${below}` : directory;
  });
  expect(listed).toEqual(Object.keys(MAY_IMPORT));
});

test('an import between directories points down the list', () => {
  const depthOf = (layer: string) => DIRECTORIES.indexOf(directoryOf(layer));
  const upward = Object.entries(MAY_IMPORT).flatMap(([from, targets]) =>
    targets.filter((to) => depthOf(to) < depthOf(from)).map((to) => `${from} -> ${to}`),
  );
  expect(upward).toEqual([]);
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
  expect(
    layerViolations('src/storage/log/x.ts', ["import { a } from '../../cluster/raft/core.ts';"]),
  ).toHaveLength(1);
  expect(
    layerViolations('src/storage/log/x.ts', [
      'import type {',
      '  a,',
      "} from '../../cluster/raft/core.ts';",
    ]),
  ).toHaveLength(1);
  expect(layerViolations('src/client/a/x.ts', ["await import('../../server/a.ts')"])).toHaveLength(1);
  expect(layerViolations('src/storage/log/x.ts', ["import '../../protocol/core.ts';"])).toEqual([]);
  expect(layerViolations('src/client/x.ts', [" * import a from '../server/a.ts';"])).toEqual([]);
  const imports = { a: ['b'], b: ['c', 'd'], c: ['b'], d: [] };
  expect(cyclesOf(new Map(Object.entries(imports)))).toEqual([['b', 'c', 'b']]);
});
