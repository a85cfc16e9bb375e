/** Writes the changes and rows of the captured tables, and records what it cannot write. */

import { nodeClock } from '../../../core/platform/time/clock.ts';
import { nodeTimers } from '../../../core/platform/time/timers.ts';
import { ValueError } from '../../../values/errors.ts';
import { excerpt } from '../../../values/json.ts';
import { quoted } from '../../postgres/database.ts';
import { stateOf } from '../../postgres/sql-states.ts';
import { SourceError } from '../errors.ts';
import { SOURCE_METRICS } from '../metrics.ts';
import type { SourceContext, SourceRecord, Writer } from '../writer.ts';
import { type CapturedTable, idOf } from './captured-table.ts';
import type { Connection } from './connection.ts';
import type { Encoders, Route } from './encoders.ts';
import { KeyConditions, parameters } from './key-conditions.ts';
import type { Begin, RowChange, Tuple } from './pgoutput.ts';
import { isPartialUpdate, type ReadWindow } from './read-window.ts';
import type { Table } from './row-key.ts';
import type { RowEvent, TableEncoder } from './table-encoder.ts';
import type { TableReads } from './table-reads.ts';
import type { Tombstones } from './tombstones.ts';

/** The producer sends only while the writer yields. The cluster then stores a chunk's rows while the next are encoded. */
const ROWS_PER_TURN = 500;

export interface Parts {
  readonly database: Connection;
  readonly writer: Writer;
  readonly encoders: Encoders;
  readonly reads: TableReads;
  readonly tombstones: Tombstones;
  /** Commits, unless that would expose a part of a database transaction. */
  commitIfWhole(): Promise<void>;
}

export class RowWriter {
  readonly #context: SourceContext;
  readonly #parts: Parts;

  constructor(context: SourceContext, parts: Parts) {
    this.#context = context;
    this.#parts = parts;
  }

  /** `partition` is the relation that the stream has described just before the change, if it is another one. */
  onChange(change: RowChange, transaction: Begin, partition: number | undefined): Promise<void> | undefined {
    const { encoders } = this.#parts;
    const route = encoders.routeOf(change.oid);
    if (route === undefined || (route && partition !== undefined))
      return encoders
        .load(change.oid, transaction.xid, partition)
        .then((loaded) => (loaded ? this.#onRouted(loaded, change, transaction) : undefined));
    return route ? this.#onRouted(route, change, transaction) : undefined;
  }

  #onRouted(route: Route, change: RowChange, transaction: Begin): Promise<void> | undefined {
    const { captured, encoder } = route;
    encoder.complete(change);
    this.#parts.reads.windowOf(captured)?.onChange(encoder, change);
    const pending =
      captured.settings.unchangedToast === 'placeholder' && change.after && encoder.lacksValues(change.after)
        ? this.#onPlaceholders(route, change, transaction)
        : this.#writeChange(route, change, transaction);
    if (!pending && route.newLabels.length === 0) return undefined;
    return Promise.resolve(pending).then(() =>
      route.newLabels.length > 0 ? this.#parts.encoders.checkLabels(route, transaction.xid) : undefined,
    );
  }

  #writeChange(route: Route, change: RowChange, transaction: Begin): Promise<void> | undefined {
    const { captured, encoder } = route;
    const error = this.#write(captured, () => encoder.records(change, transaction, nodeClock.wallMs()));
    if (error) return this.#onUnwritten(route, change, transaction, error);
    this.#onWritten(route, change);
    return undefined;
  }

