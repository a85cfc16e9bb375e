/** Applies the changes of the publication one at a time, so that a locked table holds up no other. */

import { nodeClock } from '../../../core/platform/time/clock.ts';
import { backoffMs } from '../../../core/platform/time/retry.ts';
import { reasonOf, stateOf } from '../../postgres/sql-states.ts';
import type { SourceContext } from '../writer.ts';
import type { CapturedTables } from './captured-tables.ts';
import type { Connection } from './connection.ts';
import { applyChange, LOCK_TIMEOUT_MS, type PublicationChange } from './publication.ts';

const LOCK_NOT_AVAILABLE = '55P03';
/** Autovacuum yields its lock only to a statement that has waited for `deadlock_timeout`, which defaults to 1 s. */
const PATIENT_LOCK_TIMEOUT_MS = 1_500;
const PATIENT_EVERY = 5;
const RETRY_MS_MIN = 100;
const RETRY_MS_MAX = 2_000;

export class Publisher {
  readonly #context: SourceContext;
  readonly #database: Connection;
  readonly #tables: CapturedTables;
  readonly #retries = new Map<number, { readonly failures: number; readonly atMs: number }>();

  constructor(context: SourceContext, database: Connection, tables: CapturedTables) {
    this.#context = context;
    this.#database = database;
    this.#tables = tables;
  }

  /** Returns the next work for the connection, if there is any. */
  next(): (() => Promise<void>) | undefined {
    const change = this.#tables.changes.find(
      ({ oid }) => nodeClock.monotonicMs() >= (this.#retries.get(oid)?.atMs ?? 0),
    );
    return change && (() => this.apply(change));
  }

  async apply(change: PublicationChange): Promise<void> {
    const { oid, name, verb } = change;
    const failures = (this.#retries.get(oid)?.failures ?? 0) + 1;
    const timeoutMs = failures % PATIENT_EVERY === 0 ? PATIENT_LOCK_TIMEOUT_MS : LOCK_TIMEOUT_MS;
    const error = await applyChange(this.#context, this.#database, change, timeoutMs);
    const captured = verb === 'ADD' ? this.#tables.all.find(({ table }) => table?.oid === oid) : undefined;
    if (!error) {
      this.#retries.delete(oid);
      this.#tables.onApplied(change);
      captured?.obstruct(undefined);
      return;
    }
    this.#retries.set(oid, {
      failures,
      atMs: nodeClock.monotonicMs() + backoffMs(failures, RETRY_MS_MIN, RETRY_MS_MAX),
    });
    const isLocked = stateOf(error) === LOCK_NOT_AVAILABLE;
    const message = `${name} cannot be ${verb === 'ADD' ? 'published' : 'unpublished'}: ${reasonOf(error)}`;
    if (!captured && failures === PATIENT_EVERY) this.#context.logger.warn({}, message);
    // Another error may mean that the table has just changed, which the next poll shows.
    captured?.obstruct(
      isLocked
        ? { cause: 'locked', message, repair: 'Find the transaction in pg_stat_activity, and end it.' }
        : { cause: 'publication', message, repair: 'Correct the cause. The source keeps trying.' },
      true,
    );
  }
}
