/** Finds out whether an installed guard is the one of this release, and whether it can act. */

import type { Settings } from '../settings.ts';
import type { Connection } from './connection.ts';
import { GUARD_SCHEMA, guardStatements, secondName, triggersOf } from './guard.ts';
import { withSql } from './table-problems.ts';

export interface Guard {
  /** True if any part exists, even a disabled one. */
  readonly exists: boolean;
  /** True if a part is missing, or differs from what this release creates. */
  readonly isOutdated: boolean;
  /** Why the guard cannot act, each with the SQL that fixes it. */
  readonly faults: readonly string[];
}

interface Installed {
  readonly triggers: readonly {
    readonly name: string;
    readonly event: string;
    readonly isEnabled: boolean;
    readonly isDefiner: boolean;
    readonly body: string;
  }[];
  readonly hasFunction: boolean;
  readonly hasHeld: boolean;
  readonly hasAllTables: boolean;
  readonly areTriggersOff: boolean;
  /** The names are quoted for SQL. */
  readonly database: string;
  readonly owner: string | null;
  /** The owners of publications and tables whose privileges the guard's owner lacks. */
  readonly deniedRoles: readonly string[];
  readonly deniedSchemas: readonly string[];
}

/** A publication that does not exist yet will belong to the source's role, if that may create it. */
const INSTALLED = `WITH publications AS (SELECT * FROM pg_publication WHERE pubname IN ($1, $2)),
    tables AS (SELECT relowner, relnamespace FROM pg_class WHERE oid = ANY($3::oid[]
      || ARRAY(SELECT prrelid FROM pg_publication_rel JOIN publications b ON b.oid = prpubid))),
    owners(id) AS (SELECT pubowner FROM publications UNION SELECT relowner FROM tables
      UNION SELECT oid FROM pg_roles WHERE rolname = current_user AND has_database_privilege(current_database(), 'create')
        AND NOT EXISTS (SELECT FROM publications WHERE pubname = $1))
  SELECT ARRAY(SELECT json_build_object('name', evtname, 'event', evtevent, 'isEnabled', evtenabled = 'A',
        'isDefiner', f.prosecdef, 'body', f.prosrc)
      FROM pg_event_trigger JOIN pg_proc f ON f.oid = evtfoid WHERE evtname IN ($1, $2)) AS triggers,
    guard.oid IS NOT NULL AS "hasFunction", EXISTS (SELECT FROM publications WHERE pubname = $2) AS "hasHeld",
    EXISTS (SELECT FROM publications WHERE puballtables) AS "hasAllTables",
    current_setting('event_triggers', true) = 'off' AS "areTriggersOff",
    quote_ident(current_database()) AS database, guard.proowner::regrole AS owner,
    ARRAY(SELECT id::regrole FROM owners WHERE NOT pg_has_role(guard.proowner, id, 'usage') ORDER BY id) AS "deniedRoles",
    ARRAY(SELECT DISTINCT relnamespace::regnamespace FROM tables
      WHERE NOT has_schema_privilege(guard.proowner, relnamespace, 'usage')) AS "deniedSchemas"
  FROM (SELECT) one LEFT JOIN pg_proc guard ON proname = $1 AND pronargs = 0
    AND pronamespace = (SELECT oid FROM pg_namespace WHERE nspname = '${GUARD_SCHEMA}')`;

/** The SQL that an administrator has pasted is indented. */
const compact = (body: string): string => body.replace(/\s+/g, ' ').trim();

/** `oids` has the tables and partitions that the config selects, which may not be published yet. */
export async function readGuard(
  database: Connection,
  settings: Settings,
  oids: readonly number[] = [],
): Promise<Guard> {
  const { slot } = settings;
  const [found] = await database.objects<Installed>(INSTALLED, [slot, secondName(slot), oids]);
  if (!found || (!found.hasFunction && found.triggers.length === 0))
    return { exists: false, isOutdated: false, faults: [] };
  const isCurrent = triggersOf(slot).every(({ name, event, isDefiner, body }) =>
    found.triggers.some(
      (each) =>
        each.name === name &&
        each.event === event &&
        each.isDefiner === isDefiner &&
        compact(each.body) === compact(body),
    ),
  );
  return { exists: true, isOutdated: !isCurrent || !found.hasHeld, faults: [...faultsOf(found, settings)] };
}

function* faultsOf(found: Installed, settings: Settings): Generator<string> {
  const { triggers, owner, deniedRoles, deniedSchemas } = found;
  const { slot } = settings;
  if (triggers.length < triggersOf(slot).length || !found.hasHeld)
    yield withSql(
      'The guard cannot act, because a part of it was dropped. Run this as an administrator',
      ...guardStatements(settings),
    );
  else if (triggers.some(({ name, isDefiner }) => name === slot && !isDefiner))
    yield withSql(
      "The guard cannot act, because its function no longer runs with its owner's privileges. Run this as an administrator",
      ...guardStatements(settings),
    );
  const disabled = triggers.filter(({ isEnabled }) => !isEnabled);
  if (disabled.length > 0)
    yield withSql(
      'The guard cannot act in every session, because an event trigger is not always enabled. Run this as its owner',
      ...disabled.map(({ name }) => `ALTER EVENT TRIGGER "${name}" ENABLE ALWAYS`),
    );
  if (found.areTriggersOff)
    yield withSql(
      'The guard cannot act, because event_triggers is off. Run this as a superuser',
      `ALTER DATABASE ${found.database} SET event_triggers = on`,
    );
  if (found.hasAllTables)
    yield `The guard cannot act, because no table can leave the publication ${slot}, which is FOR ALL TABLES. Use one that lists its tables, or set guard: false.`;
  if (deniedRoles.length + deniedSchemas.length > 0)
    yield withSql(
      `The guard cannot act, because its owner ${owner} must inherit the privileges of the owners of the publications and the tables, and use their schemas. Run this as an administrator`,
      ...deniedRoles.map((role) => `GRANT ${role} TO ${owner}`),
      ...deniedSchemas.map((schema) => `GRANT USAGE ON SCHEMA ${schema} TO ${owner}`),
    );
}
