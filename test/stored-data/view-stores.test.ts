/**
 * The stores of `keyBy` and `top`. Form 1 was written by a0929153, whose exits copy their rows, and form 2 has
 * references. Each fixture has the state before and after the same changes.
 */

import { readFileSync } from 'node:fs';
import { expect, test, vi } from 'vitest';
import { StateFiles } from '../../chaos/sim/state-files.ts';
import { TestDriver } from '../../src/streams/index.ts';
import { MemoryBackend } from '../../src/streams/state/backend.ts';
import { DiskTables } from '../../src/streams/state/disk/tables.ts';

const fixture = (name: string) => JSON.parse(readFileSync(new URL(`${name}.json`, import.meta.url), 'utf8'));

function application() {
  const put = vi.spyOn(MemoryBackend.prototype, 'put').mockClear();
  const driver = new TestDriver({ views: true });
  const table = driver.table<number>('in');
  table.top('best', 1, (score) => score);
  table.keyBy('by-score', (score) => `${score}`);
  const send = (rows: object) =>
    driver.send(
      'in',
      Object.entries(rows).map(([key, value]) => ({ key, value, timestamp: 1 })),
    );
  send({ a: 1, b: 2, c: 3 });
  const stores = [...new Set(put.mock.contexts as MemoryBackend[])];
  return {
    driver,
    stores,
    change: () => send({ c: null, b: 0, d: 1 }),
    rows: () => stores.map((store) => store.range('', undefined, 99)),
  };
}

test.each([1, 2])('stores of form %i continue in that form', (form) => {
  const { before, after } = fixture(`view-stores-${form}`);
  const { driver, stores, change, rows } = application();
  for (const [i, store] of stores.entries()) {
    store.clear();
    for (const [key, value] of before[i]) store.put(key, value);
  }
  // A restart would replace these rows with those of the driver's changelogs.
  const spies = (['clear', 'put'] as const).map((name) =>
    vi.spyOn(MemoryBackend.prototype, name).mockReturnValue(),
  );
  driver.restart();
  for (const spy of spies) spy.mockRestore();
  change();
  expect(rows()).toEqual(after);
});

test('state files of version 1 are read', () => {
  const files = new StateFiles();
  for (const [name, bytes] of fixture('state-files-1')) files.replace(name, Buffer.from(bytes, 'base64'));
  const tables = new DiskTables(files, 0);
  expect([...tables.notes()]).toEqual([['s/0', 'second']]);
  expect([...tables.entries('s/0', '')]).toEqual([
    ['a\0', 'é'],
    ['c', '3'],
  ]);
  expect(['a\0', 'b', 'c'].map((key) => tables.get('s/0', key))).toEqual(['é', undefined, '3']);
});
