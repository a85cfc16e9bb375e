import { expect, test } from 'vitest';
import { circlesOf, importsOf } from './imports.ts';
import { sources } from './sources.ts';

/** What each folder of src/ may import, besides itself (docs/architecture.md, "The layers"). */
const MAY_IMPORT: Readonly<Record<string, readonly string[]>> = {
  cli: [
    'sinks',
    'schema',
    'values',
    'registry',
    'client',
    'server',
    'security',
    'metadata',
    'raft',
    'log',
    'protocol',
    'platform',
  ],
  sinks: ['schema', 'values', 'client', 'protocol', 'platform'],
  console: ['cli', 'schema', 'values', 'client', 'protocol', 'platform'],
  testing: ['registry', 'client', 'server', 'transport', 'metadata', 'protocol', 'platform'],
  registry: ['client', 'transport', 'security', 'protocol', 'platform'],
  client: ['transport', 'security', 'protocol', 'platform'],
  schema: ['values', 'registry', 'client', 'protocol', 'platform'],
  values: ['platform'],
  server: [
    ...['transport', 'broker', 'coordinator', 'controller', 'metadata', 'replication', 'raft', 'log'],
    ...['security', 'protocol', 'platform'],
  ],
  transport: ['security', 'protocol', 'platform'],
  broker: ['coordinator', 'security', 'controller', 'metadata', 'replication', 'protocol', 'platform'],
  coordinator: ['metadata', 'protocol', 'platform'],
  security: ['metadata', 'protocol', 'platform'],
  controller: ['metadata', 'protocol', 'platform'],
  metadata: ['protocol', 'platform'],
  replication: ['log', 'protocol', 'platform'],
  raft: ['protocol', 'platform'],
  log: ['protocol', 'platform'],
  protocol: ['platform'],
  platform: [],
};

const folderOf = (path: string): string => path.split('/')[1] ?? '';

function layerViolations(path: string, lines: readonly string[]): string[] {
  const from = folderOf(path);
  return importsOf(path, lines).flatMap(({ line, target }) => {
    const to = folderOf(target);
    if (to === from || MAY_IMPORT[from]?.includes(to)) return [];
    return `${path}:${line}: ${from}/ may not import ${to}/. Move the shared piece down, or hand it in as a parameter from the layer that may know both.`;
  });
}

test('every folder of src/ has its place among the layers', () => {
  const folders = new Set(sources().map((file) => file.layer));
  expect([...folders].sort()).toEqual(Object.keys(MAY_IMPORT).sort());
});

test('a folder imports what it may', () => {
  expect(sources().flatMap((file) => layerViolations(file.path, file.lines))).toEqual([]);
});

test('no file imports itself by way of others', () => {
  const targets = ({ path, lines }: (typeof all)[number]) =>
    importsOf(path, lines).map(({ target }) => target);
  const all = ['src', 'chaos', 'test/bench', 'docs/examples'].flatMap((folder) => sources(folder));
  const circles = circlesOf(new Map(all.map((file) => [file.path, targets(file)])));
  expect(circles.map((way) => `${way.join(' -> ')}: move what they share into a file of its own`)).toEqual(
    [],
  );
});

test('the rules see imports on one line and on several, of types and at run time, and circles', () => {
  expect(layerViolations('src/log/x.ts', ["import { a } from '../raft/core.ts';"])).toHaveLength(1);
  expect(
    layerViolations('src/log/x.ts', ['import type {', '  a,', "} from '../raft/core.ts';"]),
  ).toHaveLength(1);
  expect(layerViolations('src/client/a/x.ts', ["await import('../../server/a.ts')"])).toHaveLength(1);
  expect(layerViolations('src/log/x.ts', ["import '../protocol/core.ts';"])).toEqual([]);
  const imports = { a: ['b'], b: ['c', 'd'], c: ['b'], d: [] };
  expect(circlesOf(new Map(Object.entries(imports)))).toEqual([['b', 'c', 'b']]);
});
