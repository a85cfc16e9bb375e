/** The types of columns: those that PostgreSQL's catalog describes, and those that the sink chooses for new columns. */

import { isNumeric } from '../../../values/numbers.ts';
import { type Type, type Typed, withoutNull } from '../../../values/type.ts';
import { bare } from '../../../values/value.ts';

/** A column type, with domains resolved to their base types. */
export interface ColumnType {
  /** The name in `pg_type` of a built-in type, such as `int4`; otherwise `array`, `range`, `multirange`, `composite` or `other`. */
  readonly kind: string;
  /** The SQL name of the type, without a length, precision or scale. */
  readonly sql: string;
  /**
   * PostgreSQL's type modifier (typmod), which encodes a length, precision or scale. It is -1 if the type has
   * none.
   */
  readonly modifier: number;
  /** The element type of an array, range or multirange. */
  readonly element?: ColumnType;
  /** The attributes of a composite type, in order. */
  readonly attributes?: ReadonlyMap<string, ColumnType>;
}

/** A row of `pg_type`. */
export interface CatalogType {
  readonly name: string;
  readonly sql: string;
  /** The category of the type: the value of `pg_type.typtype`, or `a` for an array. */
  readonly class: string;
  /**
   * The OID of the underlying type: a domain's base type, an array's element type, a range's subtype, or a
   * multirange's range type.
   */
  readonly inner: string | null;
  /** The type modifier of a domain. */
  readonly modifier: number;
  readonly attributes: readonly (readonly [name: string, oid: string, modifier: number])[] | null;
}

const CONTAINERS: Readonly<Record<string, string>> = { a: 'array', r: 'range', m: 'multirange' };

/**
 * Resolves a PostgreSQL type OID to a column type.
 * @param catalog the `pg_type` rows of this type and of every type nested in it, keyed by OID
 */
export function columnTypeOf(
  catalog: ReadonlyMap<string, CatalogType>,
  oid: string,
  modifier: number,
): ColumnType {
  const found = catalog.get(oid);
  if (!found) throw new Error(`the type ${oid} was dropped while the table was read`);
  const { name, sql, inner, attributes } = found;
  if (found.class === 'd' && inner) return columnTypeOf(catalog, inner, found.modifier);
  const kind = CONTAINERS[found.class];
  if (kind && inner) return { kind, sql, modifier, element: columnTypeOf(catalog, inner, modifier) };
  if (!attributes) return { kind: name, sql, modifier };
  const types = attributes.map(
    ([attribute, ...type]) => [attribute, columnTypeOf(catalog, ...type)] as const,
  );
  return { kind: 'composite', sql, modifier, attributes: new Map(types) };
}

/**
 * The PostgreSQL type of a new column, for each schema type. The widest type is used, so that a schema can
 * evolve, for example from float to double or to a larger decimal scale.
 */
const DECLARED: Readonly<Partial<Record<Type['kind'], string>>> = {
  boolean: 'bool',
  number: 'numeric',
  decimal: 'numeric',
  float: 'float8',
  string: 'text',
  enum: 'text',
  uuid: 'uuid',
  bytes: 'bytea',
  date: 'date',
  time: 'time',
  timestamp: 'timestamptz',
  'local-timestamp': 'timestamp',
  interval: 'interval',
};

/**
 * Chooses the PostgreSQL type of a new column from the field's schema type, or from its value if there is no
 * schema. Returns undefined for a null without a declared type.
 */
export function newColumnType({ value, type }: Typed): ColumnType | undefined {
  const kind = declaredKind(withoutNull(type)) ?? guessedKind(bare(value));
  return kind === undefined ? undefined : { kind, sql: kind, modifier: -1 };
}

function declaredKind(type: Type): string | undefined {
  if (type.kind === 'any' || type.kind === 'null') return undefined;
  if (type.kind === 'string' && type.format === 'json') return 'jsonb';
  if (type.kind !== 'integer') return DECLARED[type.kind] ?? 'jsonb';
  return type.bits === undefined || (type.bits === 64 && type.isUnsigned) ? 'numeric' : 'int8';
}

/** Infers a column type from a value. Numbers become `numeric`, because a later record may have a fraction. */
function guessedKind(value: Typed['value']): string | undefined {
  if (value === null) return undefined;
  if (typeof value === 'string') return 'text';
  if (typeof value === 'boolean') return 'bool';
  return isNumeric(value) ? 'numeric' : 'jsonb';
}

/**
 * True for `bool` and unconstrained `numeric`, which the sink may have chosen for a column from an earlier
 * schemaless value. The caller rejects strings for such a column, because PostgreSQL would silently convert
 * them, for example "007" to 7.
 */
export const isGuessable = ({ kind, modifier }: ColumnType): boolean =>
  kind === 'bool' || (kind === 'numeric' && modifier < 0);
