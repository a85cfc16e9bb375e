import type { Logger, Meter } from '../../../core/platform/ports.ts';
import type { Database } from '../../postgres/database.ts';
import { EQUALS, qualifiedType, stringOf } from '../../postgres/names.ts';
import { faultOf, mayBeCausedByRecord, namesItsCause, reasonOf, stateOf } from '../../postgres/sql-states.ts';
import { ConnectorError } from '../../runtime/errors.ts';
import { Decoder } from '../decoding.ts';
import { SinkError } from '../errors.ts';
import { LegacyValues } from '../files/legacy-values.ts';
import type { CommonSettings } from '../settings.ts';
import { KEY_COLUMN_HINT } from '../source-keys.ts';
import type { CopiedTopic, RejectedRecord, SinkPartition, SinkRecord, Store, Written } from '../store.ts';
import { UnmatchedDeletes } from '../unmatched-deletes.ts';
import { type Batch, batchOf, isDeferrable } from './batch.ts';
import { follow, type Layout } from './copies.ts';
import { createMissingTable } from './create-table.ts';
import { type DeferredRecord, DeferredRecords } from './deferred.ts';
import { Destination } from './destination.ts';
import { LongNames } from './long-names.ts';
import { isTombstone } from './rows.ts';
import {
  blockFor,
  CONFLICTS,
  castTo,
  type Deferral,
  OUT_OF_ORDER,
  OVERTAKEN,
  ROW_FAULTS,
  ROWS_SETTING,
  TABLE_CHANGED,
  UNMATCHED_SETTING,
} from './statement.ts';
import type { Row, Table, TableSettings } from './table.ts';
import { Tables } from './tables.ts';

export type PostgresSettings = CommonSettings & TableSettings;

/**
 * Writes to PostgreSQL exactly once, by committing rows and the partition's next offset in one transaction.
 * The offset is updated with compare-and-set, which fences a stalled process whose partition has been
 * reassigned.
 */
export class PostgresStore implements Store {
  readonly appliesTombstones: boolean;
  readonly #database: Database;
  readonly #settings: PostgresSettings;
  readonly #logger: Logger;
  readonly #positionsTable: string;
  readonly #positions = new Map<string, number | undefined>();
  readonly #writtenTopics = new Set<string>();
  readonly #tables: Tables;
  readonly #destination: Destination;
  readonly #deferred: DeferredRecords;
  readonly #unmatched: UnmatchedDeletes;
  readonly #deferredStates: readonly string[];
  /**
   * The batch size limit of each partition. It is halved after a failure, to isolate the record that
   * PostgreSQL rejects.
   */
  readonly #sizes = new Map<string, number>();
  #legacy: LegacyValues | undefined;
  #hasSkippedTombstone = false;

