/** Deletes the keys whose rows are gone without a change for each: after a TRUNCATE, and after a repeated snapshot. */

import { warnOfDefault } from '../../../core/platform/editions.ts';
import { nodeClock } from '../../../core/platform/time/clock.ts';
import { endOffsets, hasLostKeys } from '../../runtime/topic-offsets.ts';
import { KeySweep, type StaleKey } from '../key-sweep.ts';
import type { SourceProgress } from '../progress.ts';
import { liveKeys } from '../topic-keys.ts';
import type { SourceContext, SourceRecord, Writer } from '../writer.ts';
import type { CapturedTable } from './captured-table.ts';
import type { Encoders } from './encoders.ts';
import { sweepHeadersOf } from './key-form.ts';
import type { Begin } from './pgoutput.ts';
import type { TableReads } from './table-reads.ts';

/** The TRUNCATE of a topic with no more offsets stays in its transaction, however slow the cluster is at that moment. */
const SMALL_TOPIC_OFFSETS = 10_000;
const NOTABLE_WAIT_MS = 3_000;

interface Parts {
  readonly writer: Writer;
  readonly encoders: Encoders;
  readonly reads: TableReads;
  /** The pipeline alone decides when to commit. */
  readonly commits: {
    /** Bounds the memory and the duration of the open transaction. */
    relieve(): Promise<void>;
    split(reason: string): Promise<void>;
  };
  readonly progress: SourceProgress;
  readonly signal: AbortSignal;
}

interface Sweep {
  readonly captured: CapturedTable;
  readonly generation: number;
  readonly below: readonly number[];
  readonly keys: KeySweep;
}

export class Tombstones {
  readonly #context: SourceContext;
  readonly #parts: Parts;
  /** One at a time, because each holds the keys of a partition. */
  #sweep: Sweep | undefined;

  constructor(context: SourceContext, parts: Parts) {
    this.#context = context;
    this.#parts = parts;
  }

