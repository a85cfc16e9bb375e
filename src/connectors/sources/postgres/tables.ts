/** Reads the definitions of the tables that a config selects. It takes no lock on them. */

import { COPY_COMMENT, SINK_TABLE_COMMENT } from '../../postgres/database.ts';
import { type TypeOperators, typeOperatorsOf } from '../../postgres/names.ts';
import type { Settings, TableName, TableSettings } from '../settings.ts';
import { matchedSettings, skippedTables } from '../table-names.ts';
import { GENERATED_COLUMNS_VERSION } from './catalog.ts';
import type { Connection } from './connection.ts';
import type { Column } from './pgoutput.ts';

/** Lower oids belong to built-in objects. */
const FIRST_USER_OID = 16_384;
const VERSION = "current_setting('server_version_num')::int";

export interface CatalogColumn extends Column {
  readonly number: number;
  /** Identifies the column through renames. */
  readonly id: string;
  /** Changes with any change of the column's definition. */
  readonly version: string;
  /** True for a generated column that this server does not replicate. */
  readonly isGenerated: boolean;
  readonly isStored: boolean;
  readonly isVirtual: boolean;
  readonly isNullable: boolean;
  readonly isToastable: boolean;
  readonly canSelect: boolean;
  /** Null if the built-in operators compare its values. */
  readonly operators: TypeOperators | null;
}

/** An index that identifies each row at all times. */
export interface UniqueIndex {
  readonly columns: readonly string[];
  readonly isPrimary: boolean;
  readonly isIdentity: boolean;
  /** Changes if a column is retyped, even to its own type, but not in a REINDEX or VACUUM FULL. */
  readonly constraint: string | null;
}

/** A table or one of its leaf partitions, which do not inherit its replica identity. */
export interface Part {
  readonly oid: number;
  readonly name: string;
  /** `relkind`: an ordinary, partitioned or foreign table. */
  readonly kind: 'r' | 'p' | 'f';
  /** `relreplident`: default, index, full or nothing. */
  readonly identity: 'd' | 'i' | 'f' | 'n';
  /** The columns of the index that serves as the replica identity. */
  readonly identityColumns: readonly string[];
  readonly primaryKey: readonly string[];
  readonly rejectsWrites: boolean;
  readonly hasToast: boolean;
  readonly isLogged: boolean;
  /** Changes in a rewrite and in a TRUNCATE. */
  readonly file: number;
  /** Changes if the partition, or a level above it, is detached and attached again. */
  readonly attachment: string;
  /** True if it may have held rows before it became a partition. */
  readonly wasAttached: boolean;
  /** The columns that were added with a default, which existing rows took without a change. */
  readonly filled: readonly string[];
}

/** An enum or a composite type that a column uses, at any depth. */
interface UsedType {
  readonly oid: number;
  readonly labels: readonly string[] | null;
  /** The versions of an enum's values, or that of a composite type, by oid. */
  readonly versions: Readonly<Record<string, string>>;
}

export interface Definition {
  readonly settings: TableSettings;
  readonly oid: number;
  /** The qualified name, quoted for SQL. */
  readonly name: string;
  readonly isPartitioned: boolean;
  readonly ancestors: readonly number[];
  /** The tables that inherit from this one. */
  readonly children: readonly { readonly oid: number; readonly name: string }[];
  readonly columns: readonly CatalogColumn[];
  /** The highest column number, including dropped columns. */
  readonly width: number;
  readonly indexes: readonly UniqueIndex[];
  readonly parts: readonly Part[];
  /** By the oid of a column's type. */
  readonly usedTypes: Readonly<Record<number, readonly UsedType[]>>;
  readonly isOwned: boolean;
  /** The schemas of the operators that compare keys, quoted for SQL. */
  readonly operatorSchemas: readonly string[];
  readonly deniedSchemas: readonly string[];
  readonly hasRowSecurity: boolean;
  /** Changes if the table leaves the publication and joins it again. Null if it is not published. */
  readonly membership: string | null;
  /** Changes with the options of the publication. */
  readonly publicationVersion: string | null;
  readonly isFiltered: boolean;
}