  #onWritten({ captured, encoder }: Route, { before, after }: RowChange): void {
    if (captured.missing.size > 0)
      for (const row of [before, after]) if (row) captured.removeMissing(idOf(encoder.primaryKeyOf(row)));
    // Identical rows share a key, so another may have outlived this one.
    if (before && encoder.table.keyKind === 'row') captured.addMissing(encoder.primaryKeyOf(before));
  }

  /** No consumer could apply placeholders to a row that it has never received. */
  async #onPlaceholders(route: Route, change: RowChange, transaction: Begin): Promise<void> {
    const { captured, encoder } = route;
    const key = encoder.primaryKeyOf(change.after ?? []);
    if (!isPartialUpdate(encoder, change)) {
      await this.#writeChange(route, change, transaction);
      return captured.addMissing(key);
    }
    const isAhead = captured.missing.has(idOf(key))
      ? undefined
      : await this.#isAheadOfSnapshot(captured, encoder.table, key);
    if (isAhead === undefined) captured.addMissing(key);
    else if (!isAhead) await this.#writeChange(route, change, transaction);
  }

  /** True if a snapshot has yet to write the row, and undefined if the table cannot be asked now. */
  async #isAheadOfSnapshot(
    captured: CapturedTable,
    table: Table,
    row: readonly string[],
  ): Promise<boolean | undefined> {
    const { database, reads } = this.#parts;
    const progress = captured.snapshot;
    if (!progress || reads.completed.includes(captured) || reads.windowOf(captured)?.written.has(idOf(row)))
      return false;
    if (captured.isHalted) return undefined;
    if (!progress.after || !progress.upTo) return true;
    const key = table.primaryKey.map(quoted);
    const conditions = new KeyConditions(table);
    // The union gives the parameters the types and collations of the key.
    const query = `SELECT (${conditions.after(1).join(' OR ')}) AND ${conditions.upTo(2)}
      FROM (SELECT ${key} FROM ONLY ${table.name} WHERE false UNION ALL SELECT ${parameters(key, 0)}) q`;
    await database.rows('BEGIN; SET LOCAL lock_timeout = 10');
    const isAhead = await database.text(query, [...row, ...progress.after, ...progress.upTo]).then(
      (text) => text === 't',
      (error: unknown) => (stateOf(error) === undefined ? Promise.reject(error) : undefined),
    );
    await database.rows('ROLLBACK');
    return isAhead;
  }

  async #onUnwritten(stale: Route, change: RowChange, transaction: Begin, first: ValueError): Promise<void> {
    const { encoders } = this.#parts;
    let [route, error]: [Route, ValueError | undefined] = [stale, first];
    if (stale.encoder.composites.size > 0 && !(change.after && stale.encoder.lacksValues(change.after))) {
      encoders.forget(change.oid);
      route = (await encoders.load(change.oid, transaction.xid)) ?? stale;
      error = this.#write(route.captured, () =>
        route.encoder.records(change, transaction, nodeClock.wallMs()),
      );
    }
    if (!error) return this.#onWritten(route, change);
    const { captured, encoder } = route;
    const { before, after } = change;
    // Nobody can correct a row of a dropped table, so a restart must get past it.
    const stops = this.#context.settings.onRejectedRow === 'stop' && !captured.isRecalled;
    const lacksKey = encoder.lacksKey(change);
    const isReread =
      !lacksKey &&
      after &&
      encoder.lacksValues(after) &&
      (!stops || captured.settings.unchangedToast === 'reread');
    if (!isReread && captured.awaitsSnapshot && captured.snapshot?.isRepeated) {
      const reason = `a new snapshot replaces this change: ${error.message}`;
      return this.#parts.writer.deadLetter(captured.name, encoder.deadLetter(change), reason);
    }
    if (!isReread && stops) await this.#parts.commitIfWhole();
    // A halted table may never be read again.
    if (!isReread || captured.isHalted) this.#reject(encoder, change, error, stops && !isReread);
    if (lacksKey) captured.outdate('replica-identity', `a change lacked its key: ${error.message}`);
    // If the old key cannot be written either, it has never had a record.
    else this.#write(captured, () => encoder.removalOf(change, transaction, nodeClock.wallMs()));
    this.#onWritten(route, { ...change, before, after: undefined });
    if (after && encoder.hasPrimaryKey(after))
      captured.addMissing(encoder.primaryKeyOf(after), isReread || lacksKey ? undefined : error.message);
  }

  /** Writes all of the records, or none and returns the reason. */
  #write(captured: CapturedTable, encode: () => SourceRecord[]): ValueError | undefined {
    const { writer, tombstones } = this.#parts;
    try {
      const records = encode();
      for (const record of records) writer.check(record);
      for (const record of records) writer.write(record);
      tombstones.onWrite(captured, records);
      return undefined;
    } catch (error) {
      if (error instanceof ValueError) return error;
      throw error;
    }
  }

  #reject(encoder: TableEncoder, event: RowEvent, cause: ValueError, stops: boolean): void {
    const row = `${encoder.table.name} ${excerpt(encoder.primaryKeyOf(event.after ?? event.before ?? []))}`;
    if (stops)
      throw new SourceError('ROW_REJECTED', `the row ${row} cannot be written: ${cause.message}`, { cause });
    this.#parts.writer.deadLetter(row, encoder.deadLetter(event), cause.message);
  }

  /** Writes the rows of a window at its watermark. */
  async onWatermark(window: ReadWindow, watermark: Begin): Promise<void> {
    const { captured, result, requested } = window;
    const { settings, meter } = this.#context;
    if (!window.isValid || !result) return;
    const { encoder, read, keys } = result;
    const { table } = encoder;
    // A consumer that reacts to updates must not take a row that stands for one as part of a snapshot.
    const op = requested && table.keyKind !== 'row' && table.settings.key === undefined ? 'u' : 'r';
    let written = 0;
    for (const [id, after] of read.rows) {
      this.#writeRow(
        captured,
        encoder,
        id,
        after,
        { op, lsn: watermark.commitLsn, before: undefined, after },
        watermark,
      );
      if (this.#parts.writer.isFull) await this.#parts.writer.flush();
      else if (++written % ROWS_PER_TURN === 0)
        await new Promise<void>((resolve) => nodeTimers.soon(resolve));
    }
    if (requested)
      meter.counter(SOURCE_METRICS.rereadRows, settings.name, table.settings.topic).add(read.rows.size);
    // These rows no longer exist, unless a change has listed them again since the query began.
    for (const row of keys === 0 ? (requested ?? []) : [])
      if (captured.missing.get(idOf(row.key)) === row) captured.removeMissing(idOf(row.key));
    if (!requested && keys < read.count && table.keyKind !== 'row')
      captured.outdate('duplicate-key', `several rows have the same key (${table.primaryKey.join(', ')})`);
    read.rows.clear();
  }

  #writeRow(
    captured: CapturedTable,
    encoder: TableEncoder,
    id: string,
    row: Tuple,
    event: RowEvent,
    watermark: Begin,
  ): void {
    const error = this.#write(captured, () => encoder.records(event, watermark, nodeClock.wallMs()));
    if (!error) {
      captured.removeMissing(id);
      return;
    }
    const stops = this.#context.settings.onRejectedRow === 'stop';
    // A row that was rejected before has its dead letter.
    if (!captured.missing.get(id)?.reason || stops) this.#reject(encoder, event, error, stops);
    captured.addMissing(encoder.primaryKeyOf(row), error.message);
  }
}
