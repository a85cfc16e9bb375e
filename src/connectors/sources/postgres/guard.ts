/**
 * The event trigger that keeps the publication from failing the application's statements. PostgreSQL rejects writes
 * to a published table without a replica identity, and no identity survives every migration. The trigger moves such a
 * table to a second publication, which publishes nothing, and back once it is safe. It runs within the migration's
 * transaction, so it also protects that, and it works while the source is stopped.
 */

import { CATALOG_PATH } from '../../postgres/names.ts';
import type { Settings } from '../settings.ts';
import { unloggedBody, unpublishRequest } from './guard-unlogged.ts';
import { REJECTS_WRITES } from './tables.ts';

export const GUARD_SCHEMA = 'odradek_guards';

/** Names the second publication and trigger. It is as long as the slot's name, which may have the maximum length. */
export const secondName = (slot: string): string => slot.replace('_', '-');

/** Selects the table `root`, or those of its partitions, whose writes fail while it is published. */
const rejectingParts = (
  root: string,
): string => `WITH RECURSIVE tree(id) AS (SELECT ${root}::oid UNION SELECT inhrelid
    FROM tree JOIN pg_class ON oid = id AND relkind = 'p' JOIN pg_inherits ON inhparent = id)
  SELECT p.oid::regclass AS name, p.relreplident FROM tree JOIN pg_class p ON p.oid = id WHERE ${REJECTS_WRITES}`;

export const isHarmful = (root: string): string => `EXISTS (${rejectingParts(root)})`;

/** Only the owner of a table can run the statement that carries the request. */
const onRequest = (slot: string): string => `FOR t IN SELECT prrelid::regclass AS name, pubname
      FROM pg_publication_rel JOIN pg_publication b ON b.oid = prpubid WHERE pubname IN ('${slot}', '${secondName(slot)}')
        AND prrelid IN (SELECT objid FROM pg_event_trigger_ddl_commands() WHERE classid = 'pg_class'::regclass AND command_tag = 'ALTER TABLE')
    LOOP
      EXECUTE format('ALTER PUBLICATION %I DROP TABLE ONLY %s', t.pubname, t.name);
      RAISE NOTICE '${slot} does not capture % until it is logged and published again', t.name;
    END LOOP;`;

/** The tables that this transaction may have altered, and their partitioned ancestors. */
const ALTERED = `SELECT unnest(relation || ARRAY(SELECT relid::oid FROM pg_partition_ancestors(relation))) FROM pg_locks
        WHERE pid = pg_backend_pid() AND relation IS NOT NULL AND mode IN ('ShareUpdateExclusiveLock', 'AccessExclusiveLock')`;

/**
 * The cost must not grow with the number of published tables, because some applications run DDL all the time. Another
 * migration may hold the publication's lock until it commits, and this one must not wait for that.
 */
const afterStatement = (slot: string): string => `FOR t IN SELECT prrelid::regclass AS name, pubname,
        CASE pubname WHEN '${slot}' THEN '${secondName(slot)}' ELSE '${slot}' END AS other
      FROM (SELECT prrelid, pubname FROM pg_publication_rel JOIN pg_publication b ON b.oid = prpubid
        WHERE pubname = '${secondName(slot)}'
          OR pubname = '${slot}' AND tg_tag <> 'DROP TABLE' AND prrelid IN (${ALTERED}) OFFSET 0) r
      WHERE (pubname = '${slot}') = ${isHarmful('r.prrelid')}
    LOOP BEGIN
      EXECUTE format('ALTER PUBLICATION %I DROP TABLE ONLY %s', t.pubname, t.name);
      IF EXISTS (SELECT FROM pg_publication b WHERE pubname = t.other
          AND NOT EXISTS (SELECT FROM pg_publication_rel WHERE prpubid = b.oid AND prrelid = t.name)) THEN
        EXECUTE format('ALTER PUBLICATION %I ADD TABLE ONLY %s', t.other, t.name);
      END IF;
      IF t.pubname = '${slot}' THEN
        RAISE NOTICE '${slot} does not capture % until it has a usable replica identity', t.name;
      END IF;
    EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
      CONTINUE WHEN t.pubname <> '${slot}';
      FOR part IN ${rejectingParts('t.name')} LOOP
        EXECUTE format('ALTER TABLE %s REPLICA IDENTITY %s', part.name, CASE part.relreplident WHEN 'f' THEN 'DEFAULT' ELSE 'FULL' END);
        RAISE WARNING '${slot} changed the replica identity of %, because its publication is locked', part.name;
      END LOOP;
    END; END LOOP;`;

