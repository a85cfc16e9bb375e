/**
 * Tracks whether compaction may have removed a tombstone that a table has yet to read. A tombstone stays for
 * `delete.retention.ms` after it is written, so a table is safe if it has read everything older than that.
 */

import type { TopicPartition } from '../../client/topic-partition.ts';
import { NEVER } from '../topology/clocks.ts';
import type { Context } from './context.ts';

/** Applies to a topic whose configs the principal may not describe. The default of topics is a day. */
const ASSUMED_RETENTION_MS = 3_600_000;
/** Each renewal costs an idle task a commit. */
const RENEWAL_MS_MAX = 900_000;
/** A running task renews only every 30 s, so a shorter retention would interrupt it constantly. */
const RUNNING_RETENTION_MS_MIN = 120_000;

/** Returns the least time for which compaction keeps the tombstones of a topic. */
export async function tombstoneRetentionOf({ admin }: Context, topic: string): Promise<number> {
  const [{ authorizedOperations }] = await admin.describeTopics([topic], {
    includeAuthorizedOperations: true,
  });
  if (authorizedOperations?.includes('describeConfigs') === false) return ASSUMED_RETENTION_MS;
  const configs = new Map((await admin.describeConfigs({ topic })).map(({ name, value }) => [name, value]));
  const expires =
    configs.get('cleanup.policy')?.includes('compact') && configs.get('keep.tombstones') !== 'true';
  return expires ? Number(configs.get('delete.retention.ms')) : NEVER;
}

export class TombstoneWatch {
  /** The table reflects all deletions before this wall-clock time. */
  #readAtMs: number;
  #retentionMs: number;
  /** Becomes `#readAtMs` once the table has reached the offset. */
  #next: { readonly atMs: number; readonly offset: number } | undefined;

  constructor(readAtMs: number, retentionMs: number) {
    this.#readAtMs = readAtMs;
    this.#retentionMs = retentionMs;
  }

  /** Returns the time before which the table reflects all deletions, now that it is at `position`. */
  readAtMs(position: number): number {
    if (this.#next && position >= this.#next.offset) {
      this.#readAtMs = this.#next.atMs;
      this.#next = undefined;
    }
    return Math.floor(this.#readAtMs);
  }

  /** True if a running task must compare its table with the topic before it reads on. */
  isOverdue(position: number, wallMs: number): boolean {
    return wallMs - this.readAtMs(position) >= Math.max(this.#retentionMs, RUNNING_RETENTION_MS_MIN);
  }

  /** Notes where the partition ended at a time. */
  expect(atMs: number, offset: number): void {
    this.#next ??= { atMs, offset };
  }

  async renewIfDue(context: Context, { topic, partition }: TopicPartition): Promise<void> {
    const atMs = context.cluster.runtime.clock.wallMs();
    if (this.#next || atMs - this.#readAtMs < Math.min(this.#retentionMs / 4, RENEWAL_MS_MAX)) return;
    const [[end], retentionMs] = await Promise.all([
      // Compaction does not pass an open transaction.
      context.admin.listOffsets([{ topic, partition }], 'latest', { isolationLevel: 'read_committed' }),
      tombstoneRetentionOf(context, topic),
    ]);
    this.#retentionMs = retentionMs;
    this.expect(atMs, end.offset);
  }
}