/**
 * The condition under which PostgreSQL rejects updates and deletes of the table `p` while it is published
 * (`CheckCmdReplicaIdentity`). Virtual columns exist from PostgreSQL 18 on.
 */
export const REJECTS_WRITES = `p.relkind = 'r' AND CASE p.relreplident
  WHEN 'f' THEN EXISTS (SELECT FROM pg_attribute WHERE attrelid = p.oid AND attgenerated = 'v')
  ELSE NOT EXISTS (SELECT FROM pg_index WHERE indrelid = p.oid AND indimmediate AND indisvalid
    AND CASE p.relreplident WHEN 'i' THEN indisreplident WHEN 'd' THEN indisprimary END) END`;

const indexColumns = (condition: string): string =>
  `ARRAY(SELECT attname FROM pg_index k, unnest(k.indkey) WITH ORDINALITY u(number, place), pg_attribute
    WHERE ${condition} AND k.indimmediate AND place <= k.indnkeyatts AND attrelid = k.indrelid AND attnum = number
    ORDER BY place)`;

/** An exact name takes precedence over a pattern, and an earlier pattern over a later one. A pattern skips a sink's tables, whose capture could feed that sink again. */
const WANTED = `SELECT DISTINCT ON (oid) oid, entry FROM (
  SELECT c.oid, 0 AS rank, entry FROM json_to_recordset($2) w(schema name, "table" name, entry int)
    JOIN pg_namespace n ON nspname = w.schema JOIN pg_class c ON relnamespace = n.oid AND relname = w."table"
  WHERE relkind IN ('r', 'p')
  UNION ALL
  SELECT c.oid, 1, entry FROM json_to_recordset($3) w(schema text, "table" text, entry int)
    JOIN pg_namespace n ON nspname LIKE w.schema AND nspname !~ '^pg_|^information_schema$'
    JOIN pg_class c ON relnamespace = n.oid AND relname LIKE w."table"
  WHERE relkind IN ('r', 'p') AND NOT relispartition
    AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')
    AND coalesce(obj_description(c.oid, 'pg_class'), '') NOT IN ('${SINK_TABLE_COMMENT}', '${COPY_COMMENT}')
    AND NOT EXISTS (SELECT FROM json_to_recordset($4) x(schema text, "table" text)
      WHERE nspname LIKE x.schema AND relname LIKE x."table")
  ) q ORDER BY oid, rank, entry`;

/**
 * ATTACH PARTITION updates the catalog row of every column. A partition that was created as one still has a column
 * that was written by the same command as its system columns.
 */
const WAS_ATTACHED = `NOT EXISTS (SELECT FROM pg_attribute a, pg_attribute s
  WHERE a.attrelid = inhrelid AND a.attnum > 0 AND s.attrelid = inhrelid AND s.attnum = -1
    AND a.xmin = s.xmin AND a.cmin = s.cmin)`;

const PARTS = `WITH RECURSIVE tree(id, attachment, attached) AS (SELECT c.oid, '', false
    UNION ALL SELECT inhrelid, format('%s/%s', attachment, i.xmin), attached OR ${WAS_ATTACHED}
    FROM tree JOIN pg_inherits i ON inhparent = id WHERE c.relkind = 'p')
  SELECT (SELECT json_build_object('oid', p.oid::int8, 'name', format('%s.%I', p.relnamespace::regnamespace, p.relname),
      'kind', p.relkind, 'identity', p.relreplident, 'rejectsWrites', ${REJECTS_WRITES},
      'identityColumns', ${indexColumns(`k.indrelid = p.oid
        AND CASE p.relreplident WHEN 'i' THEN k.indisreplident WHEN 'd' THEN k.indisprimary END`)},
      'primaryKey', ${indexColumns('k.indrelid = p.oid AND k.indisprimary')},
      'hasToast', p.reltoastrelid <> 0, 'isLogged', p.relpersistence = 'p', 'file', p.relfilenode::int8,
      'attachment', attachment, 'wasAttached', attached,
      'filled', ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = p.oid AND atthasmissing))
    FROM pg_class p WHERE p.oid = id AND (p.oid = c.oid OR p.relkind <> 'p'))
  FROM tree ORDER BY id <> c.oid, id`;

