/** Measures the backlog of an outbox table for the status of its source. */

import { nodeClock } from '../../../core/platform/time/clock.ts';
import { type OutboxStatus, type SourceStatus, STATUS_INTERVAL_MS } from '../../runtime/status.ts';
import type { SourceError } from '../errors.ts';
import type { OutboxRows } from './rows.ts';

export class TableStatus {
  #outbox: OutboxStatus;
  #dueAtMs = 0;

  constructor(table: string) {
    this.#outbox = { table, readsSlot: false, rows: 0, ageMs: 0, atMs: nodeClock.wallMs() };
  }

  get outbox(): OutboxStatus {
    return this.#outbox;
  }

  onStream(): void {
    this.#outbox = { ...this.#outbox, readsSlot: true };
  }

  /** Another instance may have written a status since the last measurement. */
  onActive(): void {
    this.#dueAtMs = 0;
  }

  /** Returns false if the last measurement is still recent. */
  async measure(table: OutboxRows): Promise<boolean> {
    if (nodeClock.monotonicMs() < this.#dueAtMs) return false;
    const { rows, ageSeconds } = await table.backlog();
    this.#outbox = { ...this.#outbox, rows, ageMs: Math.round(ageSeconds * 1000), atMs: nodeClock.wallMs() };
    this.#dueAtMs = nodeClock.monotonicMs() + STATUS_INTERVAL_MS / 2;
    return true;
  }

  /** Returns the whole status, for when no stream reports it. */
  textOf(state: SourceStatus['state'], failure?: SourceError): string {
    return JSON.stringify({
      version: 1,
      atMs: nodeClock.wallMs(),
      state,
      error: failure && `${failure.code}: ${failure.message}`,
      advice: failure?.advice,
      lagBytes: 0,
      tables: 0,
      snapshots: [],
      stale: [],
      staleCount: 0,
      outbox: this.#outbox,
    } satisfies SourceStatus);
  }
}
