/** Reads what the source needs to know from PostgreSQL's system catalogs. */

import type { Settings, TableSettings } from '../settings.ts';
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
  readonly publication: {
    readonly isOwned: boolean;
    readonly hasOptions: boolean;
    readonly tables: readonly string[];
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
      (SELECT json_build_object('isOwned', pg_has_role(pubowner, 'usage'),
          'hasOptions', pubinsert AND pubupdate AND pubdelete AND pubtruncate AND pubviaroot
            AND coalesce(to_json(p) ->> 'pubgencols', 's') = 's',
          'tables', ARRAY(SELECT format('%s.%I', relnamespace::regnamespace, relname)
            FROM pg_publication_rel JOIN pg_class c ON c.oid = prrelid WHERE prpubid = p.oid))
        FROM pg_publication p WHERE pubname = $1) AS publication`,
    [slot],
  );
  return server as Server;
}

interface CatalogColumn extends Column {
  /** True for a generated column that this server does not replicate. */
  readonly isGenerated: boolean;
  /** Identifies the column through renames. */
  readonly id: string;
  readonly isVirtual: boolean;
  readonly isNullable: boolean;
  readonly isToastable: boolean;
  readonly canSelect: boolean;
}

export interface Table {
  readonly settings: TableSettings;
  readonly oid: number;
  /** The qualified name, quoted for SQL. */
  readonly name: string;
  readonly isPartitioned: boolean;
  readonly ancestors: readonly number[];
  readonly columns: readonly CatalogColumn[];
  /** The columns of the replica identity index, or else of the primary key. A Relation message may flag all. */
  readonly primaryKey: readonly string[];
  /** Changes if a column of the primary key is retyped, even to its own type, but not in a REINDEX or VACUUM FULL. */
  readonly keyConstraint: string | null;
  /** An index that could serve as the replica identity. Its name is quoted for SQL. */
  readonly uniqueIndex: { readonly name: string; readonly columns: readonly string[] } | null;
  /** The table and its leaf partitions, which do not inherit its replica identity. */
  readonly parts: readonly {
    readonly name: string;
    readonly identity: 'full' | 'key' | 'none';
    readonly hasToast: boolean;
    readonly isLogged: boolean;
    readonly rows: number;
  }[];
  readonly isOwned: boolean;
  /** The schemas of the operators that compare the primary key, quoted for SQL. */
  readonly operatorSchemas: readonly string[];
  readonly deniedSchemas: readonly string[];
  readonly hasRowSecurity: boolean;
  /** Changes if the table leaves the publication and joins it again. Null if it is not published. */
  readonly membership: string | null;
  readonly isFiltered: boolean;
}

export async function readTable(
  database: Connection,
  publication: string,
  settings: TableSettings,
): Promise<Table | undefined> {
  const [table] = await database.objects<Omit<Table, 'settings'>>(
    `SELECT c.oid::int8, format('%I.%I', nspname, relname) AS name, relkind = 'p' AS "isPartitioned",
      ARRAY(SELECT relid::int8 FROM pg_partition_ancestors(c.oid) WHERE relid <> c.oid) AS ancestors,
      ARRAY(SELECT json_build_object('name', attname, 'type', atttypid::int8, 'modifier', atttypmod,
          'isGenerated', attgenerated = 'v'
            OR attgenerated = 's' AND current_setting('server_version_num')::int < ${GENERATED_COLUMNS_VERSION},
          'id', format('%s.%s', attrelid, attnum), 'isVirtual', attgenerated = 'v', 'isNullable', NOT attnotnull, 'isToastable', attlen = -1,
          'canSelect', has_column_privilege(attrelid, attnum, 'select'))
        FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped ORDER BY attnum) AS columns,
      ARRAY(SELECT attname FROM pg_index, unnest(indkey) WITH ORDINALITY k(number, place), pg_attribute
        WHERE indrelid = c.oid AND indimmediate AND place <= indnkeyatts AND attrelid = c.oid AND attnum = number
          AND CASE relreplident WHEN 'i' THEN indisreplident ELSE indisprimary END ORDER BY place) AS "primaryKey",
      (SELECT min(k.oid::text) FROM pg_constraint k JOIN pg_index ON indexrelid = conindid
        WHERE conrelid = c.oid AND contype IN ('p', 'u')
          AND CASE relreplident WHEN 'i' THEN indisreplident ELSE indisprimary END) AS "keyConstraint",
      (SELECT json_build_object('name', quote_ident(i.relname), 'columns', array_agg(attname))
        FROM pg_index JOIN pg_class i ON i.oid = indexrelid JOIN pg_attribute ON attrelid = c.oid AND attnum = ANY(indkey)
        WHERE indrelid = c.oid AND indisunique AND indimmediate AND indisvalid AND indpred IS NULL AND indexprs IS NULL
        GROUP BY i.relname HAVING bool_and(attnotnull) ORDER BY i.relname LIMIT 1) AS "uniqueIndex",
      ARRAY(WITH RECURSIVE tree(id) AS (SELECT c.oid
          UNION SELECT inhrelid FROM pg_inherits JOIN tree ON inhparent = id WHERE c.relkind = 'p')
        SELECT json_build_object('name', format('%s.%I', p.relnamespace::regnamespace, p.relname),
          'identity', CASE WHEN p.relreplident = 'f' THEN 'full' WHEN p.relreplident = c.relreplident AND EXISTS (
            SELECT FROM pg_index WHERE indrelid = p.oid
              AND CASE p.relreplident WHEN 'i' THEN indisreplident WHEN 'd' THEN indisprimary END)
            THEN 'key' ELSE 'none' END,
          'hasToast', p.reltoastrelid <> 0, 'isLogged', p.relpersistence = 'p',
          'rows', CASE p.relkind WHEN 'r' THEN greatest(p.reltuples, 0) ELSE 0 END)
        FROM tree JOIN pg_class p ON p.oid = id WHERE p.oid = c.oid OR p.relkind <> 'p' ORDER BY p.oid) AS parts,
      pg_has_role(relowner, 'usage') AS "isOwned", operators::regnamespace[] AS "operatorSchemas",
      ARRAY(SELECT s::regnamespace FROM unnest(operators || n.oid) s
        WHERE NOT has_schema_privilege(s, 'usage')) AS "deniedSchemas",
      row_security_active(c.oid) AS "hasRowSecurity",
      coalesce(r.oid, CASE WHEN puballtables THEN pub.oid END) AS membership,
      coalesce(to_json(r) ->> 'prqual', to_json(r) ->> 'prattrs') IS NOT NULL AS "isFiltered"
    FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
      LEFT JOIN pg_publication pub ON pubname = $3
      LEFT JOIN pg_publication_rel r ON prrelid = c.oid AND prpubid = pub.oid,
      LATERAL (SELECT ARRAY(SELECT DISTINCT opcnamespace FROM pg_index JOIN pg_opclass o ON o.oid = ANY(indclass)
        WHERE indrelid = c.oid AND (indisprimary OR indisreplident)
          AND opcnamespace <> 'pg_catalog'::regnamespace) AS operators) o
    WHERE nspname = $1 AND relname = $2 AND relkind IN ('r', 'p')`,
    [settings.schema, settings.table, publication],
  );
  return table && { ...table, settings };
}

/** Returns the types of the columns, and all types that those consist of. */
export async function readTypes(
  database: Connection,
  columns: readonly Column[],
): Promise<Map<number, DataType>> {
  const types = new Map<number, DataType>();
  for (let wanted = columns.map(({ type }) => type); wanted.length > 0; ) {
    const found = await database.objects<DataType & { readonly oid: number }>(
      `SELECT oid::int8, CASE WHEN typnamespace = 'pg_catalog'::regnamespace THEN typname ELSE '' END AS name,
        typbasetype::int8 AS base, typdelim AS delimiter,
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
  const [xmin = 0n, ...others] =
    (await database.text('SELECT pg_current_snapshot()')).match(/\d+/g)?.map(BigInt) ?? [];
  const [xmax = 0, ...running] = others.map((xid) => Number(BigInt.asUintN(32, xid)));
  return { xmin, includes: (xid) => ((xid - xmax) | 0) < 0 && !running.includes(xid) };
}
