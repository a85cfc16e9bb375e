import type { Pool } from 'pg';
import type { CommonSettings } from '../settings.ts';
import type { RejectedRecord, SinkPartition, SinkRecord, Store, Written } from '../store.ts';
import { type Batch, batchOf, shaped } from './batch.ts';
import { createTable } from './create-table.ts';
import type { LogicalTypes } from './logical-types.ts';
import { ending, faultOf, reasonOf } from './sql-states.ts';
import { statementFor } from './statement.ts';
import type { Table, TableSettings } from './table.ts';
import { Tables } from './tables.ts';

export type PostgresSettings = CommonSettings & TableSettings;

/**
 * Rows and the position behind them are committed by one statement, so each record has its effect once. The position only moves on
 * from where this process knows it, so one that stood still while another took over writes nothing.
 */
export class PostgresStore implements Store {
  readonly #pool: Pool;
  readonly #settings: PostgresSettings;
  readonly #positionsTable: string;
  readonly #positions = new Map<string, number | undefined>();
  readonly #tables: Tables;
  readonly #types: LogicalTypes | undefined;
  /** The most records of the next statement: fewer around one that PostgreSQL refuses, until it is found. */
  readonly #sizes = new Map<string, number>();

  /** `types` are for values with a schema. */
  constructor(pool: Pool, settings: PostgresSettings, types?: LogicalTypes) {
    this.#types = types;
    this.#pool = pool;
    this.#settings = settings;
    this.#tables = new Tables(pool, settings);
    this.#positionsTable = this.#tables.named('odradek_positions');
  }

  /** Makes the table of positions. */
  async open(): Promise<void> {
    const { rows } = await this.#pool.query('SELECT to_regclass($1) AS found', [this.#positionsTable]);
    if (rows[0]?.found) return;
    const columns = `sink text, topic_id text, partition integer, next_offset bigint NOT NULL,
      PRIMARY KEY (sink, topic_id, partition)`;
    await createTable(this.#pool, this.#positionsTable, columns);
  }

  async position(partition: SinkPartition): Promise<number | undefined> {
    const { rows } = await this.#pool.query<{ readonly next_offset: string }>(
      `SELECT next_offset FROM ${this.#positionsTable} WHERE sink = $1 AND topic_id = $2 AND partition = $3`,
      [this.#settings.group, partition.topicId, partition.partition],
    );
    const position = rows[0] && Number(rows[0].next_offset);
    this.#positions.set(keyOf(partition), position);
    return position;
  }

  async write(partition: SinkPartition, records: readonly SinkRecord[]): Promise<Written> {
    const key = keyOf(partition);
    // An earlier attempt may have written the first of them.
    const news = records.filter(({ offset }) => offset >= (this.#positions.get(key) ?? 0));
    let rest = this.#types ? await this.#types.applied(news) : news;
    while (rest.length > 0) {
      const size = this.#sizes.get(key) ?? rest.length;
      const found = await this.#tables.find(partition.topic);
      const batch = batchOf(rest.slice(0, size), this.#settings, found?.primaryKey);
      const { length } = batch.rows;
      const table = await this.#tables.fitting(partition.topic, batch.rows);
      try {
        const overtaken = length > 0 && (await this.#writeRows(partition, table, batch));
        if (overtaken) return overtaken;
      } catch (error) {
        if (faultOf(error) !== 'record') ending(error);
        const [first] = batch.records;
        if (length === 1 && first) return rejection({ source: first.source, reason: reasonOf(error) });
        this.#sizes.set(key, Math.ceil(length / 2));
        continue;
      }
      if (batch.rejected) return rejection(batch.rejected);
      if (size >= rest.length) this.#sizes.delete(key);
      else this.#sizes.set(key, size * 2);
      rest = rest.slice(length);
    }
    return { stored: this.#positions.get(key) ?? 0 };
  }

  close(): Promise<void> {
    return this.#pool.end();
  }

  /** Returns something only if another process has moved the position meanwhile. */
  async #writeRows(
    partition: SinkPartition,
    table: Table | undefined,
    { records, rows }: Batch,
  ): Promise<Written | undefined> {
    const key = keyOf(partition);
    const before = this.#positions.get(key);
    const stored = (records.at(-1)?.offset ?? 0) + 1;
    const { json, shapes } = table ? shaped(table, rows) : { json: null, shapes: [] };
    const statement = statementFor(this.#positionsTable, table, shapes, before === undefined);
    const place = [this.#settings.group, partition.topicId, partition.partition, stored];
    const values = [json, ...place, ...(before === undefined ? [] : [before])];
    const { rowCount } = await this.#pool.query(statement, values);
    if (rowCount === 0) {
      const position = (await this.position(partition)) ?? 0;
      // An earlier attempt, whose answer was lost, may have got as far.
      if (position !== stored) return { stored: position, isOvertaken: true };
    }
    this.#positions.set(key, stored);
    return undefined;
  }
}

const rejection = (rejected: RejectedRecord): Written => ({
  stored: rejected.source.offset + 1,
  rejected: [rejected],
});

const keyOf = ({ topicId, partition }: SinkPartition): string => `${topicId}/${partition}`;