  /** Call it for all other records of a table, so that no tombstone deletes a newer row. */
  onWrite(captured: CapturedTable, records: readonly SourceRecord[]): void {
    if (this.#sweep?.captured !== captured) return;
    for (const { key } of records) this.#sweep.keys.onWrite(String(key));
    // The next sweep finds these keys in the topic.
    if (this.#sweep.keys.isFull) this.#cancel();
  }

  /** Repeating this after a crash writes only the missing tombstones. */
  async onTruncate(oids: readonly number[], { xid }: Begin): Promise<void> {
    const { logger, settings } = this.#context;
    const { encoders, reads, writer, commits } = this.#parts;
    const cleared: CapturedTable[] = [];
    for (const oid of oids) {
      const route = await encoders.load(oid, xid);
      if (!route) continue;
      const { captured } = route;
      logger.warn(
        { table: captured.name, onTruncate: captured.settings.onTruncate },
        'A table was truncated',
      );
      reads.windowOf(captured)?.discard();
      if (captured.settings.onTruncate === 'delete') cleared.push(captured);
    }
    if (cleared.some(({ settings }) => writer.hasWritten(settings.topic))) await commits.split('TRUNCATE');
    const startMs = nodeClock.monotonicMs();
    // A copy with a unique constraint may rely on the tombstones preceding the new rows.
    const { truncateWaitMs = Number.POSITIVE_INFINITY } = settings;
    for (const captured of cleared) await this.#clear(captured, startMs + truncateWaitMs);
    if (settings.truncateWaitMs === undefined && nodeClock.monotonicMs() - startMs > NOTABLE_WAIT_MS)
      warnOfDefault(
        logger,
        {},
        'All other changes have waited for the tombstones of a TRUNCATE',
        'truncateWaitMs',
      );
  }

  async #clear(captured: CapturedTable, deadlineMs: number): Promise<void> {
    const { client, logger } = this.#context;
    const ends = await endOffsets(client, captured.settings.topic);
    const isSmall = ends.reduce((sum, end) => sum + end, 0) <= SMALL_TOPIC_OFFSETS;
    const isCleared =
      !captured.snapshot?.isSweepOnly &&
      (await this.#deleteAll(captured, isSmall ? Number.POSITIVE_INFINITY : deadlineMs));
    captured.clearMissing();
    if (isCleared) return;
    // A chunk that was read meanwhile would restore the earlier offsets.
    this.#parts.reads.windowOf(captured)?.discard();
    captured.sweepBelow(ends);
    logger.info(
      { table: captured.name },
      'The remaining tombstones of the TRUNCATE follow in the background',
    );
  }

  /** Returns false if keys may remain at the deadline. */
  async #deleteAll(captured: CapturedTable, deadlineMs: number): Promise<boolean> {
    const isLate = (): boolean => nodeClock.monotonicMs() >= deadlineMs;
    if (isLate()) return false;
    // It would delete the keys that it has found a second time.
    if (this.#sweep?.captured === captured) this.#cancel();
    await this.#warnOfLostKeys(captured);
    const late = new Error('the deadline has passed');
    const onPoll = (): Promise<void> => (isLate() ? Promise.reject(late) : this.#parts.commits.relieve());
    try {
      for await (const key of liveKeys(this.#context.client, captured.settings.topic, undefined, onPoll)) {
        if (isLate()) return false;
        await this.#delete(captured, [key]);
      }
      return true;
    } catch (error) {
      if (error === late) return false;
      throw error;
    }
  }

  /** Completes the snapshots that have written their last row. The caller must have committed a whole transaction. */
  async completeSnapshots(): Promise<void> {
    const { reads, progress } = this.#parts;
    const { completed, stranded } = reads;
    const sweep = this.#sweep;
    if (
      sweep &&
      (sweep.generation !== sweep.captured.generation ||
        ![...completed, ...stranded].includes(sweep.captured))
    )
      this.#cancel();
    for (const captured of completed) {
      const { snapshot, name: table } = captured;
      const hasStaleKeys = snapshot?.isRepeated && snapshot.staleBelow.some((offset) => offset > 0);
      if (hasStaleKeys && !(await this.#continueSweep(captured, snapshot.staleBelow))) continue;
      // The last tombstones belong to the snapshot.
      progress.end();
      captured.finish(progress.micros);
      if (snapshot?.isSweepOnly) this.#context.logger.info({ table }, 'TRUNCATE complete');
      else this.#context.logger.info({ table, rows: snapshot?.rows }, 'Snapshot complete');
    }
    for (const captured of stranded) {
      const below = captured.entry?.truncatedBelow;
      if (!below || !(await this.#continueSweep(captured, below))) continue;
      captured.finishTruncate();
      this.#context.logger.info({ table: captured.name }, 'TRUNCATE complete');
    }
  }

  /** Returns true once no live key is left below these offsets. */
  async #continueSweep(captured: CapturedTable, below: readonly number[]): Promise<boolean> {
    if (!this.#sweep) {
      await this.#warnOfLostKeys(captured);
      const keys = new KeySweep(this.#context.client, captured.settings.topic, below, this.#parts.signal);
      this.#sweep = { captured, generation: captured.generation, below, keys };
    }
    const sweep = this.#sweep;
    if (sweep.captured !== captured) return false;
    do await this.#delete(captured, await sweep.keys.take());
    while (sweep.keys.isOverdue && !sweep.keys.isDone);
    if (!sweep.keys.isDone) return false;
    this.#sweep = undefined;
    // Another TRUNCATE may have moved the offsets. If each started the sweep over, frequent ones could starve it.
    return sweep.below === below;
  }

  #cancel(): void {
    this.#sweep?.keys.cancel();
    this.#sweep = undefined;
  }

  async #delete(
    { table, entry, settings: { topic } }: CapturedTable,
    keys: readonly StaleKey[],
  ): Promise<void> {
    const { writer, commits } = this.#parts;
    if (!table) return;
    const headers = sweepHeadersOf(table, entry?.hasOutdatedKeys === true);
    for (const { partition, key } of keys) {
      writer.write({ topic, partition, key, value: null, headers });
      if (writer.isFull) await commits.relieve();
    }
  }

  async #warnOfLostKeys({ name, settings: { topic } }: CapturedTable): Promise<void> {
    if (await hasLostKeys(this.#context.client, topic))
      this.#context.logger.warn(
        { table: name, topic },
        'The topic no longer has its oldest records, so their keys get no tombstones, and copies of the table may keep deleted rows. Set cleanup.policy=compact on the topic, change snapshotVersion, and rebuild the copies',
      );
  }
}
