/** Reads the table of each topic from PostgreSQL's catalog, creates it, and adds columns to it. */

import { COPY_COMMENT, type Database, quoted, SINK_TABLE_COMMENT } from '../../postgres/database.ts';
import { qualifiedType, typeOperatorsOf } from '../../postgres/names.ts';
import { SinkError } from '../errors.ts';
import { type CatalogType, columnTypeOf } from './column-types.ts';
import { copyStateOf, KEY_COLUMN, stateCommentOf } from './copies.ts';
import { isDuplicate, oidOf } from './create-table.ts';
import { isJson, NAME_BYTES_MAX } from './literals.ts';
import type { LongNames } from './long-names.ts';
import { fingerprintOf } from './statement.ts';
import type { Column, Table, TableSettings } from './table.ts';

/** The comment on JSON columns that use logical value types. Columns created by earlier releases lack it. */
const LOGICAL = 'valueTypes: logical';

/** The kinds of types whose equality may ignore a part of the text. */
const LOOSE_KINDS = /^(other|numeric|float|interval|jsonb|array|composite)|range$/;

/**
 * The query for a table's columns and the hash of their definitions. One query reads both, so that they are
 * consistent. It reads `indnullsnotdistinct` through JSON, because that column does not exist before PostgreSQL 15.
 */
const tableQuery = (oid: number): string => `
  SELECT c.oid, ${stateCommentOf('c.oid')} AS state, c.relhastriggers AS "hasTriggers", obj_description(c.oid, 'pg_class') AS comment,
    ${fingerprintOf('c.oid')} AS fingerprint,
    EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid AND NOT tgisinternal)
      OR EXISTS (SELECT FROM pg_constraint WHERE confrelid = c.oid) AS "hasDependents",
    (SELECT COALESCE(json_agg(ARRAY(SELECT attname FROM pg_attribute
        WHERE attrelid = c.oid AND attnum = ANY ((indkey::int2[])[0:indnkeyatts - 1]))), '[]')
      FROM pg_index i WHERE indrelid = c.oid AND indisunique AND indisvalid AND indpred IS NULL AND indexprs IS NULL
        AND to_json(i) ->> 'indnullsnotdistinct' = 'true') AS "nullSafeIndexes",
    (SELECT COALESCE(json_agg(a ORDER BY a.attnum), '[]') FROM (
      SELECT attnum, attname AS name, atttypid::text AS oid, atttypmod AS modifier,
        col_description(attrelid, attnum) AS comment,
        format_type(atttypid, atttypmod) AS declared, atthasdef OR attidentity <> '' AS "hasDefault",
        attnotnull AS "isRequired", ${typeOperatorsOf('atttypid')} AS operators,
        EXISTS (SELECT FROM pg_collation WHERE oid = attcollation AND NOT collisdeterministic) AS "hasLooseCollation",
        CASE WHEN attgenerated <> '' THEN 'expression' WHEN attidentity = 'a' THEN 'identity' END AS generated,
        EXISTS (SELECT FROM pg_constraint WHERE conrelid = c.oid AND contype = 'p' AND attnum = ANY (conkey)) AS "isKey"
      FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped) a) AS columns
  FROM pg_class c WHERE c.oid = ${oid}::oid`;

/**
 * The query for type definitions by OID. It reads `rngmultitypid` through JSON, because that column does not
 * exist before PostgreSQL 14.
 */
