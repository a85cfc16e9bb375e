/** The queries of the outbox table. Each is one short transaction, so that no migration waits for long. */

import { MESSAGE_BYTES_MAX, qualifiedName } from '../../outbox/message.ts';
import { EQUALS, operator } from '../../postgres/names.ts';
import { SourceError } from '../errors.ts';
import type { Connection } from '../postgres/connection.ts';
import type { Tuple } from '../postgres/pgoutput.ts';
import { IS_NEW } from './schema.ts';
import type { RowIdentity, View } from './state.ts';

export const BATCH_ROWS_MAX = 1_000;
/** A batch ends with the row that exceeds this size. */
const BATCH_BYTES_MAX = 4 * 2 ** 20;
const BACKLOG_ROWS_MAX = 1_000_000;
const ID_MAX = 2n ** 63n - 1n;

/** After a batch, `view` has no undelivered row with an id up to `upTo`. */
export interface Cursor {
  readonly view: View;
  readonly upTo: bigint;
}

export interface Batch extends Cursor {
  readonly rows: readonly (RowIdentity & { readonly content: Uint8Array })[];
}

interface MarkedRow extends RowIdentity {
  readonly markedMicros: number;
}

const microsOf = (time: string): string => `(extract(epoch FROM ${time}) * 1000000)::bigint`;
const timeOf = (micros: string): string =>
  `(pg_catalog.to_timestamp(0) ${operator('+')} (${micros}::bigint ${operator('*')} interval '1 microsecond'))`;
/**
 * Precedes a write in the same message, because the user's triggers on the table may rely on the role's own search
 * path. The write must therefore qualify all names.
 */
const WITH_OWN_PATH = 'SET LOCAL search_path TO DEFAULT;';
const IDENTITY = `id, ${microsOf('server_start')}, xid`;

const identityOf = ([id, server, xid]: Tuple): RowIdentity => ({
  id: BigInt(id ?? 0),
  server: Number(server),
  xid: Number(xid),
});

const isOneOf = (rows: readonly RowIdentity[]): string =>
  `id ${EQUALS} ANY ('{${rows.map(({ id }) => id)}}')`;

export class OutboxRows {
  readonly #database: Connection;
  readonly #name: string;
  /** The low 32 bits of the ids of the transactions that were prepared when this session began. */
  #prepared: readonly number[] = [];

  constructor(database: Connection, table: string) {
    this.#database = database;
    this.#name = qualifiedName(table);
  }

