/** Reads the server's settings, its types and the transactions that queries can see. */

import type { Settings } from '../settings.ts';
import type { Connection } from './connection.ts';
import type { Column } from './pgoutput.ts';
import type { DataType } from './values.ts';

/** The first version of PostgreSQL that replicates stored generated columns. */
export const GENERATED_COLUMNS_VERSION = 180_000;

export interface Server {
  readonly version: number;
  /** The role and the database, quoted for SQL. */
  readonly role: string;
  readonly database: string;
  readonly walLevel: string;
  readonly encoding: string;
  readonly isStandby: boolean;
  readonly canReplicate: boolean;
  readonly canCreate: boolean;
  /** The signature of `pg_logical_emit_message`, if the role may not call it. */
  readonly deniedFunction: string | null;
  readonly slotsMax: number;
  readonly otherSlots: number;
  readonly sendersMax: number;
  readonly walKeepSize: string;
  readonly synchronousStandbys: string;
  readonly isSuperuser: boolean;
  readonly hasGuard: boolean;
  /** Null on a standby. */
  readonly walEnd: string | null;
  /** The server's clock before it read `walEnd`. */
  readonly nowMicros: number;
  /** The text of `pg_current_snapshot()`. */
  readonly snapshot: string;
  readonly publication: {
    readonly oid: number;
    readonly isOwned: boolean;
    readonly hasOptions: boolean;
    readonly hasAllTables: boolean;
    /** The names are quoted for SQL. */
    readonly tables: readonly { readonly oid: number; readonly name: string }[];
  } | null;
}

export async function readServer(database: Connection, { slot }: Settings): Promise<Server> {
  const [server] = await database.objects<Server>(
    `SELECT current_setting('server_version_num')::int AS version, getdatabaseencoding() AS encoding,
      quote_ident(current_user) AS role, quote_ident(current_database()) AS database,
      current_setting('wal_level') AS "walLevel", pg_is_in_recovery() AS "isStandby",
      EXISTS (SELECT FROM pg_roles WHERE rolname = current_user AND (rolsuper OR rolreplication)
        OR rolname = 'rds_replication' AND pg_has_role(oid, 'member')) AS "canReplicate",
      has_database_privilege(current_database(), 'create') AS "canCreate",
      (SELECT min(oid::regprocedure::text) FROM pg_proc WHERE proname = 'pg_logical_emit_message'
        AND proargtypes[2] = 'text'::regtype AND NOT has_function_privilege(oid, 'execute')) AS "deniedFunction",
      current_setting('max_replication_slots')::int AS "slotsMax",
      (SELECT count(*) FROM pg_replication_slots WHERE slot_name <> $1) AS "otherSlots",
      current_setting('max_wal_senders')::int AS "sendersMax",
      current_setting('max_slot_wal_keep_size') AS "walKeepSize",
      current_setting('synchronous_standby_names') AS "synchronousStandbys",
      current_setting('is_superuser')::bool AS "isSuperuser", pg_current_snapshot()::text AS snapshot,
      EXISTS (SELECT FROM pg_event_trigger WHERE evtname = $1 AND evtenabled <> 'D') AS "hasGuard",
      CASE WHEN NOT pg_is_in_recovery() THEN pg_current_wal_lsn() END AS "walEnd",
      (extract(epoch FROM statement_timestamp()) * 1000000)::int8 AS "nowMicros",
      (SELECT json_build_object('oid', p.oid::int8, 'isOwned', pg_has_role(pubowner, 'usage'),
          'hasAllTables', puballtables,
          'hasOptions', pubinsert AND pubupdate AND pubdelete AND pubtruncate AND pubviaroot
            AND coalesce(to_json(p) ->> 'pubgencols', 's') = 's',
          'tables', ARRAY(SELECT json_build_object('oid', c.oid::int8,
              'name', format('%s.%I', relnamespace::regnamespace, relname))
            FROM pg_publication_rel JOIN pg_class c ON c.oid = prrelid WHERE prpubid = p.oid))
        FROM pg_publication p WHERE pubname = $1) AS publication`,
    [slot],
  );
  return server as Server;
}

/** Returns the types of the columns, and all types that those consist of. */
export async function readTypes(
  database: Connection,
  columns: readonly Column[],
): Promise<Map<number, DataType>> {
  const types = new Map<number, DataType>();
  for (let wanted = columns.map(({ type }) => type); wanted.length > 0;) {
    const found = await database.objects<DataType & { readonly oid: number }>(
      `SELECT oid::int8, CASE WHEN typnamespace = 'pg_catalog'::regnamespace THEN typname ELSE '' END AS name,
        typname = 'citext' AS "isCaseless", typbasetype::int8 AS base, typdelim AS delimiter,
        CASE WHEN oid = 'money'::regtype THEN scale(0::money::numeric) ELSE typtypmod END AS modifier,
        CASE WHEN typoutput = 'array_out'::regproc THEN typelem::int8 ELSE 0 END AS element,
        ARRAY(SELECT json_build_object('name', attname, 'type', atttypid::int8, 'modifier', atttypmod)
          FROM pg_attribute WHERE attrelid = typrelid AND attnum > 0 AND NOT attisdropped ORDER BY attnum) AS attributes
      FROM pg_type WHERE oid = ANY($1)`,
      [wanted],
    );
    for (const type of found) types.set(type.oid, type);
    wanted = found
      .flatMap(({ base, element, attributes }) => [base, element, ...attributes.map(({ type }) => type)])
      .filter((oid) => oid !== 0 && !types.has(oid));
  }
  return types;
}

/** The transactions that queries can see. A commit is streamed earlier, while it waits for a synchronous standby. */
export interface Visibility {
  /** All transactions before this one have ended. */
  readonly xmin: bigint;
  /** `xid` is a 32-bit id from the stream, which wraps around. */
  includes(xid: number): boolean;
}

export async function readVisibility(database: Connection): Promise<Visibility> {
  return visibilityOf(await database.text('SELECT pg_current_snapshot()'));
}

/**
 * Returns a digest that changes if one of the tables or their partitions is rewritten, attached, detached or dropped,
 * and the transactions that it reflects. It is cheap enough for each commit, and takes no lock on the tables.
 */
export async function readStorageDigest(
  database: Connection,
  oids: readonly number[],
): Promise<{ digest: string; visible: Visibility }> {
  const [[digest, snapshot] = []] = await database.rows(
    `WITH RECURSIVE tree(id) AS (SELECT unnest($1::oid[])
      UNION SELECT inhrelid FROM tree JOIN pg_inherits ON inhparent = id)
    SELECT sum(hashtextextended((SELECT concat_ws('.', oid, xmin) FROM pg_class WHERE oid = id), 0)),
      pg_current_snapshot() FROM tree`,
    [oids],
  );
  return { digest: digest ?? '', visible: visibilityOf(snapshot ?? '') };
}

export function visibilityOf(snapshot: string): Visibility {
  const [xmin = 0n, ...others] = snapshot.match(/\d+/g)?.map(BigInt) ?? [];
  const [xmax = 0, ...running] = others.map((xid) => Number(BigInt.asUintN(32, xid)));
  const open = new Set(running);
  return { xmin, includes: (xid) => ((xid - xmax) | 0) < 0 && !open.has(xid) };
}
