/** The claimable jobs of one queue without a node: a table, the compacted log of its records, and a manual clock. */

import { KafkaError } from '../../../../src/core/protocol/errors/errors.ts';
import type { ClaimRules, ClaimStore } from '../../../../src/queues/jobs/claims/claim-store.ts';
import { ClaimTable } from '../../../../src/queues/jobs/claims/claim-table.ts';
import { textOf } from '../../../../src/queues/jobs/claims/claimable-job.ts';
import {
  CHILD_STATES,
  type ChangeArgs,
  CLAIMABLE_STATES,
  type JobChange,
  type NewJob,
} from '../../../../src/queues/protocol/job-calls.ts';
import { parseJobKey } from '../../../../src/queues/protocol/job-tracking.ts';
import type { CallBatch } from '../../../../src/queues/protocol/messages/job-calls.ts';
import { newTrees } from '../../trees/support.ts';

type StoredRecord = Parameters<ClaimStore['load']>[1];

export class ClaimWorld {
  readonly queue: string;
  readonly time: { nowMs: number };
  /** The newest record of each key, in the order of the log. */
  readonly log = new Map<string, StoredRecord>();
  /** All records, as a follower applies them. */
  readonly history: [string, StoredRecord][] = [];
  isPaused = false;
  isFull = false;
  hasCascades = true;
  delayMarginMs = 0;
  /** Applies from the next `load` on. */
  sliceJobs = 250;
  table: ClaimTable;

  constructor(queue: string, time = { nowMs: 1_800_000_000_000 }) {
    this.queue = queue;
    this.time = time;
    this.table = this.load();
  }

  /** Returns the table that a new owner would have. */
  load(records: Iterable<[string, StoredRecord]> = this.log): ClaimTable {
    const rules: ClaimRules = {
      queue: this.queue,
      topicId: 'topic',
      sliceJobs: this.sliceJobs,
      hasCascades: () => this.hasCascades,
      nowMs: () => this.time.nowMs,
      monotonicMs: () => this.time.nowMs,
      advanceMs: () => 0,
      delayMarginMs: () => this.delayMarginMs,
      config: () => ({ isPaused: this.isPaused, concurrencyLimit: 0, rateLimit: undefined }),
      maxMessageBytes: () => 2 ** 20,
      checkRoom: () => (this.isFull ? new KafkaError('POLICY_VIOLATION') : undefined),
      storesEntryTimes: () => true,
      hasPlainJobs: () => false,
      tracked: { byId: () => undefined, rows: { has: () => false } },
      lacksMemory: () => false,
      onStalled: () => {},
    };
    const table = new ClaimTable(newTrees(), rules, () => {});
    for (const [key, record] of records) table.store.load(key, record);
    table.store.rows.trim(0, () => false);
    table.takeOver();
    table.store.sweep();
    return table;
  }

  /** Appends the records of the current step, and returns their number. */
  flush(): number {
    const records = this.table.store.takeRecords();
    for (const { key, value, headers = [] } of records) {
      this.history.push([textOf(key), { value, headers }]);
      this.log.delete(textOf(key));
      if (value) this.log.set(textOf(key), { value, headers });
    }
    this.table.store.rows.trim(0, ({ state }) => state === 'running');
    return records.length;
  }

  batchOf(calls: readonly (readonly [string, unknown])[], session = '', sequence = 0): CallBatch {
    const { nowMs } = this.time;
    return {
      session,
      sequence,
      calls: calls.map(([name, args]) => ({ name, args: JSON.stringify(args), nowMs })),
    };
  }

  /** Runs calls in one step, and returns their results as text. */
  run(...calls: { [Name in JobChange]: [Name, ChangeArgs<Name>] }[JobChange][]): string[] {
    const results = this.table.change(this.batchOf(calls), () => {});
    this.flush();
    return results;
  }
}

/** Returns a job and its children, which are given by their keys. */
export const flowOf = (key: string, children: readonly string[], parent?: string): NewJob[] => [
  {
    ...parseJobKey(key),
    name: 'n',
    value: '1',
    addedAt: 0,
    children: children.length,
    ...(parent && { parent: parseJobKey(parent), route: 'parent' }),
  },
  ...children.flatMap((child) => flowOf(child, [], key)),
];

/** Returns everything that a failover must preserve, except for the outbox and the counters. */
export function stateOf({ store }: ClaimTable): unknown {
  const { lists, logs } = store;
  const jobs = CLAIMABLE_STATES.flatMap((state) => [...lists[state].walk()]).map((job) => ({
    ...store.viewOf(job),
    token: job.token,
    order: job.order,
    rank: job.rank,
    dueAt: job.dueAt,
    lock: job.lock,
    isOrphan: job.isOrphan,
    missingChildren: job.missingChildren,
    children: CHILD_STATES.map((state) =>
      Array.from({ length: store.children.count(job, state) }, (_, at) => store.children.at(job, state, at)),
    ),
    log: Array.from({ length: logs.count(job.token) }, (_, at) => logs.line(job.token, at)),
  }));
  const maps = [store.settings, store.deduplications, store.schedules, store.minutes, store.received];
  const entries = maps.map((map) => [...map.entries()]);
  // JSON treats an undefined member like a missing one.
  return JSON.parse(JSON.stringify({ size: store.size, jobs, entries, events: store.events.read(0) }));
}
