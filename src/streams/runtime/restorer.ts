/** Copies changelogs and global tables into their stores, concurrently with the processing of other tasks. */

import { lineageOf } from '../../core/client/cluster/lineage.ts';
import { Consumer } from '../../core/client/consumer/consumer.ts';
import { LogTruncationError, OffsetResetError } from '../../core/client/errors.ts';
import { string } from '../../core/client/serde.ts';
import { type PolledRecord, TaskLoop } from '../../core/client/task-loop.ts';
import type { TopicPartition } from '../../core/client/topic-partition.ts';
import { abortable } from '../../core/client/waiting.ts';
import { shifted } from '../../core/protocol/recovery/offset-gaps.ts';
import { ProcessingError } from '../errors.ts';
import { unpackState } from '../state/packing.ts';
import type { GlobalTableSpec } from '../topology/types.ts';
import { awaitSchema, type Context, lookupDeadline, READER_OPTIONS, reportOrStop } from './context.ts';
import { RestartError } from './failures.ts';
import { MovedKeys } from './moved-keys.ts';
import type { Replica } from './storage.ts';

const PROGRESS_INTERVAL_MS = 1_000;
/** A poll does not return for a transaction marker, which is usually the last thing that a restore waits for. */
const RESTORE_POLL_MS = 10;
/** A restore that takes longer than this also shows its progress without a logger or listener. */
const SLOW_RESTORE_MS = 5_000;
/** A store that was up to date this recently is reused without looking up `delete.retention.ms`. */
const RECENT_MS = 10_000;

/** A load that a recovery interrupts continues with the same store, so this outlives the restorer. */
const movedKeysOf = new WeakMap<Replica['store'], MovedKeys>();

interface Goal {
  readonly endOffset: number;
  readonly sinceMs: number;
  resolve(): void;
}

interface Followed extends TopicPartition {
  readonly replica: Replica;
  goal: Goal | undefined;
  /** True once the replica has reached the end offset at which it was first followed. */
  isLoaded: boolean;
}

export class Restorer {
  readonly #context: Context;
  readonly #table: GlobalTableSpec | undefined;
  readonly #consumer: Consumer;
  readonly #loop: TaskLoop<Followed>;
  readonly #wanted = new Map<Replica, Followed>();
  #hasChanged = true;

  /** Reads the topic of `table`, or changelogs if there is none. */
  constructor(context: Context, table?: GlobalTableSpec) {
    this.#context = context;
    this.#table = table;
    this.#consumer = new Consumer(context.cluster, READER_OPTIONS);
    this.#loop = new TaskLoop(this.#consumer, context.cluster.runtime.realTime.clock, PROGRESS_INTERVAL_MS);
  }

  async run(signal: AbortSignal): Promise<void> {
    try {
      await this.#loop.run(
        {
          prepare: () => this.#prepare(signal),
          process: (polled) => this.#process(polled, signal),
          commit: () => {
            for (const { replica, goal } of this.#wanted.values()) if (goal) this.#report(replica, goal);
          },
          onPollError: (error) => this.#onPollError(error),
        },
        signal,
      );
    } finally {
      await this.#consumer.close();
    }
  }