const typesQuery = (oids: readonly string[]): string => `
  SELECT t.oid::text, format_type(t.oid, -1) AS sql, t.typtypmod AS modifier,
    CASE WHEN t.typnamespace = 'pg_catalog'::regnamespace THEN t.typname ELSE 'other' END AS name,
    CASE WHEN t.typinput = 'array_in'::regproc THEN 'a' ELSE t.typtype::text END AS class,
    CASE WHEN t.typinput = 'array_in'::regproc THEN t.typelem
      WHEN t.typtype = 'd' THEN t.typbasetype
      WHEN t.typtype = 'r' THEN (SELECT rngsubtype FROM pg_range WHERE rngtypid = t.oid)
      WHEN t.typtype = 'm' THEN (SELECT rngtypid FROM pg_range r WHERE to_json(r) ->> 'rngmultitypid' = t.oid::text)
    END::text AS inner,
    (SELECT json_agg(json_build_array(attname, atttypid::text, atttypmod) ORDER BY attnum)
      FROM pg_attribute WHERE attrelid = t.typrelid AND attnum > 0 AND NOT attisdropped) AS attributes
  FROM pg_type t WHERE t.oid = ANY ('{${oids}}'::oid[])`;

interface CatalogColumn extends Pick<Column, 'name' | 'declared' | 'hasDefault'> {
  readonly operators: NonNullable<Column['operators']> | null;
  readonly oid: string;
  readonly modifier: number;
  readonly generated: NonNullable<Column['generated']> | null;
  readonly isKey: boolean;
  readonly isRequired: boolean;
  readonly hasLooseCollation: boolean;
  readonly comment: string | null;
}

interface CatalogTable extends Pick<Table, 'oid' | 'hasTriggers' | 'hasDependents' | 'fingerprint'> {
  readonly state: string | null;
  /** The columns of each unique index with `NULLS NOT DISTINCT`. */
  readonly nullSafeIndexes: readonly (readonly string[])[];
  readonly comment: string | null;
  readonly columns: readonly CatalogColumn[];
}

export class Tables {
  readonly #database: Database;
  readonly #settings: TableSettings;
  readonly #known = new Map<string, Table>();
  readonly #longNames: LongNames;

  constructor(database: Database, settings: TableSettings, longNames: LongNames) {
    this.#longNames = longNames;
    this.#database = database;
    this.#settings = settings;
  }

  /**
   * Returns the cached definition of a topic's table, and reads it on first use.
   * @throws SinkError if the table does not match the sink's settings
   */
  async of(topic: string): Promise<Table> {
    return this.#known.get(this.#settings.table ?? topic) ?? this.reload(topic);
  }

  forget(topic: string): void {
    this.#known.delete(this.#settings.table ?? topic);
  }

