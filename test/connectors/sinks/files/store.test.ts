import { expect, test, vi } from 'vitest';
import { silentLogger } from '../../../../src/core/client/cluster/rpc.ts';
import { sinkRecord } from '../records.ts';
import { at, Group, MemoryObjectStore, recordOf, recordsOf, storeOn } from './support.ts';

const name = (offset: number) => `orders/orders+0+${String(offset).padStart(20, '0')}.jsonl`;
const lines = (from: number, to: number) =>
  recordsOf(from, to)
    .map(({ offset }) => `{"n":${offset}}\n`)
    .join('');

test('records are buffered until the file is full, and flushed on shutdown', async () => {
  const [objectStore, partition] = [new MemoryObjectStore(), new Group().partition()];
  const store = storeOn(objectStore, { fileBytes: lines(0, 4).length });
  await store.position(partition);
  expect(await store.write(partition, recordsOf(0, 3))).toEqual({ stored: 0 });
  expect(objectStore.texts).toEqual({});
  await store.write(partition, recordsOf(3, 5));
  await expect.poll(() => store.write(partition, [])).toEqual({ stored: 5 });
  await store.write(partition, recordsOf(5, 6));
  expect(await store.finish(partition)).toEqual({ stored: 6 });
  expect(objectStore.texts).toEqual({ [name(0)]: lines(0, 5), [name(5)]: lines(5, 6) });
});

test('an empty directory is reported if the group has already read records', async () => {
  const [objectStore, partition] = [new MemoryObjectStore(), new Group().partition()];
  const warn = vi.fn();
  const start = async (hasProgress: boolean) => {
    const store = storeOn(objectStore, {}, { ...silentLogger, warn });
    const copied = { ...partition, partitions: 1, origins: [], mayLackKeys: async () => false };
    await store.reconcile({ ...copied, hasProgress, wasWritten: false });
    return store;
  };
  await start(false);
  const store = await start(true);
  await store.write(partition, recordsOf(5, 6));
  await store.finish(partition);
  await start(true);
  expect(warn.mock.calls).toEqual([[expect.anything(), expect.stringContaining('has no files')]]);
});

test('a record of a later hour ends the file, a late one stays in it', async () => {
  const [objectStore, partition] = [new MemoryObjectStore(), new Group().partition()];
  const store = storeOn(objectStore, { timeFolders: 'hour' });
  await store.position(partition);
  const times = ['08:59:59', '07:00:00', '09:00:00', '08:59:59', '23:59:59'].map(at);
  await store.write(
    partition,
    [...times, -1, Number.MAX_SAFE_INTEGER].map((time, offset) => recordOf(offset, time)),
  );
  await store.finish(partition);
  expect(Object.keys(objectStore.texts).map((each) => each.replace(/\+0+/g, '+'))).toEqual([
    'orders/day=2026-12-24/hour=08/orders++.jsonl',
    'orders/day=2026-12-24/hour=09/orders++2.jsonl',
    'orders/day=2026-12-24/hour=23/orders++4.jsonl',
  ]);
});

test('a file is uploaded after fileMs even if no more records arrive', async () => {
  const [objectStore, partition] = [new MemoryObjectStore(), new Group().partition()];
  const store = storeOn(objectStore, { fileMs: 1 });
  await store.position(partition);
  await store.write(partition, recordsOf(0, 3));
  await expect.poll(() => store.write(partition, [])).toEqual({ stored: 3 });
});

test('a failed upload is retried before any later file is stored', async () => {
  const [objectStore, partition] = [new MemoryObjectStore(), new Group().partition()];
  const store = storeOn(objectStore, { fileBytes: 1 });
  await store.position(partition);
  objectStore.failures = 2;
  await store.write(partition, recordsOf(0, 2));
  const next = recordsOf(2, 4);
  await expect(store.write(partition, next)).rejects.toThrow('away');
  await expect(store.write(partition, next)).rejects.toThrow('away');
  await store.write(partition, next);
  expect(await store.finish(partition)).toEqual({ stored: 4 });
  expect(objectStore.texts).toEqual({ [name(0)]: lines(0, 2), [name(2)]: lines(2, 4) });
});

test("an upload whose response was lost is not mistaken for another process's file", async () => {
  const [objectStore, partition] = [new MemoryObjectStore(), new Group().partition()];
  const store = storeOn(objectStore);
  await store.position(partition);
  objectStore.losesResponse = true;
  await store.write(partition, recordsOf(0, 2));
  await expect(store.finish(partition)).rejects.toThrow('the connection ended');
  expect(await store.finish(partition)).toEqual({ stored: 2 });
  expect(objectStore.texts).toEqual({ [name(0)]: lines(0, 2) });
});

