/** Reports the stale tables and the progress of a source in its log, its metrics and its state topic. */

import type { Sample } from '../../../core/platform/ports.ts';
import { nodeClock } from '../../../core/platform/time/clock.ts';
import {
  type SourceStatus,
  STATUS_ENTRIES_MAX,
  STATUS_INTERVAL_MS,
  STATUS_KEY,
  type StaleTable,
} from '../../runtime/status.ts';
import { SOURCE_METRICS } from '../metrics.ts';
import type { SourceContext } from '../writer.ts';
import type { CapturedTable } from './captured-table.ts';

/** The repair of a table with many partitions can be long, and a status must fit into one record. */
const TEXT_CHARS_MAX = 2_000;

/** It outlives the sessions, so that a reconnect neither repeats a warning nor clears an alert. */
export class StatusReport {
  readonly #context: SourceContext;
  #stale = new Map<string, StaleTable>();
  #snapshots: SourceStatus['snapshots'] = [];
  #tables = 0;
  #lagBytes = 0;
  #gap: SourceStatus['gap'];
  #creatingSlot: SourceStatus['creatingSlot'];
  #dueAtMs = 0;

  constructor(context: SourceContext) {
    this.#context = context;
  }

  /** True if the status has changed, or is getting old. */
  get isDue(): boolean {
    return nodeClock.monotonicMs() >= this.#dueAtMs;
  }

  /** Another instance may have written a status since the last session. */
  onSession(gap: SourceStatus['gap']): void {
    this.#gap = gap;
    this.#creatingSlot = undefined;
    this.#dueAtMs = 0;
  }

  onSlotWait(blockingPids: readonly number[]): void {
    const { settings, logger } = this.#context;
    if (blockingPids.some((pid) => !this.#creatingSlot?.blockingPids.includes(pid)))
      logger.warn(
        { slot: settings.slot, blockingPids },
        'The new replication slot waits for an open write transaction, and captures nothing until that ends',
      );
    this.#creatingSlot = { blockingPids };
  }

  /** A standby reports no table. */
  clear(): void {
    this.#stale.clear();
    this.#snapshots = [];
  }

  update(tables: readonly CapturedTable[], lagBytes: number): void {
    const { logger } = this.#context;
    const stale = new Map<string, StaleTable>();
    for (const { name: table, settings, staleness } of tables) {
      const { topic } = settings;
      const known = this.#stale.get(topic);
      if (!staleness) {
        if (known) logger.info({ table, topic }, 'The table is no longer stale');
        continue;
      }
      const { cause, message, repair } = staleness;
      if (known?.cause !== cause) {
        logger.warn({ table, topic, cause }, `The table is stale. ${message}. ${repair}`);
      }
      if (known?.message !== fitted(message)) this.#dueAtMs = 0;
      const sinceMs = known?.sinceMs ?? nodeClock.wallMs();
      stale.set(topic, { table, topic, cause, message: fitted(message), repair: fitted(repair), sinceMs });
    }
    const snapshots = tables.flatMap(({ name, settings, snapshot, isHalted }) =>
      snapshot && !isHalted ? [{ table: name, topic: settings.topic, rows: snapshot.rows }] : [],
    );
    if (
      stale.size !== this.#stale.size ||
      snapshots.length !== this.#snapshots.length ||
      tables.length !== this.#tables
    )
      this.#dueAtMs = 0;
    this.#stale = stale;
    this.#snapshots = snapshots;
    this.#tables = tables.length;
    this.#lagBytes = lagBytes;
  }

  /** Returns the status as an entry of the state topic. */
  take(
    state: SourceStatus['state'] = 'running',
    error?: string,
    advice?: string,
  ): [key: string, value: string] {
    this.#dueAtMs = nodeClock.monotonicMs() + STATUS_INTERVAL_MS;
    const status: SourceStatus = {
      version: 1,
      atMs: nodeClock.wallMs(),
      state,
      error: error && fitted(error),
      advice,
      creatingSlot: this.#creatingSlot,
      lagBytes: this.#lagBytes,
      tables: this.#tables,
      snapshots: this.#snapshots.slice(0, STATUS_ENTRIES_MAX),
      stale: [...this.#stale.values()].slice(0, STATUS_ENTRIES_MAX),
      staleCount: this.#stale.size,
      gap: this.#gap,
      outbox: this.#context.outboxStatus?.(),
    };
    return [STATUS_KEY, JSON.stringify(status)];
  }

  measure(sample: Sample): void {
    const { name } = this.#context.settings;
    for (const { topic, rows } of this.#snapshots) sample(SOURCE_METRICS.snapshotRows, rows, name, topic);
    for (const { topic, cause } of this.#stale.values())
      sample(SOURCE_METRICS.staleTables, 1, name, topic, cause);
  }
}

const fitted = (text: string): string =>
  text.length > TEXT_CHARS_MAX ? `${text.slice(0, TEXT_CHARS_MAX)}… (the log has the rest)` : text;
