import { afterEach, expect, test, vi } from 'vitest';
import { nodeMemory } from '../../../src/core/platform/process/memory.ts';
import { resolveConfig } from '../../../src/core/server/config/config-sources.ts';
import { memoryBudget, warnOfLowMemory } from '../../../src/core/server/config/memory-budget.ts';
import { recordingLogger } from '../transport/support/recording-logger.ts';

const MIB = 2 ** 20;
const resolve = (set: string[] = []) =>
  resolveConfig({ set: ['edition=2027', 'nodeId=1', 'dataDir=data', 'voters=1@127.0.0.1:1', ...set] });

function budget(memoryMiB: number, heapMiB = memoryMiB / 2, set: string[] = []) {
  const { config, origins } = resolve(set);
  return memoryBudget(
    config,
    { memoryBytes: memoryMiB * MIB, heapBytes: heapMiB * MIB },
    new Set(origins.keys()),
  );
}

const DEFAULTS = resolve(['limits.shareSessionsMax=30000']).config;

afterEach(() => vi.unstubAllEnvs());

test.each([8192, 65_536])('a node with %i MiB keeps the defaults', (size) => {
  expect(budget(size).config).toEqual(DEFAULTS);
});

test.each([512, 600, 700, 768, 1024, 2048, 3072, 4095, 4096, 5120, 6144, 7168, 8192])(
  'the shares of a node with %i MiB fit, even after a failover',
  (size) => {
    const { config, shareBytes } = budget(size);
    expect(Object.values(shareBytes).reduce((sum, bytes) => sum + bytes)).toBeLessThanOrEqual(
      (size - 128) * MIB,
    );
    expect(config.limits.delayedRecordsMax * 120 * 2).toBe(shareBytes['limits.delayedRecordsMax']);
  },
);

test.each([0, 128, 512, 1024, 3072, 4095, 6144])(
  'with %i MiB the limits are valid, and none is raised',
  (size) => {
    const { config, lowered } = budget(size);
    const set = Object.entries({ 'limits.shareSessionsMax': 30_000, ...lowered }).map((entry) =>
      entry.join('='),
    );
    expect(resolve(set).config).toEqual(config);
    for (const [name, value] of Object.entries(DEFAULTS.limits))
      expect(Reflect.get(config.limits, name)).toBeLessThanOrEqual(value);
    expect(config.limits.httpInFlightBytesMax).toBeGreaterThanOrEqual(2 * config.limits.httpBodyBytesMax);
  },
);

test.each([
  ['memory', (size: number) => budget(size, 8192)],
  ['heap', (size: number) => budget(65_536, size / 2)],
])('the shares grow steadily with the %s', (_, budgetOf) => {
  const totals = Array.from({ length: 140 }, (_, at) =>
    Object.values(budgetOf(512 + 64 * at).shareBytes).reduce((sum, bytes) => sum + bytes),
  );
  const steps = totals.slice(1).map((total, at) => total - Number(totals[at]));
  expect(Math.min(...steps)).toBeGreaterThanOrEqual(0);
  expect(Math.max(...steps)).toBeLessThan(2 * 64 * MIB);
});

test('only caches make room for the minimums of a small node', () => {
  expect(budget(512).config.limits).toMatchObject({ trackedJobsBytesMax: 48 * MIB, connectionsMax: 2147 });
});

test.each([
  [64, 1],
  [511, 1],
  [512, 0],
])('a node with %i MiB logs %i warnings', (size, count) => {
  const { logger, lines } = recordingLogger();
  warnOfLowMemory({ memoryBytes: size * MIB, heapBytes: size * MIB }, logger);
  expect(lines).toHaveLength(count);
});

test('a node with 4 GiB has the share sessions for a queue per tenant', () => {
  expect(budget(4096).config.limits.shareSessionsMax).toBe(30_000);
});

test('without the edition, only limits that reject nothing new are lowered', () => {
  const config = { ...resolve().config, edition: undefined };
  const { limits } = memoryBudget(config, { memoryBytes: 512 * MIB, heapBytes: 256 * MIB }, new Set()).config;
  expect(limits).toMatchObject({
    trackedJobsBytesMax: 48 * MIB,
    delayedRecordsMax: 10_000_000,
    connectionsMax: 10_000,
    shareSessionsMax: 2_000,
  });
});

test('without the edition, a heap of 256 MiB has room for 600 producers on 100 partitions, and is still bounded', () => {
  const config = { ...resolve().config, edition: undefined };
  const { limits } = memoryBudget(config, { memoryBytes: 512 * MIB, heapBytes: 256 * MIB }, new Set()).config;
  expect(limits.producerStatesMax).toBeGreaterThan(60_100);
  expect(limits.producerStatesMax).toBeLessThan(100_000);
});

test('a small heap lowers only the limits of the heap', () => {
  expect(budget(16_384, 160).config.limits).toMatchObject({
    trackedJobsBytesMax: 32 * MIB,
    delayedRecordsMax: 10_000_000,
  });
});

test('an explicit limit stays, even if it equals the default', () => {
  const { config } = budget(512, 256, [
    'limits.trackedJobsBytesMax=512MiB',
    'tieredStorage.cacheBytesMax=1GiB',
  ]);
  expect(config.limits.trackedJobsBytesMax).toBe(512 * MIB);
  expect(config.tieredStorage.cacheBytesMax).toBe(1024 * MIB);
});

test('an explicit request size still fits into the buffers', () => {
  const { limits } = budget(512, 256, [
    'limits.requestBytesMax=200MiB',
    'limits.httpBodyBytesMax=16MiB',
  ]).config;
  expect(limits).toMatchObject({ connectionBuffersBytesMax: 256 * MIB, httpInFlightBytesMax: 32 * MIB });
});

test('local nodes divide the stated memory, and the last heap option counts', () => {
  vi.stubEnv('ODRADEK_MEMORY_MIB', '600');
  vi.stubEnv('ODRADEK_LOCAL_NODES', '3');
  vi.stubEnv('NODE_OPTIONS', '--max-old-space-size=50 --max-old-space-size=100');
  expect(nodeMemory()).toEqual({ memoryBytes: 200 * MIB, heapBytes: 100 * MIB });
});

test.each(['2GiB', '0', '-1'])('the stated memory %s is rejected', (value) => {
  vi.stubEnv('ODRADEK_MEMORY_MIB', value);
  expect(nodeMemory).toThrow('ODRADEK_MEMORY_MIB must be');
});

test('the variable is no config key', () => {
  const set = ['nodeId=1', 'dataDir=data', 'voters=1@127.0.0.1:1'];
  expect(resolveConfig({ set, env: { ODRADEK_MEMORY_MIB: '600' } })).toEqual(resolveConfig({ set }));
});