  /**
   * Keeps a replica up to date until `unfollow`, and returns the high watermark of its partition. The last stable
   * offset would not do as the end: committed records may follow a zombie's open transaction (KAFKA-10167).
   */
  async follow(replica: Replica, signal: AbortSignal): Promise<number> {
    const { cluster, admin, state, telemetry } = this.#context;
    const { topic, partition, checkpoint } = replica;
    const [topicId, [start], [end], mayLackTombstones, isRewritten] = await Promise.all([
      this.#generationOf(topic),
      admin.listOffsets([{ topic, partition }], 'earliest'),
      admin.listOffsets([{ topic, partition }], 'latest'),
      this.#mayLackTombstones(replica),
      this.#isRewritten(replica),
    ]);
    signal.throwIfAborted();
    const isInLog =
      checkpoint.topicId === topicId && start.offset <= checkpoint.offset && checkpoint.offset <= end.offset;
    if (
      checkpoint.topicId !== '' &&
      (!isInLog || isRewritten || (mayLackTombstones && checkpoint.offset < end.offset))
    ) {
      telemetry.info({ store: replica.name, partition }, 'The local state is outdated and will be rebuilt');
      state.invalidate(replica);
      if (this.#table) throw new RestartError(`the global table ${replica.name} must be loaded again`);
    }
    if (checkpoint.topicId === '')
      Object.assign(checkpoint, {
        topicId,
        offset: start.offset,
        currentAtMs: cluster.runtime.clock.wallMs(),
      });
    replica.endOffset = end.offset;
    replica.gaps = end.gaps;
    this.#wanted.set(replica, {
      topic,
      partition,
      replica,
      goal: undefined,
      isLoaded: checkpoint.offset >= end.offset,
    });
    this.#onChange();
    return end.offset;
  }

  /**
   * Identifies the records of a topic. After a failback, a topic has its former id, but may have lost records that a
   * local store still has.
   */
  async #generationOf(topic: string): Promise<string> {
    const { cluster } = this.#context;
    return cluster.retry(lookupDeadline(cluster), async () => {
      const { topicId } = await cluster.topic(topic, lookupDeadline(cluster));
      const { restoredMs, origins } = await lineageOf(cluster, topic, topicId);
      return origins.some((origin) => origin.topicId === topicId) ? `${topicId}@${restoredMs}` : topicId;
    });
  }

  /** Resolves once a followed replica has reached an offset. Stays pending if `unfollow` comes first. */
  reach(replica: Replica, endOffset: number): Promise<void> {
    if (replica.checkpoint.offset >= endOffset) return Promise.resolve();
    return new Promise((resolve) => {
      const followed = this.#wanted.get(replica);
      if (!followed) return;
      followed.goal = { endOffset, resolve, sinceMs: this.#nowMs() };
      this.#report(replica, followed.goal);
      this.#loop.wake();
    });
  }

  /** Stops writing to a replica, with immediate effect. */
  unfollow(replica: Replica): void {
    if (this.#wanted.delete(replica)) this.#onChange();
  }

  #onChange(): void {
    this.#hasChanged = true;
    this.#loop.wake();
  }

  /** True if compaction may have removed tombstones since the replica was last up to date. */
  async #mayLackTombstones({ topic, checkpoint }: Replica): Promise<boolean> {
    const { cluster, admin } = this.#context;
    const ageMs = cluster.runtime.clock.wallMs() - checkpoint.currentAtMs;
    if (checkpoint.offset === 0 || ageMs < RECENT_MS) return false;
    // Without the config, for example for lack of an ACL, rebuilding the store is the safe choice.
    const configs = await admin.describeConfigs({ topic }).catch(() => []);
    return ageMs >= Number(configs.find(({ name }) => name === 'delete.retention.ms')?.value ?? 0);
  }

  /**
   * True if a record that saved files claim to have is newer than they are. The changelog has then lost its end and
   * grown again, as after a return to a snapshot of the cluster's disks.
   */
  async #isRewritten({ topic, partition, checkpoint, store }: Replica): Promise<boolean> {
    const { cluster, admin } = this.#context;
    const { advancedAtMs, offset } = checkpoint;
    if (advancedAtMs === undefined || advancedAtMs !== store.saved?.advancedAtMs) return false;
    // The margin allows for the clocks of other writers.
    const timestamp = Math.ceil(advancedAtMs + RECENT_MS);
    if (cluster.runtime.clock.wallMs() < timestamp) return false;
    const [newer] = await admin.listOffsets([{ topic, partition }], { timestamp });
    return newer.offset >= 0 && newer.offset < offset;
  }

  async #prepare(signal: AbortSignal): Promise<number> {
    const wanted = [...this.#wanted.values()];
    if (this.#hasChanged) {
      this.#hasChanged = false;
      for (const followed of this.#loop.partitions)
        if (!this.#isWanted(followed)) this.#loop.remove(followed);
      await this.#consumer.assign(wanted, { signal });
      for (const followed of wanted.filter((each) => !this.#loop.get(each))) {
        this.#consumer.seek({ ...followed, offset: followed.replica.checkpoint.offset });
        this.#loop.add(followed);
      }
    }
    return wanted.some(({ goal }) => goal) ? RESTORE_POLL_MS : PROGRESS_INTERVAL_MS;
  }

  async #process(polled: ReadonlyMap<Followed, PolledRecord[]>, signal: AbortSignal): Promise<void> {
    const { cluster, state, telemetry } = this.#context;
    for (const followed of this.#loop.partitions) {
      const lag = this.#consumer.lag(followed);
      if (lag === undefined) continue;
      const offset = await this.#consumer.position(followed, { signal });
      if (!this.#isWanted(followed)) continue;
      const { replica } = followed;
      const records = polled.get(followed) ?? [];
      if (this.#table) await this.#applyGlobal(this.#table, replica, records, signal);
      else applyChangelog(replica, records);
      telemetry.counts.recordsRestored += records.length;
      const { goal } = followed;
      // Without progress, the lag is no evidence of being up to date: the cluster may be unreachable.
      if (offset > replica.checkpoint.offset)
        replica.advance(
          offset,
          Math.max(shifted(replica.gaps, offset, lag), goal?.endOffset ?? 0),
          cluster.runtime.clock.wallMs(),
        );
      if (!goal || offset < goal.endOffset) continue;
      followed.goal = undefined;
      followed.isLoaded = true;
      this.#report(replica, goal);
      goal.resolve();
    }
    state.checkBudget();
  }

  async #applyGlobal(
    table: GlobalTableSpec,
    { store }: Replica,
    records: readonly PolledRecord[],
    signal: AbortSignal,
  ): Promise<void> {
    const replicas = this.#context.state.globals.get(table.name) ?? [];
    const movedKeys = movedKeysOf.get(store) ?? new MovedKeys();
    movedKeysOf.set(store, movedKeys);
    if (replicas.every((replica) => this.#wanted.get(replica)?.isLoaded)) movedKeys.trim();
    for (const record of records) {
      try {
        for (let loading = table.prepare(record); loading; loading = table.prepare(record)) {
          const error = await abortable(awaitSchema(loading, record), signal);
          if (error) throw error;
        }
        if (movedKeys.accepts(record, replicas.length)) table.apply(store, record);
      } catch (error) {
        if (!(error instanceof ProcessingError)) throw error;
        // Every instance reads this record at every start, so it does not become a dead letter.
        reportOrStop(this.#context, error);
      }
    }
  }

  #onPollError(error: unknown): void {
    if (!(error instanceof OffsetResetError || error instanceof LogTruncationError)) throw error;
    const followed = this.#loop.get(error);
    if (!followed || !this.#isWanted(followed)) return;
    // Tasks may be reading the store, so leave it to the next `follow` to empty it.
    followed.replica.checkpoint.topicId = 'diverged';
    followed.replica.store.save?.(followed.replica.checkpoint, 0);
    throw new RestartError(`the store ${followed.replica.name} no longer matches its topic`, {
      cause: error,
    });
  }

  #report({ name, partition, checkpoint }: Replica, { endOffset, sinceMs }: Goal): void {
    const { telemetry } = this.#context;
    const progress = { store: name, partition, offset: Math.min(checkpoint.offset, endOffset), endOffset };
    const isShown = telemetry.events.emit('restore', progress);
    telemetry[isShown || this.#nowMs() < sinceMs + SLOW_RESTORE_MS ? 'info' : 'warn'](
      progress,
      'Restoring state',
    );
  }

  #isWanted(followed: Followed): boolean {
    return this.#wanted.get(followed.replica) === followed;
  }

  #nowMs(): number {
    return this.#context.cluster.runtime.realTime.clock.monotonicMs();
  }
}

function applyChangelog({ store, topic, checkpoint }: Replica, records: readonly PolledRecord[]): void {
  for (const record of records) {
    let key: string;
    let value: string | undefined;
    try {
      if (record.key === null) throw new TypeError('a changelog record must have a key');
      key = string.deserialize(record.key, topic);
      value = record.value === null ? undefined : unpackState(record.value);
    } catch (cause) {
      throw new ProcessingError('DESERIALIZATION_FAILED', record, cause);
    }
    store.put(key, value);
    checkpoint.changedBelow = record.offset + 1;
  }
}
