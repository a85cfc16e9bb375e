/** The removal of flows. The expected events are those of BullMQ's Lua scripts. */

import { expect, test, vi } from 'vitest';
import { parseJobKey } from '../../../../src/queues/protocol/job-tracking.ts';
import { idsOf } from '../support.ts';
import { ClaimWorld, flowOf } from './claim-world.ts';

const REMOVE = ['remove', { id: 'root', withChildren: true }] satisfies ['remove', object];

function withFlow(children: string[], sliceJobs = 250) {
  const world = new ClaimWorld('q');
  world.sliceJobs = sliceJobs;
  world.table = world.load();
  world.run(['add', { jobs: flowOf('q:root', children) }]);
  return world;
}

/** Runs a call with a failover after each slice, and returns its events. */
function eventsOf(world: ClaimWorld, call: Parameters<ClaimWorld['run']>[0]): string[] {
  const { lastId } = world.table.store.events;
  world.run(call);
  while (world.table.store.cascades.isPending) {
    world.table = world.load();
    world.table.continueCascade();
    world.flush();
  }
  return world.table.store.events.read(lastId).map(([, [name, id, , prev]]) => `${name} ${id} ${prev}`);
}

const hasStoredTasks = ({ history }: ClaimWorld) => history.some(([key]) => key.includes('.cascade:'));

test.each([1, 250])('a tree is removed from its leaves up, in slices of %i', (sliceJobs) => {
  const world = withFlow(['q:a'], sliceJobs);
  world.run(['add', { jobs: flowOf('q:b', ['q:c'], 'q:root') }]);
  expect(eventsOf(world, REMOVE)).toEqual([
    'removed a wait',
    'waiting root waiting-children',
    'waiting b waiting-children',
    'removed c wait',
    'removed b wait',
    'removed root wait',
  ]);
  expect([world.table.store.children.map.size, hasStoredTasks(world)]).toEqual([0, sliceJobs === 1]);
});

test('a parent is released before the event of its last child', () => {
  expect(eventsOf(withFlow(['q:a']), ['remove', { id: 'a', withChildren: true }])).toEqual([
    'waiting root waiting-children',
    'removed a wait',
  ]);
});

test('the removal of idle children continues behind those that stay', () => {
  const world = withFlow(['q:a', 'other:x', 'q:b', 'q:c'], 1);
  world.run(['claim', { lock: 'lock', lockMs: 1_000 }]);
  expect(eventsOf(world, ['removeIdleChildren', { id: 'root' }])).toEqual([
    'removed b wait',
    'removed c wait',
  ]);
});

test('clean releases a parent in another queue without an event', () => {
  const [parent, child] = [withFlow(['other:a']), new ClaimWorld('other')];
  child.run(['deliver', { from: 'q', messages: parent.table.store.outbox.next('other', 0).messages }]);
  child.run(['clean', { list: 'waiting', untilMs: 1, limit: 1 }]);
  const { messages } = child.table.store.outbox.next('q', 0);
  expect(eventsOf(parent, ['deliver', { from: 'other', messages }])).toEqual([]);
  expect(parent.table.query('state', { id: 'root' })).toBe('waiting');
});

test('a new flow is not delivered together with the removal of its predecessor', () => {
  const world = withFlow(['other:a']);
  world.run(REMOVE, ['add', { jobs: flowOf('q:root', ['other:a']) }]);
  expect(world.table.store.outbox.next('other', 0).messages.map(([, { type }]) => type)).toEqual([
    'add',
    'parent',
  ]);
});

test('no task is stored while an earlier release may become the owner', () => {
  const world = withFlow(['q:a', 'q:b'], 1);
  world.hasCascades = false;
  world.run(REMOVE);
  expect([world.table.store.size, hasStoredTasks(world)]).toEqual([0, false]);
});

test('one lock among many children is found in pages, and prevents the removal', () => {
  const world = withFlow(idsOf('q:a', 2_500));
  using reads = vi.spyOn(world.table.store, 'get');
  /** Follows the results as a client does, and returns the number of jobs if none is locked. */
  const search = () => {
    const seen = new Set(['root']);
    for (let ids = [...seen]; ids.length > 0; reads.mockClear()) {
      const { isLocked, others } = world.table.query('locks', { ids });
      expect(Math.max(others.length, reads.mock.calls.length)).toBeLessThan(1_100);
      if (isLocked) return 'locked';
      ids = others.map((key) => parseJobKey(key).id).filter((id) => !seen.has(id) && seen.add(id));
    }
    return [...seen].filter((id) => id.startsWith('a')).length;
  };
  expect(search()).toBe(2_500);
  world.run(
    ['reprioritize', { id: 'a999', priority: 0, isFirst: true }],
    ['claim', { lock: 'l', lockMs: 1_000 }],
  );
  expect(search()).toBe('locked');
  reads.mockClear();
  expect(world.run(REMOVE)).toEqual(['false']);
  expect(reads.mock.calls.length).toBeLessThan(10);
});
