import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { SimObjectStore } from '../../../../chaos/sim/object-store.ts';
import { SimWorld } from '../../../../chaos/sim/world.ts';
import { resolveConfig } from '../../../../src/core/server/config/config-sources.ts';
import { writtenConfig } from '../../../../src/core/server/config/written-config.ts';
import { bucketOf } from '../../../../src/core/storage/object-store/location.ts';
import { readOnly } from '../../../../src/core/storage/object-store/object-store.ts';
import { openObjectStore } from '../../../../src/core/storage/object-store/open.ts';
import { processObjectStore } from '../../../../src/testing/process-object-store.ts';
import { MIB, namesIn, storeContract } from './contract.ts';
import { MemoryObjectStore } from './memory-store.ts';

const BYTE = Uint8Array.of(1);

describe('a directory', () => {
  function open() {
    const parent = mkdtempSync(join(tmpdir(), 'odradek-store-'));
    onTestFinished(() => rmSync(parent, { recursive: true, force: true }));
    return openObjectStore({ url: join(parent, 'store') });
  }
  storeContract(async (use) => use(await open()), 4 * MIB);

  test('removes empty directories while other objects are written to them', async () => {
    const store = await open();
    const churn = async (name: string) => {
      for (let i = 0; i < 10; i++) await store.put(name, BYTE).then(() => store.delete(name));
    };
    await Promise.all([churn('a/b/1'), churn('a/b/2')]);
    expect(readdirSync(store.location)).toEqual([]);
  });

  test('reports a location that is a file, instead of an empty store', async () => {
    const store = await open();
    writeFileSync(store.location, '');
    await expect(namesIn(store)).rejects.toMatchObject({ kind: 'denied' });
    await expect(store.put('x', BYTE)).rejects.toMatchObject({ kind: 'denied' });
  });
});

describe('the simulated store', () => {
  function open() {
    const world = new SimWorld({ seed: 1 });
    const twin = new SimObjectStore(world, 'bucket');
    return { world, twin, store: twin.portFor(world.node('n').incarnation) };
  }
  storeContract((use) => {
    const { world, store } = open();
    return world.settle(use(store));
  }, 100);

  test.each([
    ['failure', false, false],
    ['lostResponse', true, true],
    ['late', false, true],
  ])('injects the fault %s', async (fault, isStoredAtOnce, isStoredLater) => {
    const { world, twin, store } = open();
    twin.faults = { [fault]: 1 };
    await expect(world.settle(store.put('x', BYTE))).rejects.toMatchObject({ kind: 'unavailable' });
    expect(twin.objects.has('x')).toBe(isStoredAtOnce);
    await world.run(20_000);
    expect(twin.objects.has('x')).toBe(isStoredLater);
  });
});

describe('the store of an in-process node', () => {
  test('sends no request while the node is paused', async () => {
    const [inner, deferred] = [new MemoryObjectStore(), [] as (() => void)[]];
    const deleted = processObjectStore(inner, (fn) =>
      deferred.length === 0 ? deferred.push(fn) : fn(),
    ).delete('x');
    await new Promise(setImmediate);
    expect(inner.requests).toEqual([]);
    deferred[0]?.();
    await deleted;
    expect(inner.requests).toHaveLength(1);
  });
});

test('a read-only view has no methods that write', () => {
  expect(Object.keys(readOnly(new MemoryObjectStore()))).toEqual(['location', 'get', 'list', 'close']);
});

describe('settings', () => {
  const resolve = (...set: string[]) =>
    resolveConfig({
      set: ['nodeId=1', 'dataDir=d', 'voters=1@h:1', ...set.map((each) => `tieredStorage.${each}`)],
      env: { HOME: '/home/u' },
    });

  test('a location is a bucket with a prefix, or a path', () => {
    expect(['s3://b', 's3://b/', 's3://b/x/y/'].map((url) => bucketOf(url)?.prefix)).toEqual([
      '',
      '',
      'x/y/',
    ]);
    expect(resolve('url=~/tier').config.tieredStorage.url).toBe('/home/u/tier');
  });

  test.each(['s3:/b', 's3//b', 's3:b', 'S3://b', 's3://', 'gs://b', 's3://b//x', 's3://b/../c', ''])(
    '%j is rejected',
    async (url) => {
      await expect(openObjectStore({ url })).rejects.toThrow('s3://bucket/prefix');
    },
  );

  test('the config output hides credentials', () => {
    const { config, origins } = resolve('url=s3://b', 'accessKeyId=hunter1', 'secretAccessKey=hunter2');
    expect(JSON.stringify([writtenConfig(config), [...origins]])).not.toContain('hunter');
  });

  test.each([
    [['url=s3://key:hunter2@b'], 'url: must be'],
    [['url=s3://b', 'endpoint=http://key:hunter2@host'], 'endpoint: must be'],
    [['url=s3://b', 'secretAccessKey=hunter2'], 'accessKeyId: must be set'],
    [['url=s3://b', 'secretAcessKey=hunter2'], 'did you mean'],
    [['url=bucket', 'accessKeyId=hunter2'], 'starts with s3://'],
    [['accessKeyId=hunter2'], 'url: required'],
  ])('%j is rejected without showing the secret', (set, message) => {
    expect(() => resolve(...set)).toThrow(message);
    expect(() => resolve(...set)).not.toThrow('hunter');
  });
});