const TABLES = `SELECT entry, nspname AS schema, relname AS "table", c.oid::int8, format('%I.%I', nspname, relname) AS name,
    relkind = 'p' AS "isPartitioned", relnatts AS width,
    ARRAY(SELECT relid::int8 FROM pg_partition_ancestors(c.oid) WHERE relid <> c.oid) AS ancestors,
    ARRAY(SELECT json_build_object('oid', h.oid::int8, 'name', format('%s.%I', h.relnamespace::regnamespace, h.relname))
      FROM pg_inherits JOIN pg_class h ON h.oid = inhrelid
      WHERE inhparent = c.oid AND c.relkind = 'r' AND h.relpersistence <> 't' ORDER BY h.oid) AS children,
    ARRAY(SELECT json_build_object('name', attname, 'type', atttypid::int8, 'modifier', atttypmod, 'number', attnum,
        'isGenerated', attgenerated = 'v' OR attgenerated = 's' AND ${VERSION} < ${GENERATED_COLUMNS_VERSION},
        'id', format('%s.%s', attrelid, attnum), 'version', a.xmin::text, 'isVirtual', attgenerated = 'v',
        'isStored', attgenerated = 's', 'isNullable', NOT attnotnull, 'isToastable', attlen = -1,
        'operators', CASE WHEN atttypid >= ${FIRST_USER_OID} THEN ${typeOperatorsOf('a.atttypid')} END,
        'canSelect', has_column_privilege(attrelid, attnum, 'select'))
      FROM pg_attribute a WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped ORDER BY attnum) AS columns,
    ARRAY(SELECT json_build_object('columns', ${indexColumns('k.indexrelid = i.indexrelid')},
        'isPrimary', indisprimary, 'isIdentity', indisreplident AND c.relreplident = 'i',
        'constraint', (SELECT min(oid::text) FROM pg_constraint
          WHERE conrelid = c.oid AND conindid = i.indexrelid AND contype IN ('p', 'u')))
      FROM pg_index i WHERE indrelid = c.oid AND indisunique AND indimmediate AND (indisvalid OR indisprimary)
        AND indpred IS NULL AND indexprs IS NULL ORDER BY indnkeyatts, indkey::text, indexrelid) AS indexes,
    ARRAY(${PARTS}) AS parts,
    pg_has_role(relowner, 'usage') AS "isOwned", operators::regnamespace[] AS "operatorSchemas",
    ARRAY(SELECT s::regnamespace FROM unnest(operators || n.oid) s
      WHERE NOT has_schema_privilege(s, 'usage')) AS "deniedSchemas",
    row_security_active(c.oid) AS "hasRowSecurity",
    coalesce(r.oid, CASE WHEN puballtables THEN pub.oid END) AS membership, pub.xmin::text AS "publicationVersion",
    coalesce(to_json(r) ->> 'prqual', to_json(r) ->> 'prattrs') IS NOT NULL AS "isFiltered"
  FROM (${WANTED}) wanted JOIN pg_class c USING (oid) JOIN pg_namespace n ON n.oid = relnamespace
    LEFT JOIN pg_publication pub ON pubname = $1
    LEFT JOIN pg_publication_rel r ON prrelid = c.oid AND prpubid = pub.oid,
    LATERAL (SELECT ARRAY(SELECT DISTINCT opcnamespace FROM pg_index JOIN pg_opclass o ON o.oid = ANY(indclass)
      WHERE indrelid = ANY(c.oid || ARRAY(SELECT inhrelid FROM pg_inherits WHERE inhparent = c.oid LIMIT 1))
        AND indisunique AND opcnamespace <> 'pg_catalog'::regnamespace) AS operators) o
  ORDER BY entry, nspname, relname`;

