/**
 * Keeps the records of a PostgreSQL source that do not fit their table yet, in `odradek_deferred`. Partitions have no
 * common order, so a record may arrive before the one that frees its unique value, or on the wrong side of a
 * migration. It waits until it fits, or until a later record of its key replaces it. The newest records of all keys
 * are the rows of the source's table, so they fit together in the end.
 */

import type { TopicPartition } from '../../../client/node.ts';
import type { Logger, Meter } from '../../../core/platform/ports.ts';
import { nodeClock } from '../../../core/platform/time/clock.ts';
import type { Database } from '../../postgres/database.ts';
import { EQUALS, operator, stringOf } from '../../postgres/names.ts';
import { stateOf } from '../../postgres/sql-states.ts';
import { SINK_METRICS } from '../metrics.ts';
import type { SinkRecord } from '../store.ts';
import { createMissingTable, oidOf } from './create-table.ts';

const COLUMNS = `id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, sink pg_catalog.text NOT NULL,
  topic pg_catalog.text NOT NULL, partition integer NOT NULL, key_hash pg_catalog.uuid NOT NULL,
  record_offset bigint NOT NULL, key pg_catalog.bytea NOT NULL, value pg_catalog.bytea, headers pg_catalog.json NOT NULL,
  reason pg_catalog.text NOT NULL, UNIQUE (sink, topic, partition, key_hash, id)`;
const PAGE_RECORDS = 1_000;
const PAGE_BYTES = 4_194_304;
/** How long retries may delay the new records of a partition at a time. */
const TURN_MS = 1_000;
/** After retries without progress, the sink pauses them for this multiple of their duration. */
const PAUSE_FACTOR = 10;
const PAUSE_MS_MIN = 250;
const REPORT_MS = 60_000;

/** A record, and its id in the table, which gives the order of the records of a key. */
export interface DeferredRecord {
  readonly id: string;
  readonly source: SinkRecord['source'];
}

interface StoredRecord extends Pick<SinkRecord['source'], 'key' | 'value'> {
  readonly id: string;
  readonly record_offset: string;
  readonly headers: readonly (readonly [key: string, base64: string | null])[];
}

interface Backlog extends TopicPartition {
  /** Invariant: above 0 if the table may hold a record of the partition. */
  count: number;
  /** The last id that has been retried in this pass. */
  cursor: string;
  dueMs: number;
  reportMs: number;
  isOwned: boolean;
}

export class DeferredRecords {
  /** The quoted name of the table. */
  readonly table: string;
  readonly #database: Database;
  readonly #sink: string;
  readonly #logger: Logger;
  readonly #backlogs = new Map<string, Backlog>();
  #isReady = false;

  constructor(database: Database, table: string, sink: string, logger: Logger, meter: Meter | undefined) {
    this.table = table;
    this.#database = database;
    this.#sink = sink;
    this.#logger = logger;
    meter?.onScrape((sample) => {
      for (const { topic, partition, count, isOwned } of this.#backlogs.values())
        if (isOwned) sample(SINK_METRICS.deferred, count, topic, String(partition));
    });
  }

  has(partition: TopicPartition): boolean {
    return this.countOf(partition) > 0;
  }

  countOf(partition: TopicPartition): number {
    return this.#backlogOf(partition).count;
  }

  /** Must follow each read of the partition's position, because another process may have deferred records. */
  async load(partition: TopicPartition): Promise<void> {
    const isReadable = await this.#database.query(
      `SELECT WHERE pg_catalog.has_table_privilege(${oidOf(this.table)}, 'select')`,
    );
    if (isReadable.length > 0) await this.#count(this.#backlogOf(partition));
  }

  drop(partition: TopicPartition): void {
    this.#backlogOf(partition).isOwned = false;
  }

