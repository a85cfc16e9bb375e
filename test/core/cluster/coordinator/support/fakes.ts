/** A clock and a metadata log that tests advance and commit manually. */

import type { MetadataLog } from '../../../../../src/core/cluster/coordinator/group-log.ts';
import type { LiveGroups } from '../../../../../src/core/cluster/coordinator/subscriptions.ts';
import type { MetadataImage } from '../../../../../src/core/cluster/metadata/image.ts';
import type { MetadataRecord } from '../../../../../src/core/cluster/metadata/records.ts';
import type { Clock, Logger, Random, Timer, Timers } from '../../../../../src/core/platform/ports.ts';
import { KafkaError } from '../../../../../src/core/protocol/errors/errors.ts';
import { EMPTY_IMAGE } from '../../../../../src/node/metadata.ts';

/** The view of a coordinator that has no classic rebalance in progress. */
export const STORED_GROUPS: LiveGroups = {
  phaseOf: () => undefined,
  groupOf: (image, groupId) => image.groups.get(groupId),
};

export class FakeTime implements Clock, Timers {
  nowMs = 1_000;
  #timers: { readonly atMs: number; readonly fn: () => void; readonly timer: Timer }[] = [];

  monotonicMs = (): number => this.nowMs;
  wallMs = (): number => this.nowMs;

  set = (delayMs: number, fn: () => void): Timer => {
    const timer: Timer = { timer: {} };
    this.#timers.push({ atMs: this.nowMs + delayMs, fn, timer });
    return timer;
  };

  clear = (timer: Timer): void => {
    this.#timers = this.#timers.filter((pending) => pending.timer !== timer);
  };

  soon = (fn: () => void): void => void this.set(0, fn);

  /** Advances the clock and fires the due timers, letting promises settle between them. */
  async pass(ms: number): Promise<void> {
    const endMs = this.nowMs + ms;
    for (;;) {
      await settled();
      const [next] = this.#timers.filter(({ atMs }) => atMs <= endMs).sort((a, b) => a.atMs - b.atMs);
      if (!next) break;
      this.#timers = this.#timers.filter((pending) => pending !== next);
      this.nowMs = Math.max(this.nowMs, next.atMs);
      next.fn();
    }
    this.nowMs = endMs;
  }
}

/** Waits until all pending microtasks have run. */
export const settled = () => new Promise<void>((resolve) => setImmediate(resolve));

export class FakeLogger implements Logger {
  readonly lines: { readonly level: string; readonly fields: object; readonly message: string }[] = [];
  debug = (fields: object, message: string) => void this.lines.push({ level: 'debug', fields, message });
  info = (fields: object, message: string) => void this.lines.push({ level: 'info', fields, message });
  warn = (fields: object, message: string) => void this.lines.push({ level: 'warn', fields, message });
  error = (fields: object, message: string) => void this.lines.push({ level: 'error', fields, message });
  child = () => this;
}

/** Returns constant values, so that generated ids are the same in every run. */
export const fakeRandom: Random = {
  float: () => 0.5,
  bytes: (length) => new Uint8Array(length).fill(7),
};

interface Entry {
  readonly records: readonly MetadataRecord[];
  readonly resolve: (image: MetadataImage) => void;
  readonly reject: (error: Error) => void;
}

export class FakeLog implements MetadataLog {
  committed = EMPTY_IMAGE;
  speculative = EMPTY_IMAGE;
  readonly proposals: (readonly MetadataRecord[])[] = [];
  /** True if a newer leader exists that this node does not know of. */
  isReplaced = false;
  /** If true, each entry commits immediately. */
  auto = true;
  #entries: Entry[] = [];

  speculativeImage(): MetadataImage {
    return this.speculative;
  }

  propose(records: readonly MetadataRecord[]): Promise<MetadataImage> {
    this.proposals.push(records);
    this.speculative = this.speculative.apply(records, this.speculative.index + 1);
    const committed = new Promise<MetadataImage>((resolve, reject) => {
      this.#entries.push({ records, resolve, reject });
    });
    if (this.auto) this.commit();
    return committed;
  }

  async read(): Promise<MetadataImage> {
    await this.confirm();
    return this.committed;
  }

  async confirm(): Promise<void> {
    if (this.isReplaced) throw new KafkaError('NOT_CONTROLLER');
  }

  commit(count = Number.POSITIVE_INFINITY): void {
    for (const { records, resolve } of this.#entries.splice(0, count)) {
      this.committed = this.committed.apply(records, this.committed.index + 1);
      resolve(this.committed);
    }
  }

  /** Simulates a loss of leadership. All in-flight proposals are rejected, but the first `kept` still commit. */
  lose(kept = 0): void {
    for (const [i, { records, reject }] of this.#entries.splice(0).entries()) {
      if (i < kept) this.committed = this.committed.apply(records, this.committed.index + 1);
      reject(new KafkaError('NOT_CONTROLLER'));
    }
    this.speculative = this.committed;
  }
}

/** Returns the records that create a topic whose partitions all have the same replicas and leader. */
export function topicRecords(
  name: string,
  topicId: string,
  partitions: number,
  more: { leader?: number; replicas?: number[]; isr?: number[]; elr?: number[]; leaderEpoch?: number } = {},
): MetadataRecord[] {
  const replicas = more.replicas ?? [1];
  const shape = { replicas, isr: more.isr ?? replicas, elr: more.elr ?? [], leader: more.leader ?? 1 };
  const epochs = { leaderEpoch: more.leaderEpoch ?? 0, partitionEpoch: 0, reassignment: null };
  return [
    { type: 'Topic', name, topicId },
    ...Array.from({ length: partitions }, (_, partition) => ({
      type: 'Partition' as const,
      topicId,
      partition,
      ...shape,
      ...epochs,
    })),
  ];
}