const USED_TYPES = `WITH RECURSIVE used(root, id) AS (SELECT t, t FROM unnest($1::oid[]) t
    UNION SELECT root, next FROM used JOIN pg_type y ON y.oid = id,
      LATERAL (SELECT typbasetype UNION ALL SELECT typelem UNION ALL SELECT rngsubtype FROM pg_range WHERE rngtypid = id
        UNION ALL SELECT atttypid FROM pg_attribute WHERE attrelid = typrelid AND attnum > 0) n(next)
    WHERE next >= ${FIRST_USER_OID})
  SELECT root::int8, id::int8 AS oid,
    CASE typtype WHEN 'e' THEN ARRAY(SELECT enumlabel FROM pg_enum WHERE enumtypid = id ORDER BY oid) END AS labels,
    CASE typtype WHEN 'e' THEN (SELECT coalesce(json_object_agg(oid, format('%s.%s', xmin, md5(enumlabel)::char(8))), '{}')
        FROM pg_enum WHERE enumtypid = id)
      ELSE (SELECT json_build_object(id, md5(string_agg(format('%s.%s.%s', attname, atttypid, xmin), ',' ORDER BY attnum)))
        FROM pg_attribute WHERE attrelid = typrelid AND attnum > 0) END AS versions
  FROM used JOIN pg_type y ON y.oid = id WHERE typtype IN ('e', 'c') ORDER BY root, id`;

type Row = Omit<Definition, 'settings' | 'usedTypes'> & TableName & { readonly entry: number };

const likeOf = (pattern: string): string => pattern.replace(/[\\%_]/g, '\\$&').replaceAll('*', '%');

/** Returns the tables that exist. */
export function readDefinitions(database: Connection, settings: Settings): Promise<Definition[]> {
  const entries = settings.tables.map(({ schema, table, isPattern }, entry) => ({
    schema,
    table,
    isPattern,
    entry,
  }));
  const like = <Name extends TableName>(name: Name): Name => ({
    ...name,
    schema: likeOf(name.schema),
    table: likeOf(name.table),
  });
  const selection = [
    entries.filter(({ isPattern }) => !isPattern),
    entries.filter(({ isPattern }) => isPattern).map(like),
    skippedTables(settings).map(like),
  ];
  return read(database, settings.slot, selection, (row) => {
    const given = settings.tables[row.entry] as TableSettings;
    return given.isPattern ? matchedSettings(settings, given, row) : given;
  });
}

export async function readDefinition(
  database: Connection,
  publication: string,
  settings: TableSettings,
): Promise<Definition | undefined> {
  const { schema, table } = settings;
  return (await read(database, publication, [[{ schema, table, entry: 0 }], [], []], () => settings))[0];
}

async function read(
  database: Connection,
  publication: string,
  selection: readonly object[][],
  settingsOf: (row: Row) => TableSettings,
): Promise<Definition[]> {
  if (selection.slice(0, 2).flat().length === 0) return [];
  const rows = await database.objects<Row>(TABLES, [
    publication,
    ...selection.map((each) => JSON.stringify(each)),
  ]);
  const userTypes = (row: Row): number[] =>
    row.columns.map(({ type }) => type).filter((type) => type >= FIRST_USER_OID);
  const roots = [...new Set(rows.flatMap(userTypes))];
  const used = new Map<number, UsedType[]>();
  if (roots.length > 0)
    for (const { root, ...type } of await database.objects<UsedType & { root: number }>(USED_TYPES, [roots]))
      used.set(root, [...(used.get(root) ?? []), type]);
  return rows.map((row) => {
    const { entry, schema, table, parts, ...definition } = row;
    return {
      ...definition,
      // The levels between a table and its leaves are null.
      parts: parts.filter(Boolean),
      settings: settingsOf(row),
      usedTypes: Object.fromEntries(userTypes(row).map((type) => [type, used.get(type) ?? []])),
    };
  });
}