  /** Must precede a transaction that defers records. Returns false if the table is optional and not permitted. */
  async prepare(partition: TopicPartition, isOptional: boolean): Promise<boolean> {
    try {
      if (!this.#isReady) {
        await createMissingTable(this.#database, this.table, COLUMNS);
        await this.#database.query(`DELETE FROM ${this.table} WHERE id ${operator('<')} 0`);
      }
    } catch (error) {
      if (!isOptional || stateOf(error) !== '42501') throw error;
      this.#logger.warn(
        { table: this.table },
        'The sink may not create or write this table, so it cannot defer records',
      );
      return false;
    }
    this.#isReady = true;
    const backlog = this.#backlogOf(partition);
    if (backlog.count === 0)
      Object.assign(backlog, { count: 1, dueMs: nodeClock.monotonicMs() + PAUSE_MS_MIN });
    return true;
  }

  /** Retries the partition's records in order, if that is due. `write` returns how many of them it has tried. */
  async retry(
    partition: TopicPartition,
    write: (records: readonly DeferredRecord[]) => Promise<number>,
  ): Promise<void> {
    const backlog = this.#backlogOf(partition);
    const startMs = nodeClock.monotonicMs();
    backlog.isOwned = true;
    if (backlog.count === 0 || startMs < backlog.dueMs) return;
    do {
      const page = await this.#page(backlog);
      backlog.cursor = (page.length > 0 && page[(await write(page)) - 1]?.id) || '0';
    } while (backlog.cursor !== '0' && nodeClock.monotonicMs() < startMs + TURN_MS);
    const before = backlog.count;
    const reason = await this.#count(backlog);
    const { topic, count } = backlog;
    const nowMs = nodeClock.monotonicMs();
    backlog.dueMs = count < before ? 0 : nowMs + Math.max(PAUSE_MS_MIN, PAUSE_FACTOR * (nowMs - startMs));
    if (count === 0 || nowMs < backlog.reportMs) return;
    backlog.reportMs = nowMs + REPORT_MS;
    this.#logger.warn(
      { topic, partition: backlog.partition, records: count, reason, table: this.table },
      'Records are deferred until they fit their table',
    );
  }

  async #page({ topic, partition, cursor }: Backlog): Promise<DeferredRecord[]> {
    const rows = await this.#database.query<StoredRecord>(
      `SELECT id, record_offset, key, value, headers FROM (
        SELECT *, pg_catalog.sum(pg_catalog.length(value)) OVER (ORDER BY id ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS bytes
        ${this.#recordsOf({ topic, partition })} AND id ${operator('>')} ${cursor} ORDER BY id LIMIT ${PAGE_RECORDS}) page
      WHERE COALESCE(bytes, 0) ${operator('<')} ${PAGE_BYTES} ORDER BY id`,
    );
    return rows.map(({ id, record_offset, key, value, headers }) => ({
      id,
      source: {
        topic,
        partition,
        offset: Number(record_offset),
        timestamp: 0,
        leaderEpoch: -1,
        key,
        value,
        headers: headers.map(([key, base64]) => ({
          key,
          value: base64 === null ? null : Buffer.from(base64, 'base64'),
        })),
      },
    }));
  }

  /** Updates the count, and returns the reason of the newest record. */
  async #count(backlog: Backlog): Promise<string | undefined> {
    const [found] = await this.#database.query<{ readonly count: string; readonly reason: string }>(
      `SELECT count, reason FROM ${this.table}
        JOIN (SELECT pg_catalog.count(*), pg_catalog.max(id) AS newest ${this.#recordsOf(backlog)}) q ON id ${EQUALS} newest`,
    );
    backlog.count = Number(found?.count ?? 0);
    return found?.reason;
  }

  #recordsOf({ topic, partition }: TopicPartition): string {
    return `FROM ${this.table} WHERE (sink, topic, partition) ${EQUALS} (${stringOf(this.#sink)}, ${stringOf(topic)}, ${partition})`;
  }

  #backlogOf({ topic, partition }: TopicPartition): Backlog {
    const name = `${topic}/${partition}`;
    const fresh = { topic, partition, count: 0, cursor: '0', dueMs: 0, reportMs: 0, isOwned: false };
    const backlog = this.#backlogs.get(name) ?? fresh;
    this.#backlogs.set(name, backlog);
    return backlog;
  }
}
