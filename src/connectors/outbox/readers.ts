/**
 * SQL expressions that show whether a source will read a message. They read only catalogs that every role can read.
 * They contain no `$` and no `?`, which some drivers would take for placeholders.
 */

import { qualifiedName } from './message.ts';

/** The outlook for a message in the WAL, from best to worst. */
export const WAL_STATES = ['read', 'creating', 'lost', 'skipped', 'noSlot', 'walLevel'] as const;
export type WalState = (typeof WAL_STATES)[number];

export const rankOf = (state: WalState): number => WAL_STATES.indexOf(state);

export const DECLARATION_START = 'Odradek source; ';

/** The comment that a source puts on its publication, because a slot does not show which messages its reader uses. */
export const declarationOf = (prefix: string | undefined): string =>
  DECLARATION_START + (prefix === undefined ? 'no outbox' : `outbox prefix: ${prefix}`);

/** Shared servers often hide `pg_database`, so this takes the directory of a catalog's file, which is named by that id. */
const DATABASE_ID = `(SELECT pg_catalog.reverse(pg_catalog.split_part(
  pg_catalog.reverse(pg_catalog.pg_relation_filepath('pg_catalog.pg_class')), '/', 2))::pg_catalog.oid)`;

/**
 * Evaluates to the rank of the best slot's state. A slot without a declaration, such as Debezium's, may read any
 * prefix. `prefix` must match `PREFIX_PATTERN`, and `condition` can narrow the slots `s`.
 *
 * Every message pays for planning this, so it avoids joins: the view `pg_replication_slots` alone would double the cost.
 */
export const walRankOf = (prefix: string, condition = 'true'): string => `(SELECT coalesce(
    pg_catalog.min(CASE
      WHEN (SELECT pg_catalog.starts_with(description, '${DECLARATION_START}') AND description <> '${declarationOf(prefix)}'
        FROM pg_catalog.pg_description WHERE classoid = 'pg_catalog.pg_publication'::pg_catalog.regclass::pg_catalog.oid
          AND objoid = (SELECT oid FROM pg_catalog.pg_publication WHERE pubname = s.slot_name))
        THEN ${rankOf('skipped')}
      WHEN s.wal_status = 'lost' THEN ${rankOf('lost')}
      WHEN s.confirmed_flush_lsn IS NULL THEN ${rankOf('creating')} ELSE ${rankOf('read')} END),
    CASE pg_catalog.current_setting('wal_level') WHEN 'logical' THEN ${rankOf('noSlot')} ELSE ${rankOf('walLevel')} END)
  FROM pg_catalog.pg_get_replication_slots() s WHERE s.datoid = ${DATABASE_ID} AND ${condition})`;

/**
 * Any role can create a table that looks like an outbox, with a trigger that would run as the caller. The owner must
 * therefore be able to act as the caller already, as a superuser can, or own the database.
 */
const TABLE_SEARCH = `SELECT pg_catalog.array_to_tsvector(ARRAY(
  SELECT pg_catalog.concat(n.nspname, '.', c.relname)
  FROM pg_catalog.pg_class c, LATERAL (SELECT nspname FROM pg_catalog.pg_namespace WHERE oid = c.relnamespace OFFSET 0) n
  WHERE c.oid = ANY (ARRAY(SELECT tgrelid FROM pg_catalog.pg_trigger WHERE tgname = 'commit_order'))
    AND CASE WHEN c.relpersistence = 'p' AND NOT c.relispartition
      AND (SELECT pg_catalog.count(*) = 4 FROM pg_catalog.pg_attribute
        WHERE attrelid = c.oid AND attname = ANY ('{message,delivered_at,server_start,xid}'))
    THEN pg_catalog.has_column_privilege(c.oid, 'message', 'INSERT')
      AND pg_catalog.has_schema_privilege(c.relnamespace, 'USAGE') AND NOT pg_catalog.row_security_active(c.oid)
      AND (pg_catalog.pg_has_role(c.relowner, current_user, 'MEMBER')
        OR pg_catalog.pg_has_role(c.relowner, pg_catalog.to_regrole('pg_database_owner')::pg_catalog.oid, 'MEMBER'))
    END AND pg_catalog.current_setting('transaction_read_only') = 'off'
    AND pg_catalog.length(c.relname::text) <= 50 AND pg_catalog.concat(n.nspname, c.relname) !~ '[^A-Za-z0-9_]'))`;

/**
 * Evaluates to the names of the outbox tables into which this transaction can insert. `ts_stat` plans its query only
 * when it is called, which saves a message that stays in the WAL about 40% of the server's time.
 */
export const WRITABLE_TABLES = `ARRAY(SELECT word FROM pg_catalog.ts_stat('${TABLE_SEARCH.replaceAll("'", "''")}'))`;

/** True while a source is connected to the table, which it shows with the advisory lock of `OutboxRows.claim`. */
export const isClaimed = (table: string): string => `EXISTS (
  SELECT FROM pg_catalog.pg_locks WHERE database = ${DATABASE_ID} AND locktype = 'advisory' AND objsubid = 2
    AND classid = pg_catalog.hashtext('odradek outbox ${qualifiedName(table)}')::pg_catalog.oid)`;
