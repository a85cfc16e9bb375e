/** Pins what a consistent application stores in repartition topics, changelogs and commit metadata. */

import { expect, test } from 'vitest';
import { string } from '../../src/client/index.ts';
import { gate } from '../../src/streams/operators/gate.ts';
import { MemoryBackend, MemoryBudget } from '../../src/streams/state/backend.ts';
import { Store } from '../../src/streams/state/store.ts';
import { positionHeaders, RepartitionInput, stampOf } from '../../src/streams/topology/channels.ts';
import { savedCommitTimeOf } from '../../src/streams/topology/consistent-task.ts';
import { TaskContext, utf8 } from '../../src/streams/topology/context.ts';
import type { RawRecord, TaskHost } from '../../src/streams/topology/types.ts';

const BUFFER = {
  tasks: '[0,[2,true]]',
  p1: '[0,[20,31,11]]',
  'q1:': '[0,[0,1]]',
  'q1:0': '$[0,[20,7,5,{"$":["bytes","6b"]},null,[]]]',
};
const PENDING = { q: '[0,[0,1]]', q0: '[0,"ada"]', kada: '[5,"old"]' };

function backendOf(rows: Record<string, string> = {}): MemoryBackend {
  const backend = new MemoryBackend('store', new MemoryBudget(Number.POSITIVE_INFINITY));
  for (const [key, text] of Object.entries(rows)) backend.put(key, text);
  return backend;
}

const storeOf = (rows?: Record<string, string>) =>
  new Store('store', backendOf(rows), expect.unreachable as never);

function rowsOf(store: Store): Record<string, string | undefined> {
  const rows: Record<string, string | undefined> = {};
  store.flush((key, text) => Object.assign(rows, { [key]: text }));
  return rows;
}

const position = { time: 20, goal: 31, floor: 11 };
const record: RawRecord = {
  topic: 't',
  partition: 0,
  offset: 7,
  timestamp: 5,
  key: new Uint8Array(utf8('k')),
  value: null,
  headers: [],
};

test('the headers of a consistent application keep their form', () => {
  const headers = [stampOf(1, 20), ...positionHeaders(1, 2, position)];
  expect(headers.map(({ key, value }) => `${key}=${value && string.deserialize(value, '')}`)).toEqual([
    '__streams.commit=1,20',
    '__streams.watermark=1,2,20,31',
    '__streams.floor=11',
  ]);
  expect(savedCommitTimeOf('20,11,31,11')).toBe(20);
});

test('the buffer of a repartition topic keeps its form', () => {
  const written = new RepartitionInput('t', 0, storeOf());
  written.push({ ...record, headers: [stampOf(1, 20)] });
  written.announce({ ...record, key: null, headers: positionHeaders(1, 2, position) });
  expect(rowsOf(written.store)).toEqual(BUFFER);
  const [, { time, goal, floor }] = new RepartitionInput('t', 0, storeOf(BUFFER)).channels;
  expect({ time, goal, floor }).toEqual(position);
  expect(new RepartitionInput('t', 0, storeOf(BUFFER)).channels[1].take()).toEqual(record);
});

test('the store of a gate keeps its form', () => {
  const open = (rows?: Record<string, string>) => {
    const backend = backendOf(rows);
    const host = { backend: () => backend, isAtCut: () => true, shouldYield: () => false };
    const context = new TaskContext(host as unknown as TaskHost, 't');
    const emitted: unknown[] = [];
    const table = { store: 'table', lookup: () => () => [9, 'new'] as const };
    const [change] = gate('pending', table, undefined)(context, (...row) => emitted.push(row));
    return { context, change, emitted };
  };
  const written = open();
  written.change('ada', 'new', 5, 'old');
  expect(rowsOf(written.context.store('pending'))).toEqual(PENDING);
  const { context, emitted } = open(PENDING);
  context.hooks[0].advance?.(false);
  expect(emitted).toEqual([['ada', 'new', 5, 'old']]);
});