test('after a crash, the next owner resumes at the end of the last file', async () => {
  const [objectStore, group] = [new MemoryObjectStore(), new Group()];
  const [dead, nextOwner] = [storeOn(objectStore), storeOn(objectStore)];
  const first = group.partition();
  await dead.position(first);
  await dead.write(first, recordsOf(0, 3));
  await dead.finish(first);
  expect(group.offset).toBe(0);
  const second = group.partition();
  // The sink calls `position` again if it failed for another partition.
  expect([await nextOwner.position(second), await nextOwner.position(second)]).toEqual([3, 3]);
  await nextOwner.write(second, recordsOf(3, 4));
  expect(await nextOwner.position(second)).toBeUndefined();
});

test('the next owner reuses the announced file name, even if records were compacted away', async () => {
  const [objectStore, group] = [new MemoryObjectStore(), new Group()];
  const [paused, nextOwner] = [
    storeOn(objectStore, { timeFolders: 'hour' }),
    storeOn(objectStore, { timeFolders: 'hour' }),
  ];
  const first = group.partition();
  await paused.position(first);
  let wake = () => {};
  objectStore.gate = new Promise((resolve) => {
    wake = resolve;
  });
  await paused.write(first, recordsOf(0, 3));
  const finished = paused.finish(first);
  await expect.poll(() => group.metadata).toContain('hour=08');
  objectStore.gate = undefined;
  const second = group.partition();
  expect(await nextOwner.position(second)).toBeUndefined();
  // Compaction has removed the first two records, and the third belongs to another hour.
  await nextOwner.write(second, [recordOf(2, at('09:00:00')), recordOf(3, at('09:00:00'))]);
  expect(await nextOwner.finish(second)).toEqual({ stored: 4 });
  wake();
  expect(await finished).toEqual({ stored: 4, isOvertaken: true });
  expect(Object.entries(objectStore.texts)).toEqual([
    [expect.stringContaining('hour=08/orders+0+'), lines(2, 4)],
  ]);
});

test("an overtaken process resumes after the other process's records", async () => {
  const [objectStore, partition] = [new MemoryObjectStore(), new Group().partition()];
  const [faster, slower] = [storeOn(objectStore), storeOn(objectStore)];
  for (const store of [faster, slower]) await store.position(partition);
  await faster.write(partition, recordsOf(0, 3));
  await faster.finish(partition);
  await slower.write(partition, recordsOf(0, 2));
  expect(await slower.finish(partition)).toEqual({ stored: 3, isOvertaken: true });
  await slower.drop(partition);
  await slower.write(partition, recordsOf(3, 4));
  expect(await slower.finish(partition)).toEqual({ stored: 4 });
  expect(objectStore.texts).toEqual({ [name(0)]: lines(0, 3), [name(3)]: lines(3, 4) });
});

test('a process whose partition was reassigned writes nothing', async () => {
  const [objectStore, group] = [new MemoryObjectStore(), new Group()];
  const store = storeOn(objectStore);
  const lost = group.partition();
  await store.position(lost);
  await store.write(lost, recordsOf(0, 3));
  group.partition();
  await expect(store.finish(lost)).rejects.toThrow('another process');
  expect(objectStore.texts).toEqual({});
});

test('a recreated topic writes its files alongside the old ones', async () => {
  const objectStore = new MemoryObjectStore();
  for (const topicId of ['first', 'second']) {
    const [store, partition] = [storeOn(objectStore), new Group().partition(topicId)];
    await store.position(partition);
    await store.write(partition, recordsOf(0, 1));
    expect(await store.finish(partition)).toEqual({ stored: 1 });
  }
  expect(Object.keys(objectStore.texts)).toEqual([name(0), name(0).replace('.jsonl', '+second.jsonl')]);
});

test("another group's directory is rejected", async () => {
  const objectStore = new MemoryObjectStore();
  const write = async (group: string) => {
    const [store, partition] = [storeOn(objectStore, { group }), new Group().partition()];
    await store.position(partition);
    await store.write(partition, recordsOf(0, 1));
    return store.finish(partition);
  };
  await write('ärchive');
  await expect(write('another')).rejects.toMatchObject({
    code: 'STORE_REFUSES',
    message: expect.stringContaining('written by the group ärchive'),
  });
});

test('a file ends before a rejected record, so that a crash cannot lose the dead letter', async () => {
  const [objectStore, group] = [new MemoryObjectStore(), new Group()];
  const config = { content: 'record', keys: 'json' } as const;
  const records = ['1', 'bad', 'bad', '2', 'bad'].map((key, offset) =>
    sinkRecord({ offset, key, value: '{}' }, config),
  );
  objectStore.failures = 1;
  const [dead, partition] = [storeOn(objectStore, config), group.partition()];
  await expect(dead.write(partition, records)).rejects.toThrow('away');
  const { stored, rejected = [] } = await dead.write(partition, records);
  expect([stored, rejected.map(({ source }) => source.offset)]).toEqual([3, [1, 2]]);
  expect(Object.values(objectStore.texts)).toEqual([
    expect.stringMatching(/^\{"partition":0,"offset":0,.*\n$/),
  ]);
  expect(await storeOn(objectStore, config).position(group.partition())).toBe(1);
});