  constructor(database: Database, settings: PostgresSettings, logger: Logger, meter?: Meter) {
    this.appliesTombstones = settings.mode !== 'insert';
    this.#database = database;
    this.#settings = settings;
    this.#logger = logger;
    this.#unmatched = new UnmatchedDeletes(logger, meter, KEY_COLUMN_HINT);
    this.#tables = new Tables(database, settings, new LongNames(database, settings.group, logger));
    this.#positionsTable = this.#tables.qualified('odradek_positions');
    const deferred = this.#tables.qualified('odradek_deferred');
    this.#deferred = new DeferredRecords(database, deferred, settings.group, logger, meter);
    const tableOf = (topic: string): string => this.#tables.qualified(settings.table ?? topic);
    const names = { positions: this.#positionsTable, deferred, tableOf };
    this.#destination = new Destination(database, settings, names, logger);
    // An upsert sink may rely on a constraint of its own to divert records to its dead letters.
    const conflicts = settings.deadLetterTopic ? [] : CONFLICTS;
    this.#deferredStates = settings.mode === 'copy' ? ROW_FAULTS : [OUT_OF_ORDER, ...conflicts];
  }

  /** Creates the `odradek_positions` table if it does not exist. */
  async open(): Promise<void> {
    const columns = `sink pg_catalog.text, topic_id pg_catalog.text, partition integer, next_offset bigint NOT NULL,
      PRIMARY KEY (sink, topic_id, partition)`;
    await createMissingTable(this.#database, this.#positionsTable, columns);
  }

  async checkAvailable(): Promise<void> {
    await this.#database
      .query(`SELECT FROM ${this.#positionsTable} LIMIT 0`)
      .catch((error: unknown) => this.#rethrow(error));
  }

  checkTopics(topics: readonly string[]): void {
    this.#tables.checkDistinct(topics);
  }

  reconcile(topic: CopiedTopic): Promise<number[]> {
    if (topic.wasWritten) this.#writtenTopics.add(topic.topic);
    const seen = new Map<number, number>();
    for (let partition = 0; partition < topic.partitions; partition++)
      seen.set(partition, this.#positions.get(keyOf({ topicId: topic.topicId, partition })) ?? 0);
    return this.#destination.reconcile(topic, seen).catch((error: unknown) => this.#rethrow(error));
  }

  hasWritten(topic: string): boolean {
    return this.#writtenTopics.has(topic);
  }

  async position(partition: SinkPartition): Promise<number | undefined> {
    const { topicId } = partition;
    const [row] = await this.#database
      .query<{ readonly next_offset: string }>(
        `SELECT next_offset FROM ${this.#positionsTable}
        WHERE (sink, topic_id, partition) ${EQUALS} (${stringOf(this.#settings.group)}, ${stringOf(topicId)}, ${partition.partition})`,
      )
      .catch((error: unknown) => (stateOf(error) === '42501' ? this.#rethrow(error) : Promise.reject(error)));
    const position = row && Number(row.next_offset);
    if (this.#settings.mode !== 'insert') await this.#deferred.load(partition);
    this.#positions.set(keyOf(partition), position);
    return position;
  }

  async write(partition: SinkPartition, records: readonly SinkRecord[]): Promise<Written> {
    const key = keyOf(partition);
    const position = (): number => this.#positions.get(key) ?? 0;
    this.#warnOfTombstones(records);
    for (;;) {
      // Skip the records that an earlier attempt or iteration has written.
      const stored = position();
      const start = records.findIndex(({ offset }) => offset >= stored);
      if (start < 0) return { stored };
      const size = this.#sizes.get(key) ?? records.length;
      const written = await this.#step(partition, records.slice(start, start + size)).catch(
        (error: unknown) => this.#rethrow(error),
      );
      if (written) return written;
      if (position() === stored) continue;
      if (size >= records.length) this.#sizes.delete(key);
      else this.#sizes.set(key, size * 2);
    }
  }

  async retryDeferred(partition: SinkPartition): Promise<void> {
    if (this.#settings.mode === 'insert') return;
    await this.#deferred
      .retry(partition, (page) => this.#retry(partition, page))
      .catch((error: unknown) => this.#rethrow(error));
  }

  deferredCount(partition: SinkPartition): number {
    return this.#deferred.countOf(partition);
  }

  async drop(partition: SinkPartition): Promise<void> {
    this.#deferred.drop(partition);
    // An operator may repair the table before the partition starts again.
    this.#tables.forget(partition.topic);
  }

  close(): Promise<void> {
    return this.#database.close();
  }

  /**
   * Writes one batch, or alters the table for it. Returns a result if `write` must stop, or undefined to
   * continue.
   */
  async #step(
    partition: SinkPartition,
    records: readonly SinkRecord[],
    defers = false,
  ): Promise<Written | undefined> {
    const { topic } = partition;
    const table = await this.#tables.of(topic);
    if (!(await this.#destination.confirm(topic, table.oid))) {
      this.#tables.forget(topic);
      return undefined;
    }
    const isCopy = this.#settings.mode === 'copy';
    const deferral = this.#deferred.has(partition)
      ? this.#deferralOf(partition, defers ? 'defer' : 'replace')
      : undefined;
    const settings = { ...this.#settings, legacy: await this.#legacyFor(table, records) };
    const batch = batchOf(records, table, settings, deferral);
    const { count, newColumns, layout } = batch;
    let { rejected } = batch;
    const mayDefer = async (candidates: readonly SinkRecord[]): Promise<boolean> =>
      !defers &&
      candidates.some((record) => isDeferrable(record, settings)) &&
      this.#deferred.prepare(partition, !isCopy);
    if (count === 0 && layout) return this.#follow(topic, layout);
    try {
      if (count > 0)
        return await this.#commit(partition, table, batch, (records[count - 1]?.offset ?? 0) + 1, deferral);
      if (newColumns) await this.#tables.extend(topic, table, newColumns);
    } catch (error) {
      if (!mayBeCausedByRecord(error)) throw error;
      if (await this.#hasChanged(topic, table)) return undefined;
      // PostgreSQL reported changed columns, but the reloaded definition equals the cached one. The change
      // was reverted, or was in progress when the definition was read, so retry.
      if (stateOf(error) === TABLE_CHANGED) return undefined;
      if (
        (isCopy || this.#deferredStates.includes(stateOf(error) ?? '')) &&
        (await mayDefer(records.slice(0, count)))
      )
        return this.#step(partition, records, true);
      const [first] = records;
      if (count > 1 || !first) {
        this.#sizes.set(keyOf(partition), Math.ceil(count / 2));
        return undefined;
      }
      return rejection({ source: first.source, reason: await this.#reasonFor(error, table, batch.first) });
    }
    // The record was checked against a cached table definition. If the table has been altered since then, the
    // record may now fit, so try it again instead of rejecting it.
    if (rejected && (await this.#hasChanged(topic, table))) rejected = undefined;
    if (rejected && isCopy && (await mayDefer(records.slice(0, 1))))
      return this.#step(partition, records, true);
    return rejected && rejection(rejected);
  }

  /** The sinks of a schema share two tables, which belong to the role that needed them first. */
  async #rethrow(error: unknown): Promise<never> {
    const [shared] = /\bodradek_(positions|deferred)\b/.exec(reasonOf(error)) ?? [];
    if (stateOf(error) !== '42501' || !shared) rethrowClassified(error);
    const [user] = await this.#database.queryCatalog<{ readonly role: string }>(
      'SELECT quote_ident(current_user) AS role',
    );
    const grant = `GRANT SELECT, INSERT, UPDATE, DELETE ON ${this.#tables.qualified(shared)} TO ${user?.role};`;
    throw new SinkError('STORE_REFUSES', `${reasonOf(error)}. As its owner, run: ${grant}`, { cause: error });
  }

  async #follow(topic: string, layout: Layout): Promise<undefined> {
    const table = await this.#tables.reload(topic);
    if (!table.copy || table.copy.version >= layout.version) return;
    await follow(this.#database, table, layout);
    if (!(await this.#hasChanged(topic, table))) return;
    const columns = [...layout.types.keys()];
    this.#logger.info({ table: table.name, columns }, "The copy has taken the source's columns");
  }

  /** Applies the leading records that fit by now, and returns how many it has tried. */
  async #retry(partition: SinkPartition, page: readonly DeferredRecord[]): Promise<number> {
    const decoder = await Decoder.create(this.#settings, true);
    const records = (await decoder.decode(page.map(({ source }) => source))).map((record) => {
      if (!('reason' in record)) return record;
      throw new SinkError(
        'RECORD_REJECTED',
        `the settings no longer fit a record in ${this.#deferred.table}: ${record.reason}`,
      );
    });
    const deferral = { ...this.#deferralOf(partition, 'retry'), ids: page.map(({ id }) => id) };
    const table = await this.#tables.reload(partition.topic);
    const { count, shapes, json } = batchOf(records, table, this.#settings, deferral);
    try {
      await this.#database.runBlock(blockFor(undefined, table, shapes, deferral), ROWS_SETTING, json);
    } catch (error) {
      if (stateOf(error) !== TABLE_CHANGED && !(await this.#hasChanged(partition.topic, table))) throw error;
    }
    return count;
  }

  #deferralOf({ topic, partition }: SinkPartition, stage: Deferral['stage']): Deferral {
    const { group: sink } = this.#settings;
    return { stage, table: this.#deferred.table, sink, topic, partition, states: this.#deferredStates };
  }

  /**
   * Returns a decoder for JSON columns that use `valueTypes: legacy`, which requires decoding each record a
   * second time. Returns undefined if the table has no such columns, or if `unwrap` is set.
   */
  async #legacyFor({ columns }: Table, records: readonly SinkRecord[]): Promise<LegacyValues | undefined> {
    const { values, unwrap, registry = '' } = this.#settings;
    if (values !== 'schema' || unwrap || !columns.some(({ isLegacy }) => isLegacy)) return undefined;
    this.#legacy ??= await LegacyValues.create(registry, 'value');
    const legacy = this.#legacy;
    await legacy.prepare(records);
    return legacy;
  }

  async #hasChanged(topic: string, known: Table): Promise<boolean> {
    const { fingerprint, origin } = await this.#tables.reload(topic);
    return fingerprint !== known.fingerprint || origin !== known.origin;
  }

  /**
   * Commits a batch together with its end offset. Returns undefined on success, or the offset to resume at if
   * another process has changed the partition's stored offset.
   */
  async #commit(
    partition: SinkPartition,
    table: Table,
    batch: Batch,
    to: number,
    deferral: Deferral | undefined,
  ): Promise<Written | undefined> {
    const key = keyOf(partition);
    // If the table did not exist when the batch was built, the batch holds only tombstones, which were
    // skipped. Another process may since have created the table and inserted rows that these tombstones must
    // delete, so check before committing the offset.
    if (table.origin === 'planned' && (await this.#hasChanged(partition.topic, table))) return undefined;
    const move = {
      table: this.#positionsTable,
      sink: this.#settings.group,
      topicId: partition.topicId,
      partition: partition.partition,
      from: this.#positions.get(key),
      to,
    };
    try {
      const block = blockFor(move, table, batch.shapes, deferral);
      // A copy finds its rows by the record key itself.
      const result = this.#settings.mode === 'upsert' ? UNMATCHED_SETTING : undefined;
      const unmatched = await this.#database.runBlock(block, ROWS_SETTING, batch.json, result);
      const records = unmatched?.match(/\d+/g)?.flatMap((at) => batch.records[Number(at)] ?? []);
      if (result) this.#unmatched.report(batch.records, records ?? []);
    } catch (error) {
      if (stateOf(error) !== OVERTAKEN) throw error;
      const position = (await this.position(partition)) ?? 0;
      // If the stored offset already equals this batch's end offset, treat the batch as written: an earlier
      // attempt may have committed and lost its response.
      if (position !== to) return { stored: position, isOvertaken: true };
    }
    this.#positions.set(key, to);
    this.#writtenTopics.add(partition.topic);
    return undefined;
  }

  /**
   * Finds the column that caused an error by casting each literal separately. PostgreSQL does not name the
   * column, and some types report an invalid literal as a syntax error.
   * @throws the original error if the row did not cause it
   */
  async #reasonFor(error: unknown, table: Table, row: Row | undefined): Promise<string> {
    for (const column of namesItsCause(error) ? [] : table.columns) {
      const literal = row?.literals[column.index];
      if (typeof literal !== 'string') continue;
      try {
        await this.#database.query(
          `SELECT ${stringOf(literal)}::pg_catalog.text${castTo(column)}::${qualifiedType(column.declared)} IS NULL`,
        );
      } catch (ofColumn) {
        if (!mayBeCausedByRecord(ofColumn)) throw ofColumn;
        if (stateOf(ofColumn) === stateOf(error)) return `${column.name}: ${reasonOf(ofColumn)}`;
      }
    }
    if (faultOf(error) !== 'record') throw error;
    return reasonOf(error);
  }

  #warnOfTombstones(records: readonly SinkRecord[]): void {
    if (this.#settings.mode !== 'insert' || this.#hasSkippedTombstone) return;
    const tombstone = records.find(isTombstone);
    if (!tombstone) return;
    this.#hasSkippedTombstone = true;
    const { topic, partition, offset } = tombstone;
    this.#logger.warn(
      { topic, partition, offset },
      'mode: insert skips tombstones; mode: upsert deletes their rows',
    );
  }
}

const rejection = (rejected: RejectedRecord): Written => ({
  stored: rejected.source.offset + 1,
  rejected: [rejected],
});

const keyOf = ({ topicId, partition }: Pick<SinkPartition, 'topicId' | 'partition'>): string =>
  `${topicId}/${partition}`;

/** Rethrows an error, as a fatal `SinkError` if it is a configuration problem. */
export function rethrowClassified(error: unknown): never {
  if (error instanceof ConnectorError || faultOf(error) !== 'config') throw error;
  throw new SinkError('STORE_REFUSES', reasonOf(error), { cause: error });
}