  /**
   * Reads the definition of a topic's table from PostgreSQL, and caches it.
   * @throws SinkError if the table does not match the sink's settings
   */
  async reload(topic: string): Promise<Table> {
    const bareName = this.#settings.table ?? topic;
    const name = this.qualified(bareName);
    await this.#longNames.check(name, this.#settings.schema, bareName);
    let found = await this.#read(name);
    if (!found && this.#settings.mode === 'copy')
      found = await this.#create(name, `${KEY_COLUMN} pg_catalog.uuid PRIMARY KEY`, COPY_COMMENT);
    const table = found ? await this.#existing(name, found) : plannedTable(name, this.#settings);
    this.#known.set(bareName, table);
    return table;
  }

  /**
   * Checks a topic's table if it exists, and changes nothing.
   * @throws SinkError if the table does not match the sink's settings
   */
  async check(topic: string): Promise<void> {
    const name = this.qualified(this.#settings.table ?? topic);
    const found = await this.#read(name);
    if (found) await this.#existing(name, found);
  }

  /**
   * Adds columns, or creates the table if it does not exist. Tolerates another process doing the same
   * concurrently.
   */
  async extend(topic: string, table: Table, columns: readonly Column[]): Promise<void> {
    const { name, origin, primaryKey } = table;
    const definitions = columns.map(
      (column) =>
        `${quoted(column.name)} ${qualifiedType(column.declared)}${column.name === table.keyColumn && primaryKey.join() !== column.name ? ' UNIQUE' : ''}`,
    );
    const comments = columns
      .filter(({ type }) => isJson(type) && this.#settings.valueTypes !== 'legacy')
      .map((column) => `; COMMENT ON COLUMN ${name}.${quoted(column.name)} IS '${LOGICAL}'`)
      .join('');
    if (origin !== 'planned') {
      const additions = definitions.map((definition) => `ADD COLUMN IF NOT EXISTS ${definition}`);
      await this.#database.query(`ALTER TABLE ${name} ${additions.join(', ')}${comments}`);
      // Fail if no column was added. PostgreSQL truncates a name that is too long in the server's encoding,
      // and `IF NOT EXISTS` then does nothing if a column has the truncated name.
      if ((await this.reload(topic)).fingerprint === table.fingerprint)
        throw fatalError(`the table ${name} did not get the columns ${definitions.join(', ')}`);
      return;
    }
    if (this.#settings.mode === 'upsert' && primaryKey.length === 0)
      throw fatalError(
        `there is no table ${name}: create it, or name the columns of its key in primaryKey. For the topic of a PostgreSQL source, set mode: copy`,
      );
    if (primaryKey.length > 0) definitions.push(`PRIMARY KEY (${primaryKey.map(quoted).join(', ')})`);
    await this.#create(name, definitions.join(', '), SINK_TABLE_COMMENT, comments);
    await this.reload(topic);
  }

  /** Only the name is resolved with the role's own search path. */
  async #read(name: string): Promise<CatalogTable | undefined> {
    for (;;) {
      const [named] = await this.#database.query<{ readonly oid: number | null }>(
        `SELECT ${oidOf(name)} AS oid`,
      );
      if (!named?.oid) return undefined;
      // Another table may have replaced this one between the two queries.
      const [found] = await this.#database.queryCatalog<CatalogTable>(tableQuery(named.oid));
      if (found) return found;
    }
  }

  async #create(name: string, columns: string, comment: string, more = ''): Promise<CatalogTable> {
    // Create the table and its comment in one transaction, because other processes use the comment to
    // recognize a table that the sink created.
    const creation = `CREATE TABLE ${name} (${columns}); COMMENT ON TABLE ${name} IS '${comment}'${more}`;
    let duplicate: unknown;
    await this.#database.query(creation).catch((error: unknown) => {
      if (!isDuplicate(error)) throw error;
      duplicate = error;
    });
    const found = await this.#read(name);
    if (found) return found;
    throw fatalError(`the table ${name} cannot be created: ${duplicate ?? 'it is not in the search path'}`);
  }

  qualified(table: string): string {
    const { schema } = this.#settings;
    return schema === undefined ? quoted(table) : `${quoted(schema)}.${quoted(table)}`;
  }

  /** @throws SinkError if PostgreSQL would truncate the names of two topics to the name of one table */
  checkDistinct(topics: readonly string[]): void {
    const { table: shared, mode, onLostRecords } = this.#settings;
    if (shared !== undefined && mode === 'copy' && new Set(topics).size > 1)
      throw fatalError('mode: copy requires a table for each topic; remove table, or run a sink for each');
    if (shared !== undefined && onLostRecords === 'rebuild' && new Set(topics).size > 1)
      throw fatalError(
        'onLostRecords: rebuild would delete the rows of the other topics in the table; remove it',
      );
    if (shared !== undefined) return;
    const owners = new Map<string, string>();
    for (const topic of topics) {
      // Topic names are ASCII.
      const table = topic.slice(0, NAME_BYTES_MAX);
      const owner = owners.get(table) ?? topic;
      if (owner !== topic)
        throw fatalError(
          `the topics ${owner} and ${topic} would share the table ${table}, because PostgreSQL truncates names to ${NAME_BYTES_MAX} bytes; run a sink with its own table for each, or set table to merge them`,
        );
      owners.set(table, topic);
    }
  }

  async #existing(name: string, found: CatalogTable): Promise<Table> {
    const { mode, valueTypes, keyColumn, columns: listed } = this.#settings;
    const { hasTriggers, hasDependents, fingerprint } = found;
    const origin = found.comment === SINK_TABLE_COMMENT ? 'sink' : 'foreign';
    const keys = found.columns.filter(({ isKey }) => isKey).map((column) => column.name);
    const primaryKey =
      mode === 'copy' ? [KEY_COLUMN] : mode === 'upsert' ? (this.#settings.primaryKey ?? keys) : [];
    if (mode === 'copy' && !found.columns.some((column) => column.name === KEY_COLUMN))
      throw fatalError(
        `mode: copy identifies rows by a column that ${name} lacks. Empty the table, and run ALTER TABLE ${name} ADD COLUMN ${KEY_COLUMN} uuid UNIQUE`,
      );
    const copy = mode === 'copy' && found.comment === COPY_COMMENT ? copyStateOf(found.state) : undefined;
    if (mode === 'upsert' && primaryKey.length === 0)
      throw fatalError(
        `the table ${name} has no primary key: name the columns in primaryKey. For the topic of a PostgreSQL source, set mode: copy`,
      );
    const own = found.columns.filter(
      ({ name }) => !listed || listed.includes(name) || primaryKey.includes(name) || name === keyColumn,
    );
    const catalog = await this.#types(own.map(({ oid }) => oid));
    const identifiesNull =
      keyColumn !== undefined ||
      found.nullSafeIndexes.some(
        (names) => names.length === primaryKey.length && names.every((name) => primaryKey.includes(name)),
      );
    const columns = own.map((column, index): Column => {
      const { name, declared, generated, oid, modifier, comment } = column;
      const type = columnTypeOf(catalog, oid, modifier);
      const isEarlier = origin === 'sink' && !comment?.includes(LOGICAL);
      const isLegacy = isJson(type) && (valueTypes === 'auto' ? isEarlier : valueTypes === 'legacy');
      // A record that precedes a nullable column has NULL in it, whatever default the column got later.
      const hasDefault = column.hasDefault && (mode !== 'copy' || column.isRequired || generated !== null);
      const isLoose = column.hasLooseCollation || LOOSE_KINDS.test(type.kind);
      return {
        name,
        index,
        type,
        declared,
        operators: column.operators,
        hasDefault,
        isLegacy,
        isLoose,
        takesNullKey: mode === 'upsert' && identifiesNull && !column.isRequired && primaryKey.includes(name),
        generated: generated ?? undefined,
      };
    });
    const byName = new Map(columns.map((column) => [column.name, column]));
    const required = [...primaryKey, ...(origin === 'foreign' && !copy ? (listed ?? []) : [])];
    if (keyColumn !== undefined && origin === 'foreign') required.push(keyColumn);
    const missing = required.find((column) => !byName.has(column));
    if (missing !== undefined) throw fatalError(`the table ${name} has no column ${quoted(missing)}`);
    return {
      oid: found.oid,
      copy,
      name,
      columns,
      byName,
      primaryKey,
      keyColumn,
      origin,
      hasTriggers,
      hasDependents,
      fingerprint,
    };
  }

  /** Loads the given types, and all types nested in them, from the catalog. */
  async #types(oids: readonly string[]): Promise<Map<string, CatalogType>> {
    const catalog = new Map<string, CatalogType>();
    for (let wanted = oids; wanted.length > 0;) {
      const types = await this.#database.queryCatalog<CatalogType & { readonly oid: string }>(
        typesQuery(wanted),
      );
      for (const type of types) catalog.set(type.oid, type);
      wanted = types
        .flatMap(({ inner, attributes }) => inner ?? attributes?.map(([, oid]) => oid) ?? [])
        .filter((oid) => !catalog.has(oid));
    }
    return catalog;
  }
}

function plannedTable(
  name: string,
  { mode, keyColumn, primaryKey = keyColumn === undefined ? [] : [keyColumn] }: TableSettings,
): Table {
  return {
    oid: 0,
    name,
    columns: [],
    byName: new Map(),
    primaryKey: mode === 'upsert' ? primaryKey : [],
    keyColumn,
    origin: 'planned',
    hasTriggers: false,
    hasDependents: false,
    fingerprint: '',
  };
}

const fatalError = (message: string): SinkError => new SinkError('STORE_REFUSES', message);
