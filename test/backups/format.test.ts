/** The fixture was written by the first release with backups. Never regenerate it; add one for each new version. */
import { join } from 'node:path';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { committedRecords } from '../../chaos/checker/backup-contents.ts';
import { Prng } from '../../chaos/sim/prng.ts';
import {
  entryName,
  listBackupIds,
  newBackupId,
  readImage,
  readManifest,
} from '../../src/backups/runner/catalog.ts';
import { listBackups, verifyBackup } from '../../src/backups/runner/inspect.ts';
import { decodeManifest, encodeDocument, objectsOf } from '../../src/backups/runner/manifest.ts';
import { openObjectStore } from '../../src/core/storage/object-store/open.ts';
import { MemoryObjectStore } from '../core/storage/object-store/memory-store.ts';
import { partitionIn } from './backed-up-cluster.ts';

async function fixture() {
  const files = await openObjectStore({ url: join(import.meta.dirname, 'golden/v1') });
  const store = new MemoryObjectStore();
  for await (const { name } of files.list('')) await store.put(name, await files.get(name));
  const id = (await listBackupIds(store)).at(-1) ?? '';
  return { store, id, name: entryName(id, 'manifest'), manifest: await readManifest(store, id) };
}

test('version 1 is read, and written identically', async () => {
  const { store, id, name, manifest } = await fixture();
  expect((await listBackups(store)).map(({ state }) => state)).toEqual([
    'complete',
    'complete',
    'incomplete',
  ]);
  expect((await verifyBackup(store, id)).problems).toEqual([]);
  expect(await committedRecords(store, partitionIn(manifest))).toEqual([
    { offset: 0, key: 'key', value: 'first' },
    { offset: 1, key: null, value: 'committed' },
    { offset: 6, key: 'key', value: 'last' },
  ]);
  const image = await readImage(store, manifest);
  expect(
    image.groups
      .get('readers')
      ?.offsets.get(image.topicIds.get('t') ?? '')
      ?.get(0)?.offset,
  ).toBe(1);
  expect(encodeDocument(manifest)).toEqual(await store.get(name));
});

test('any changed or truncated object is reported by name', async () => {
  const { store, id, name, manifest } = await fixture();
  const names = fc.constantFrom(name, ...objectsOf(manifest).map((object) => object.name));
  const property = fc.property(names, fc.nat(), fc.nat(8), async (object, at, bit) => {
    const bytes = await store.get(object);
    const position = at % bytes.length;
    await store.put(
      object,
      bit === 8 ? bytes.subarray(0, position) : bytes.with(position, (bytes[position] ?? 0) ^ (1 << bit)),
    );
    const report = await verifyBackup(store, id).then(
      ({ problems }) => problems.map(({ message }) => message),
      (error: Error) => [error.message],
    );
    await store.put(object, bytes);
    expect(report).toEqual([expect.stringContaining(object)]);
  });
  await fc.assert(property, { numRuns: 200 });
});

test('a quick verification reports all missing objects', async () => {
  const { store, id, manifest } = await fixture();
  const names = objectsOf(manifest).map(({ name }) => name);
  for (const name of names) await store.delete(name);
  const { problems } = await verifyBackup(store, id, { isQuick: true });
  expect(problems.map(({ object }) => object)).toEqual(names);
});

test('a newer version, a gap and a name outside the store are rejected', async () => {
  const { store, name, manifest } = await fixture();
  expect(() => decodeManifest(name, Buffer.from('{"format":"odradek-backup","version":2}'))).toThrow(
    'upgrade Odradek',
  );
  await expect(readImage(store, { ...manifest, featureLevel: 999 })).rejects.toThrow('upgrade Odradek');
  partitionIn(manifest).segments.splice(1, 1);
  expect(() => decodeManifest(name, encodeDocument(manifest))).toThrow('do not cover t-0');
  manifest.metadata.name = '../outside';
  expect(() => decodeManifest(name, encodeDocument(manifest))).toThrow('metadata.name is invalid');
});

test('ids grow although the clock goes back', () => {
  expect(newBackupId(0, new Prng('id'), '20261231T235959.999Z-ffffff')).toMatch(/^20270101T000000\.000Z-/);
});