  /**
   * Announces the name of this source for as long as the connection lasts. Each name has a state of its own, so two
   * sources that take turns would repeat each other's rows.
   * @throws SourceError `INVALID_CONFIG` if a source with another name has announced itself
   */
  async claim(source: string): Promise<void> {
    const claimed = await this.#database.rows(
      `SELECT pg_advisory_lock_shared(hashtext($1), hashtext($2)) WHERE NOT EXISTS (
        SELECT FROM pg_locks l JOIN pg_database d ON d.oid = l.database AND datname = current_database()
        WHERE locktype = 'advisory' AND objsubid = 2 AND classid = hashtext($1)::oid AND objid <> hashtext($2)::oid)`,
      [`odradek outbox ${this.#name}`, source],
    );
    if (claimed.length === 0)
      throw new SourceError(
        'INVALID_CONFIG',
        `outbox.table: a source with another name already delivers ${this.#name}`,
        {
          advice:
            'Give a standby the same name as the active instance, and give another source its own table.',
        },
      );
  }

  /** Elects the active instance. The lock only avoids contention: the producer epoch is what fences a zombie. */
  async tryLock(): Promise<boolean> {
    const lock = 'SELECT pg_try_advisory_lock(hashtextextended($1, 0))';
    if ((await this.#database.text(lock, [`odradek outbox ${this.#name}`])) !== 't') return false;
    const prepared = await this.#database.rows('SELECT transaction FROM pg_prepared_xacts');
    this.#prepared = prepared.map(([xid]) => Number(xid));
    return true;
  }

  /**
   * Returns the undelivered rows with the lowest ids. With `since`, it skips the index entries of earlier batches,
   * which pile up while a long transaction blocks vacuum.
   */
  async read(limit: number, since?: Cursor): Promise<Batch> {
    const where = `SELECT id, server_start, xid, message FROM ${this.#name} WHERE`;
    const inOrder = 'ORDER BY delivered_at, id LIMIT $1';
    // OFFSET keeps the planner from scanning the primary key for its order.
    const candidates = since
      ? `SELECT * FROM (
          SELECT * FROM (${where} ${IS_NEW} AND xid >= $2 UNION ALL ${where} ${IS_NEW} AND xid = ANY ($3) OFFSET 0) later WHERE id <= $4
          UNION ALL (${where} delivered_at IS NULL AND id > $4 ${inOrder}) OFFSET 0) rest ORDER BY id LIMIT $1`
      : `${where} delivered_at IS NULL ${inOrder}`;
    // SQL_ASCII accepts invalid UTF-8, which must become a dead letter instead of failing this query.
    const encoding = "CASE getdatabaseencoding() WHEN 'SQL_ASCII' THEN 'SQL_ASCII' ELSE 'UTF8' END";
    const [[, , , header, snapshot] = [], ...tuples] = await this.#database.rows(
      `SELECT NULL::bigint AS id, NULL::bigint, NULL::bigint,
        ${microsOf('pg_postmaster_start_time()')} || ' ' || ${microsOf('clock_timestamp()')}, pg_current_snapshot()::text
      UNION ALL
      SELECT ${IDENTITY}, encode(substring(convert_to(message, ${encoding}) FOR ${MESSAGE_BYTES_MAX + 1}), 'base64'), bytes::text
      FROM (SELECT *, sum(octet_length(message)) OVER (ORDER BY id) AS bytes FROM (${candidates}) c) sized
      WHERE bytes - octet_length(message) < ${BATCH_BYTES_MAX}
      ORDER BY id NULLS FIRST`,
      since ? [limit, since.view.xmax, `{${since.view.running}}`, `${since.upTo}`] : [limit],
    );
    const [server = 0, micros = 0] = String(header).split(' ').map(Number);
    const [, xmax = 0, ...running] = snapshot?.match(/\d+/g)?.map(Number) ?? [];
    const prepared = running.filter((xid) => this.#prepared.includes(xid % 2 ** 32));
    const rows = tuples.map((tuple) => ({
      ...identityOf(tuple),
      content: Buffer.from(tuple[3] ?? '', 'base64'),
    }));
    const isFull = rows.length === limit || Number(tuples.at(-1)?.[4] ?? 0) >= BATCH_BYTES_MAX;
    const view = { server, micros, xmax, running, prepared };
    return { rows, view, upTo: (isFull ? rows.at(-1)?.id : undefined) ?? ID_MAX };
  }

  /**
   * Waits until the commits so far are on disk and on the synchronous standbys. A row is visible earlier if its
   * transaction has `synchronous_commit` off. Locking a row is the smallest write whose commit waits.
   */
  async flush({ id }: RowIdentity): Promise<void> {
    await this.#database.rows(`SELECT FROM ${this.#name} WHERE id = $1 FOR KEY SHARE`, [`${id}`]);
  }

  /** Marks rows as delivered, with a time after `micros` even if the clock has gone back. */
  async mark(rows: readonly RowIdentity[], micros: number): Promise<void> {
    await this.#database.rows(
      `${WITH_OWN_PATH} UPDATE ${this.#name} SET delivered_at = greatest(pg_catalog.now(), ${timeOf(`${micros + 1}`)})
      WHERE ${isOneOf(rows)}`,
    );
  }

  async unmark(rows: readonly RowIdentity[]): Promise<void> {
    await this.#database.rows(
      `${WITH_OWN_PATH} UPDATE ${this.#name} SET delivered_at = NULL WHERE ${isOneOf(rows)}`,
    );
  }

  /** Yields the rows that were marked after a time, in batches. */
  async *markedAfter(micros: number): AsyncGenerator<MarkedRow[]> {
    for (let after = [`${micros}`, `${ID_MAX}`]; ;) {
      const tuples = await this.#database.rows(
        `SELECT ${IDENTITY}, ${microsOf('delivered_at')} FROM ${this.#name}
        WHERE (delivered_at, id) > (${timeOf('$1')}, $2) ORDER BY delivered_at, id LIMIT ${BATCH_ROWS_MAX}`,
        after,
      );
      const rows = tuples.map((tuple) => ({ ...identityOf(tuple), markedMicros: Number(tuple[3]) }));
      const last = rows.at(-1);
      if (!last) return;
      yield rows;
      after = [`${last.markedMicros}`, `${last.id}`];
    }
  }

  /** Returns the time of the newest mark. */
  async lastMarkMicros(): Promise<number | undefined> {
    const micros = await this.#database.text(`SELECT ${microsOf('max(delivered_at)')} FROM ${this.#name}`);
    return micros ? Number(micros) : undefined;
  }

  /** Returns the lowest id that was not marked by `micros`, and the oldest mark from that id on. */
  async firstAfter(micros: number): Promise<{ id: bigint; markedMicros: number } | undefined> {
    const [[id, marked] = []] = await this.#database.rows(
      `SELECT first, (SELECT ${microsOf('min(delivered_at)')} FROM (SELECT delivered_at FROM ${this.#name} WHERE id >= first OFFSET 0) later)
      FROM (SELECT min(id) AS first FROM (
        SELECT id FROM ${this.#name} WHERE delivered_at IS NULL OR delivered_at > ${timeOf('$1')} OFFSET 0) ids) f`,
      [micros],
    );
    return id ? { id: BigInt(id), markedMicros: Number(marked ?? Number.POSITIVE_INFINITY) } : undefined;
  }

  /** Deletes one batch of delivered rows. Returns true if there may be more. */
  async deleteExpired(retentionMs: number): Promise<boolean> {
    const now = `pg_catalog.date_part('epoch', pg_catalog.now()) ${operator('*')} 1000000`;
    const expiry = timeOf(`greatest(0, (${now}) ${operator('-')} ${1000 * retentionMs})`);
    const deleted = await this.#database.rows(
      `${WITH_OWN_PATH} DELETE FROM ${this.#name} WHERE id ${EQUALS} ANY (ARRAY(
        SELECT id FROM ${this.#name} WHERE delivered_at ${operator('<')} ${expiry}
        ORDER BY delivered_at, id LIMIT ${BATCH_ROWS_MAX} FOR UPDATE SKIP LOCKED)) RETURNING 1`,
    );
    return deleted.length === BATCH_ROWS_MAX;
  }

  async backlog(): Promise<{ rows: number; ageSeconds: number }> {
    const undelivered = `FROM ${this.#name} WHERE delivered_at IS NULL ORDER BY delivered_at, id`;
    const [[rows, age] = []] = await this.#database.rows(
      `SELECT (SELECT count(*) FROM (SELECT ${undelivered} LIMIT ${BACKLOG_ROWS_MAX}) counted),
        (SELECT extract(epoch FROM clock_timestamp() - created_at) ${undelivered} LIMIT 1)`,
    );
    return { rows: Number(rows), ageSeconds: Math.max(0, Number(age ?? 0)) };
  }
}
