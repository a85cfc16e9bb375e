import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, describe, expect, test } from 'vitest';
import { lmdb, onDisk } from '../../../src/streams/index.ts';
import { MemoryBackend, MemoryBudget } from '../../../src/streams/state/backend.ts';
import { counting, each, KEYS, setUp } from './support.ts';

const directory = mkdtempSync(join(tmpdir(), 'odradek-lmdb-'));
afterAll(() => rmSync(directory, { recursive: true }));

describe.each(Object.entries({ onDisk, lmdb }))('%s', (_, storage) => {
  const open = async (name: string, wallMs: number) =>
    (await storage({ directory }).open(name, wallMs)) ?? expect.unreachable();

  test('the store behaves like the one in memory, for keys of any length and content', async () => {
    const opened = await open('model', 0);
    const store = opened.store('s', 0);
    const key = fc
      .tuple(
        fc.constantFrom(0, 399, 3_000),
        fc.array(fc.constantFrom('\0', 'a', 'z', '\uffff', '😀'), { maxLength: 2 }),
      )
      .map(([length, rest]) => 'k'.repeat(length) + rest.join(''));
    const value = fc.constantFrom(undefined, '', '"é😀"', '1');
    const step = fc.tuple(
      key,
      value,
      key,
      fc.option(key, { nil: undefined }),
      fc.integer({ min: 1, max: 12 }),
    );
    const property = fc.property(fc.array(step, { minLength: 60 }), (steps) => {
      const model = new MemoryBackend('s', new MemoryBudget(1e9));
      store.clear();
      for (const [key, value, from, to, limit] of steps) {
        for (const backend of [store, model]) backend.put(key, value);
        if (limit === 1) store.flush?.();
        expect([store.get(from), store.range(from, to, limit)]).toEqual([
          model.get(from),
          model.range(from, to, limit),
        ]);
      }
      expect([...store.keys()].sort()).toEqual([...model.keys()].sort());
    });
    await fc.assert(property, { seed: 1, numRuns: 8 });
    await opened.close();
  });

  test('rows and their checkpoint survive a crash together, and instances do not share files', async () => {
    const first = await open('crash', 0);
    const store = first.store('s', 0);
    for (const offset of [1, 2]) {
      store.put('a', `${offset}`);
      store.save?.({ topicId: 't', offset, currentAtMs: 0 }, 1e6);
    }
    const second = await open('crash', 0);
    expect(second.store('s', 0).get('a')).toBeUndefined();
    await Promise.all([first.close(), second.close()]);
    const third = await open('crash', 0);
    expect([third.store('s', 0).saved?.offset, third.store('s', 0).get('a')]).toEqual([1, '1']);
    expect([third.partitionsOf('s'), third.partitionsOf('other')]).toEqual([[0], []]);
    await third.close();
  });

  /** Makes the saved state older than a shortened `delete.retention.ms`, but not than the default of one day. */
  const PAUSE_MS = 11_000;

  /** Sets up an application that has counted each key once, and has saved that state on disk. */
  async function savedOnce(name: string) {
    const t = await setUp();
    /** Counts each key once more, and returns the number of records that the instance has read from the changelog. */
    const countAgain = async (state: 'on disk' | 'in memory', backlog = 0) => {
      // Virtual time does not wait for real files, so they are opened and closed outside the application.
      const opened = await open(name, 0);
      const saved = {
        compression: 'none' as const,
        storage: { open: async () => ({ ...opened, close: async () => {} }) },
      };
      await t.send();
      const instance = t.launch(counting, state === 'on disk' ? saved : {});
      await instance.processed(backlog + KEYS.length);
      await instance.stop();
      await opened.close();
      return instance.app.metrics().recordsRestored;
    };
    await countAgain('on disk');
    return { ...t, countAgain };
  }

  // Each run writes one changelog record for each key.

  test('an instance restarts from its saved offset without reading the changelog (streamiz#175)', async () => {
    const t = await savedOnce('restart');
    expect(await t.countAgain('on disk')).toBe(0);
    expect(await t.table()).toEqual(each(2));
  });

  test('an instance reads only what another has written since its saved offset', async () => {
    const t = await savedOnce('behind');
    await t.countAgain('in memory');
    await t.wait(PAUSE_MS);
    expect(await t.countAgain('on disk')).toBe(KEYS.length);
    expect(await t.table()).toEqual(each(3));
  });

  test('an instance that may have missed tombstones reads the whole changelog', async () => {
    const t = await savedOnce('tombstones');
    await t.countAgain('in memory');
    await t.run(t.admin.alterConfigs({ topic: 'app-counts-changelog' }, { 'delete.retention.ms': 1_000 }));
    await t.wait(PAUSE_MS);
    expect(await t.countAgain('on disk')).toBe(2 * KEYS.length);
    expect(await t.table()).toEqual(each(3));
  });

  test('an instance discards its saved state after a reset', async () => {
    const t = await savedOnce('reset');
    await t.run(t.admin.resetStreamsGroup('app'));
    await t.countAgain('on disk', KEYS.length);
    // The saved counts would make this 3.
    expect(await t.table()).toEqual(each(2));
  });
});
