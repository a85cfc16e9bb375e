/**
 * Tracks whether compaction may have removed a tombstone that a table has yet to read. A tombstone stays for
 * `delete.retention.ms` after it is written, so a table is safe if it has read everything older than that.
 */

import { compactionProgressOf } from '../../core/client/cluster/compaction-progress.ts';
import type { TopicPartition } from '../../core/client/topic-partition.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { NEVER } from '../topology/clocks.ts';
import { type Context, lookupDeadline } from './context.ts';
import { RestartError } from './failures.ts';

/** A commit has this in place of a time while a repair is incomplete, so that the next owner compares the table. */
export const MUST_COMPARE = 0;

/** Applies to a topic whose configs the principal may not describe. The default of topics is a day. */
const ASSUMED_RETENTION_MS = 3_600_000;
/** Each renewal costs an idle task a commit. */
const RENEWAL_MS_MAX = 900_000;
/** A running task renews only every 30 s, so a shorter retention would interrupt it constantly. */
const RUNNING_RETENTION_MS_MIN = 120_000;

/** Returns the least time for which compaction keeps the tombstones of a topic, if the principal may know it. */
export async function tombstoneRetentionOf({ admin }: Context, topic: string): Promise<number | undefined> {
  const [{ authorizedOperations }] = await admin.describeTopics([topic], {
    includeAuthorizedOperations: true,
  });
  if (authorizedOperations?.includes('describeConfigs') === false) return undefined;
  const configs = new Map((await admin.describeConfigs({ topic })).map(({ name, value }) => [name, value]));
  const expires =
    configs.get('cleanup.policy')?.includes('compact') && configs.get('keep.tombstones') !== 'true';
  return expires ? Number(configs.get('delete.retention.ms')) : NEVER;
}

/** Returns the offset up to which the leader has compacted a partition. */
export function compactedOffsetOf(
  { cluster }: Context,
  at: TopicPartition,
  signal: AbortSignal,
): Promise<number> {
  const lookUp = async () => (await compactionProgressOf(cluster, at)).compactedOffset;
  return cluster.retry(lookupDeadline(cluster), lookUp, signal).catch((error: unknown) => {
    // An early release of the nodes cannot say.
    if (error instanceof KafkaError && error.code === 'UNSUPPORTED_VERSION') return NEVER;
    throw error;
  });
}

export class TombstoneWatch {
  /** The table reflects all deletions before this wall-clock time. */
  #readAtMs: number;
  /** The lowest known retention since `#readAtMs`, because raising it brings no tombstone back. */
  #lowestMs: number;
  /** The retention of the topic, if it is known. */
  #currentMs: number | undefined;
  /** Becomes `#readAtMs` once the table has reached the offset. */
  #next: { readonly atMs: number; readonly offset: number } | undefined;
  /** The unread tombstones that a comparison has found below an offset. They can expire at any moment. */
  #awaited = { count: 0, below: 0 };

  constructor(readAtMs: number, retentionMs: number = NEVER) {
    this.#readAtMs = readAtMs;
    this.#lowestMs = retentionMs;
  }

  /** The retention to commit with the result of `readAtMs`. */
  get knownRetentionMs(): number | undefined {
    return this.#lowestMs === NEVER ? undefined : this.#lowestMs;
  }

  get #retentionMs(): number {
    return Math.min(this.#lowestMs, this.#currentMs ?? ASSUMED_RETENTION_MS);
  }

  /** Returns the time before which the table reflects all deletions, now that it is at `position`. */
  readAtMs(position: number): number {
    this.#advance(position);
    return this.#awaited.count > 0 ? MUST_COMPARE : Math.floor(this.#readAtMs);
  }

  hasExpired(wallMs: number): boolean {
    return wallMs - this.#readAtMs >= this.#retentionMs;
  }

  /** True if a running task must call `confirm` before it reads on. */
  isOverdue(position: number, wallMs: number): boolean {
    this.#advance(position);
    const limitMs = Math.max(this.#retentionMs, RUNNING_RETENTION_MS_MIN);
    return this.#hasMissed(position) || wallMs - this.#readAtMs >= limitMs;
  }

  /** @throws RestartError if the table must be compared with its topic */
  async confirm(
    context: Context,
    at: TopicPartition & { readonly offset: number },
    signal: AbortSignal,
  ): Promise<void> {
    const atMs = context.cluster.runtime.clock.wallMs();
    if (this.#hasMissed(at.offset) || (await compactedOffsetOf(context, at, signal)) > at.offset)
      throw new RestartError(`the table ${at.topic} is further behind than its delete.retention.ms`);
    this.restart(atMs);
  }

  /** Notes that nothing was missed up to a time. A tombstone that compaction has yet to reach stays for the whole retention. */
  restart(atMs: number): void {
    this.#readAtMs = atMs;
    this.#lowestMs = this.#currentMs ?? NEVER;
    this.#next = undefined;
  }

  /** Notes where the partition ended at a time, and its retention. */
  expect(atMs: number, offset: number, retentionMs: number | undefined): void {
    this.#next ??= { atMs, offset };
    this.#currentMs = retentionMs;
    this.#lowestMs = Math.min(this.#lowestMs, retentionMs ?? NEVER);
  }

  awaitTombstones(count: number, below: number): void {
    this.#awaited = { count, below };
  }

  onTombstone(offset: number): void {
    if (offset < this.#awaited.below) this.#awaited.count--;
  }

  async renewIfDue(context: Context, { topic, partition }: TopicPartition): Promise<void> {
    const atMs = context.cluster.runtime.clock.wallMs();
    if (this.#next || atMs - this.#readAtMs < Math.min(this.#retentionMs / 4, RENEWAL_MS_MAX)) return;
    const [[end], retentionMs] = await Promise.all([
      // Compaction does not pass an open transaction.
      context.admin.listOffsets([{ topic, partition }], 'latest', { isolationLevel: 'read_committed' }),
      tombstoneRetentionOf(context, topic),
    ]);
    this.expect(atMs, end.offset, retentionMs);
  }

  #advance(position: number): void {
    if (this.#next && position >= this.#next.offset) this.restart(this.#next.atMs);
  }

  #hasMissed(position: number): boolean {
    return this.#awaited.count > 0 && position >= this.#awaited.below;
  }
}
