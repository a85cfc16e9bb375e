import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { cyclesOf, importsOf } from './imports.ts';
import { sources } from './sources.ts';

/**
 * The groups of docs/internals/architecture.md, from the top down. Each lists its directories of src/, and the
 * directories that each of those may import.
 */
const GROUPS: Readonly<Record<string, Readonly<Record<string, readonly string[]>>>> = {
  tools: {
    cli: [
      'sinks',
      'sources',
      'backup',
      'mirror',
      'object-store',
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
    console: ['schema', 'values', 'client', 'protocol', 'platform'],
    mirror: ['backup', 'client', 'metadata', 'log', 'transport', 'security', 'protocol', 'platform'],
    backup: ['client', 'metadata', 'log', 'object-store', 'protocol', 'platform'],
  },
  sdk: {
    testing: [
      'registry',
      'client',
      'server',
      'transport',
      'metadata',
      'object-store',
      'protocol',
      'platform',
    ],
    nest: ['client', 'protocol', 'platform'],
    sources: ['outbox', 'sinks', 'values', 'client', 'protocol', 'platform'],
    outbox: ['values', 'client', 'platform'],
    sinks: ['schema', 'values', 'client', 'object-store', 'protocol', 'platform'],
    otel: ['client', 'protocol'],
    streams: ['values', 'client', 'transport', 'protocol', 'platform'],
    client: ['transport', 'security', 'protocol', 'platform'],
  },
  node: {
    server: [
      'tiering',
      'http-api',
      'transport',
      'broker',
      'jobs',
      'share',
      'subscriptions',
      'scheduler',
      'coordinator',
      'controller',
      'metadata',
      'replication',
      'raft',
      'log',
      'security',
      'object-store',
      'protocol',
      'platform',
    ],
    'http-api': [
      'schema',
      'values',
      'client',
      'transport',
      'broker',
      'subscriptions',
      'scheduler',
      'security',
      'metadata',
      'protocol',
      'platform',
    ],
    registry: ['client', 'transport', 'security', 'protocol', 'platform'],
    broker: [
      'subscriptions',
      'jobs',
      'share',
      'scheduler',
      'coordinator',
      'security',
      'controller',
      'metadata',
      'replication',
      'protocol',
      'platform',
    ],
    jobs: ['scheduler', 'metadata', 'replication', 'protocol', 'platform'],
    share: ['scheduler', 'metadata', 'replication', 'log', 'protocol', 'platform'],
    subscriptions: ['metadata', 'replication', 'protocol', 'platform'],
    scheduler: ['metadata', 'replication', 'log', 'protocol', 'platform'],
  },
  data: {
    schema: ['values', 'registry', 'client', 'protocol', 'platform'],
    values: ['platform'],
  },
  storage: {
    tiering: ['metadata', 'replication', 'log', 'object-store', 'protocol', 'platform'],
    replication: ['log', 'protocol', 'platform'],
    raft: ['protocol', 'platform'],
    log: ['object-store', 'protocol', 'platform'],
  },
  cluster: {
    coordinator: ['metadata', 'protocol', 'platform'],
    controller: ['metadata', 'protocol', 'platform'],
    metadata: ['protocol', 'platform'],
  },
  base: {
    transport: ['security', 'protocol', 'platform'],
    security: ['metadata', 'protocol', 'platform'],
    'object-store': ['platform'],
    protocol: ['platform'],
    platform: [],
  },
};

const MAY_IMPORT = Object.fromEntries(Object.values(GROUPS).flatMap((group) => Object.entries(group)));
const depthOf = (layer: string): number => Object.values(GROUPS).findIndex((group) => layer in group);

const page = readFileSync(new URL('../../docs/internals/architecture.md', import.meta.url), 'utf8');

const layerOf = (path: string): string => path.split('/')[1] ?? '';

function layerViolations(path: string, lines: readonly string[]): string[] {
  const from = layerOf(path);
  return importsOf(path, lines).flatMap(({ line, target }) => {
    const to = layerOf(target);
    if (to === from || MAY_IMPORT[from]?.includes(to)) return [];
    return `${path}:${line}: ${from}/ may not import ${to}/. Move the shared piece down, or hand it in as a parameter from the layer that may know both.`;
  });
}

test('every directory of src/ is a declared layer', () => {
  const directories = new Set(sources().map((file) => file.layer));
  expect([...directories].sort()).toEqual(Object.keys(MAY_IMPORT).sort());
});

test('each layer imports only the layers that it may', () => {
  expect(sources().flatMap((file) => layerViolations(file.path, file.lines))).toEqual([]);
});

test('the architecture page lists the same groups and directories', () => {
  const rows = page.matchAll(/^\| (?:\*\*(\w+)\*\* )?\| `([a-z-]+)\/` \|/gm);
  expect(Array.from(rows, ([, group, layer]) => [group, layer])).toEqual(
    Object.entries(GROUPS).flatMap(([group, layers]) =>
      Object.keys(layers).map((layer, index) => [index === 0 ? group : undefined, layer]),
    ),
  );
});

test('a layer may import from a higher group only if the architecture page gives the reason', () => {
  const upward = Object.entries(MAY_IMPORT).flatMap(([from, targets]) =>
    targets.filter((to) => depthOf(to) < depthOf(from)).map((to) => `${from} -> ${to}`),
  );
  const rows = page.matchAll(/^\| `([a-z-]+)\/` imports `([a-z-]+)\/` \|/gm);
  expect(Array.from(rows, ([, from, to]) => `${from} -> ${to}`)).toEqual(upward);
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
  expect(layerViolations('src/log/x.ts', ["import { a } from '../raft/core.ts';"])).toHaveLength(1);
  expect(
    layerViolations('src/log/x.ts', ['import type {', '  a,', "} from '../raft/core.ts';"]),
  ).toHaveLength(1);
  expect(layerViolations('src/client/a/x.ts', ["await import('../../server/a.ts')"])).toHaveLength(1);
  expect(layerViolations('src/log/x.ts', ["import '../protocol/core.ts';"])).toEqual([]);
  const imports = { a: ['b'], b: ['c', 'd'], c: ['b'], d: [] };
  expect(cyclesOf(new Map(Object.entries(imports)))).toEqual([['b', 'c', 'b']]);
});
