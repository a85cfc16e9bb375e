/** The behaviour that every object store must have. */
import { randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import type { ObjectStore } from '../../../../src/core/storage/object-store/object-store.ts';

export const MIB = 1024 * 1024;

export async function namesIn(store: ObjectStore, prefix = ''): Promise<string[]> {
  const names: string[] = [];
  for await (const { name } of store.list(prefix)) names.push(name);
  return names.sort();
}

async function* inChunks(bytes: Uint8Array, atEnd?: () => unknown): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += 700_001) yield bytes.subarray(at, at + 700_001);
  await atEnd?.();
}

/** `withStore` provides an empty store. `partBytes` is the size above which an upload takes several steps. */
export function storeContract(
  withStore: (use: (store: ObjectStore) => Promise<void>) => Promise<void>,
  partBytes: number,
): void {
  const check = (title: string, use: (store: ObjectStore) => Promise<void>) =>
    test(title, () => withStore(use));

  check('reads whole objects and ranges', async (store) => {
    await store.put('a/b', Uint8Array.of(9));
    await store.put('a/b', Uint8Array.of(0, 1, 2, 3));
    await store.put('empty', new Uint8Array());
    const range = async (position: number, length: number) => [
      ...(await store.get('a/b', { range: { position, length } })),
    ];
    expect(await store.get('a/b')).toEqual(Uint8Array.of(0, 1, 2, 3));
    expect(await Promise.all([range(1, 2), range(3, 9), range(4, 1), range(9, 1), range(1, 0)])).toEqual([
      [1, 2],
      [3],
      [],
      [],
      [],
    ]);
    expect(await store.get('empty')).toHaveLength(0);
    await expect(store.get('a/c')).rejects.toMatchObject({ kind: 'not-found', objectName: 'a/c' });
  });

  check('lists by prefix, and deletes idempotently', async (store) => {
    expect(await namesIn(store)).toEqual([]);
    const many = Array.from({ length: 21 }, (_, index) => `many/${index}`).sort();
    await Promise.all(
      ['t/1/a', 't/10/a', 't/2/-_=.x', ...many].map((name) => store.put(name, Uint8Array.of(1, 2))),
    );
    expect(await namesIn(store, 'many/')).toEqual(many);
    expect(await namesIn(store, 't/1')).toEqual(['t/1/a', 't/10/a']);
    expect(await namesIn(store, 't/1/')).toEqual(['t/1/a']);
    for await (const info of store.list('t/'))
      expect([info.sizeBytes, Number.isInteger(info.modifiedMs)]).toEqual([2, true]);
    for (const name of ['t/1/a', 't/1/a', 'never/there']) await store.delete(name);
    expect(await namesIn(store, 't')).toEqual(['t/10/a', 't/2/-_=.x']);
  });

  check('shows a streamed object only when it is complete', async (store) => {
    for (const size of [partBytes, 2 * partBytes + 1]) {
      const [name, bytes] = [`s${size}/x`, randomBytes(size)];
      await store.put(
        name,
        inChunks(bytes, async () => expect(await namesIn(store, `s${size}/`)).toEqual([])),
      );
      expect(bytes.equals(await store.get(name))).toBe(true);
    }
  });

  check('stores nothing if the body throws or the upload is cancelled', async (store) => {
    const [bytes, error, controller] = [
      new Uint8Array(partBytes + 1),
      new Error('the source failed'),
      new AbortController(),
    ];
    await expect(
      store.put(
        'x',
        inChunks(bytes, () => Promise.reject(error)),
      ),
    ).rejects.toBe(error);
    const cancelled = store.put(
      'x',
      inChunks(bytes, () => controller.abort()),
      controller,
    );
    await expect(cancelled).rejects.toMatchObject({ kind: 'unavailable' });
    expect(await namesIn(store)).toEqual([]);
  });

  check('aborts only the old uploads under a prefix, which then cannot complete', async (store) => {
    const counts: number[] = [];
    const sweep = async () => {
      counts.push(
        await store.abortUploads('a/', 1000),
        await store.abortUploads('b/', 2 ** 50),
        await store.abortUploads('a/', 2 ** 50),
      );
    };
    // The first part has arrived by the time that the fourth is sent.
    const error = await store
      .put('a/x', inChunks(new Uint8Array(4 * partBytes + 1), sweep))
      .catch((thrown) => thrown);
    expect(counts).toEqual([0, 0, 1]);
    expect(error).toMatchObject({ kind: 'unavailable' });
    expect(await namesIn(store)).toEqual([]);
  });

  check('rejects names that lead out of the store', async (store) => {
    for (const name of ['../x', 'a/../../x', '/x', 'a//b', 'a\\b', '.', 'a\n'])
      for (const request of [
        () => store.get(name),
        () => store.put(name, Uint8Array.of(1)),
        () => store.delete(name),
        () => namesIn(store, name),
      ])
        await expect(request()).rejects.toThrow('is not a valid object name');
  });
}
