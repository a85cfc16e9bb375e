/** A `JobTable` with the least that surrounds it: its log, a relay, and the topics that hold its tickets. */

import { expect } from 'vitest';
import { readUtf8 } from '../../../src/core/protocol/bytes/utf8.ts';
import { FEATURE_LEVEL } from '../../../src/core/protocol/feature-levels.ts';
import { checkCommand } from '../../../src/queues/jobs/command-checks.ts';
import { statusRecord } from '../../../src/queues/jobs/job-format.ts';
import { JobTable } from '../../../src/queues/jobs/job-table.ts';
import type { TrackedJob } from '../../../src/queues/jobs/tracked-job.ts';
import {
  CONTENT_KEY_PREFIX,
  commandRecord,
  decodeCommand,
  type Tracking,
  trackingText,
} from '../../../src/queues/protocol/job-tracking.ts';
import { JOB_STATES } from '../../../src/queues/protocol/messages/list-jobs.ts';
import type { JobCommandInput, JobResult } from '../../../src/queues/protocol/messages/update-jobs.ts';
import type { RecordContent } from '../../../src/queues/scheduler/routing.ts';
import { newTrees } from '../trees/support.ts';

export const QUEUE = 'q';
export const CONTENT = { queue: QUEUE, topic: QUEUE, key: null, value: new Uint8Array(3), headers: [] };

/** A ticket or a dead letter in its topic. */
export interface Copy {
  readonly id: string;
  readonly tracking: Tracking;
  readonly offset: number;
  deliveries: number;
}

export class TableWorld {
  table: JobTable;
  hasRecords: boolean;
  nowMs = 1_000;
  readonly tickets = new Set<Copy>();
  readonly letters = new Set<Copy>();
  /** The tickets up to this order are durable. */
  #issuedOrder = 0;
  readonly #durable: RecordContent[] = [];
  /** The steps that are appended and not durable, each with the jobs that it has left. */
  #appended: { records: RecordContent[]; issuedOrder: number; jobs: string[] }[] = [];
  #durableJobs: string[] = [];
  #offsets = 0;

  constructor(hasRecords: boolean) {
    this.hasRecords = hasRecords;
    this.table = this.#newTable();
  }

  get jobs(): TrackedJob[] {
    const { indexes, jobOf } = this.table.store;
    return JOB_STATES.flatMap((state) => Array.from(indexes[state].walk(), jobOf));
  }

  /** The records that a compaction would leave. */
  get compacted(): Map<string, RecordContent> {
    const newest = new Map<string, RecordContent>();
    for (const record of this.#durable) {
      const key = readUtf8(record.key as Uint8Array);
      newest.delete(key);
      if (record.value) newest.set(key, record);
    }
    return newest;
  }

  /** Returns undefined if the command is invalid at this feature level. */
  execute(input: JobCommandInput, isCommitted = false): JobResult | undefined {
    const command = decodeCommand(commandRecord('', input, FEATURE_LEVEL.jobRecords).value);
    if (checkCommand(command, QUEUE, this.hasRecords)) return undefined;
    return this.step(() => this.table.execute(command, isCommitted));
  }

  /** Returns the fields of a command about a copy. */
  about({ id, tracking, offset, deliveries: attempt }: Copy) {
    const place = { queue: QUEUE, topic: QUEUE, partition: 0, offset };
    return { id, token: tracking.token, attempt, tracking: trackingText(tracking), ...place };
  }

  copy(id: string, tracking: Tracking): Copy {
    const copy = { id, tracking, offset: this.#offsets++, deliveries: 0 };
    this.tickets.add(copy);
    return copy;
  }

  step<T>(change: () => T): T {
    const result = change();
    const { groups, issuedOrder } = this.table.takeEffects();
    this.#appended.push({ records: groups.flat(), issuedOrder, jobs: this.#described() });
    if (this.table.store.hasCascade) this.step(() => this.table.continueCascade());
    return result;
  }

  /** Makes that many steps durable. */
  sync(steps = Number.POSITIVE_INFINITY): void {
    for (const { records, issuedOrder, jobs } of this.#appended.splice(0, steps)) {
      this.#durable.push(...records);
      this.#durableJobs = jobs;
      this.#issuedOrder = Math.max(this.#issuedOrder, issuedOrder);
    }
  }

  /** Writes the tickets. Those for a delay topic are due at once. */
  relay(): void {
    const unsent = this.jobs.flatMap((job) => job.unsent ?? []).sort((a, b) => a.order - b.order);
    for (const ticket of unsent) {
      const { job, turn, destination, order } = ticket;
      if (job.unsent !== ticket || order > this.#issuedOrder) continue;
      expect(job.content ?? this.compacted.get(CONTENT_KEY_PREFIX + job.token), 'content').toBeDefined();
      const { token, children } = job;
      const wasDead = job.state === 'failed';
      const copy = this.copy(job.id, { owner: QUEUE, incarnation: 'i', turn, token, children, wasDead });
      if (wasDead && this.tickets.delete(copy)) this.letters.add(copy);
      const [partition, offset] = destination === QUEUE ? [0, copy.offset] : [-1, -1];
      this.step(() => this.table.onWritten(ticket, partition, offset));
      // As in the shell, this pins the job while its position is not stored.
      if (offset >= 0) job.placedOffset = job.savedOrder;
    }
  }

  /** Loads a new table from the durable records, and checks that it has the jobs that those steps had left. */
  failOver(isCompacted: boolean): void {
    this.#appended = [];
    this.#issuedOrder = 0;
    this.table = this.#newTable();
    for (const { key, value, headers = [] } of isCompacted ? this.compacted.values() : this.#durable)
      this.table.store.load(readUtf8(key as Uint8Array), { value, headers: [...headers], timestamp: 0 });
    this.evict();
    this.step(() => {
      this.table.takeOver();
      expect(this.#described()).toEqual(this.#durableJobs);
    });
  }

  /** Empties the cache, and checks that the rows have the same jobs. */
  evict(): void {
    const { rows } = this.table.store;
    const isPinned = (job: TrackedJob) => job.placedOffset === job.savedOrder;
    const statuses = () =>
      this.jobs
        .map((job) =>
          readUtf8(statusRecord('', Object.assign(job, { followers: 0 }), true).value as Uint8Array),
        )
        .join();
    const before = statuses();
    rows.trim(0, isPinned);
    expect(statuses()).toBe(before);
    rows.trim(0, isPinned);
  }

  /** Describes the jobs as every feature level stores them. */
  #described(): string[] {
    return this.jobs
      .map((job) => {
        const status = readUtf8(statusRecord('', job, false).value as Uint8Array);
        const { tracking: _, dueAt: __, ...shown } = JSON.parse(status);
        const { token, options, priority, isOpen, isDead, hasContent, hasId } = job;
        return JSON.stringify({ token, hasId, shown, options, priority, isOpen, isDead, hasContent });
      })
      .sort();
  }

  #newTable(): JobTable {
    return new JobTable(newTrees(), {
      incarnation: 'i',
      sliceJobs: 1,
      hasCascades: () => this.hasRecords,
      hasRecords: () => this.hasRecords,
      nowMs: () => this.nowMs,
      delayMarginMs: () => 0,
      monotonicMs: () => this.nowMs,
      random: () => 0,
      configOf: () => ({
        orderBy: 'none',
        backoff: { type: 'fixed', delayMs: 10, maxDelayMs: 10, jitter: 0 },
      }),
      onEvent: () => {},
    });
  }
}