const privilegedBody = (slot: string): string => `DECLARE stack text; t record; part record;
BEGIN
  GET DIAGNOSTICS stack = PG_CONTEXT;
  IF tg_tag = 'ALTER TABLE' AND strpos(stack, '${unpublishRequest(slot)}') > 0 THEN
    ${onRequest(slot)}
  ELSIF tg_tag LIKE '% PUBLICATION' OR stack LIKE '%${GUARD_SCHEMA}.%${GUARD_SCHEMA}.%' THEN RETURN;
  ELSIF tg_tag LIKE 'DROP %' OR EXISTS (SELECT FROM pg_event_trigger_ddl_commands() WHERE schema_name <> 'pg_temp') THEN
    ${afterStatement(slot)}
  END IF;
EXCEPTION WHEN OTHERS THEN
  RAISE WARNING '${slot} could not update its publication: %', SQLERRM;
END`;

/** An event trigger, and its function of the same name. */
interface Trigger {
  readonly name: string;
  readonly event: 'ddl_command_start' | 'ddl_command_end';
  readonly isDefiner: boolean;
  readonly body: string;
}

export const triggersOf = (slot: string): Trigger[] => [
  { name: slot, event: 'ddl_command_end', isDefiner: true, body: privilegedBody(slot) },
  {
    name: secondName(slot),
    event: 'ddl_command_start',
    isDefiner: false,
    body: unloggedBody(slot, [slot, secondName(slot)]),
  },
];

/** The statements that create or replace the guard. They require a superuser, or a provider's administrator role. */
export function guardStatements({ slot }: Settings): string[] {
  const definer = `SECURITY DEFINER SET search_path = ${CATALOG_PATH} SET lock_timeout = '200ms' `;
  return [
    `CREATE SCHEMA IF NOT EXISTS ${GUARD_SCHEMA}`,
    dropFunctions(slot),
    // A new guard must still put back the tables that its predecessor has moved there.
    `DO $$ BEGIN CREATE PUBLICATION "${secondName(slot)}" WITH (publish = ''); EXCEPTION WHEN duplicate_object THEN END $$`,
    ...triggersOf(slot).flatMap(({ name, event, isDefiner, body }) => {
      const signature = `${GUARD_SCHEMA}."${name}"()`;
      const filter = event === 'ddl_command_start' ? " WHEN TAG IN ('ALTER TABLE')" : '';
      return [
        `CREATE FUNCTION ${signature} RETURNS pg_catalog.event_trigger LANGUAGE plpgsql
${isDefiner ? definer : ''}SET jit = off AS $guard$\n${body}\n$guard$`,
        `CREATE EVENT TRIGGER "${name}" ON ${event}${filter} EXECUTE FUNCTION ${signature}`,
        // Migration tools set session_replication_role, which disables ordinary triggers.
        `ALTER EVENT TRIGGER "${name}" ENABLE ALWAYS`,
      ];
    }),
  ];
}

const dropFunctions = (slot: string): string =>
  `DROP FUNCTION IF EXISTS ${GUARD_SCHEMA}.${slot}(), ${GUARD_SCHEMA}."${secondName(slot)}"() CASCADE`;

/** The schema remains while another source has a guard in it. */
export const guardRemoval = ({ slot }: Settings): string[] => [
  dropFunctions(slot),
  `DROP PUBLICATION IF EXISTS "${secondName(slot)}"`,
  `DO $$ BEGIN DROP SCHEMA IF EXISTS ${GUARD_SCHEMA}; EXCEPTION WHEN dependent_objects_still_exist THEN END $$`,
];
