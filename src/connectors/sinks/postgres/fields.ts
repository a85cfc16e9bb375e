/** The fields of a key or value, and the names of their columns. */

import { fieldsByName } from '../../../values/conform.ts';
import { ANY, type Type, type Typed, withoutNull } from '../../../values/type.ts';
import { Branch, bare, type Fields, isFields, isList, type Value } from '../../../values/value.ts';
import type { SinkValue } from '../store.ts';
import type { Column } from './table.ts';

/** The column of values that are not objects, such as lines of text. */
export const VALUE_COLUMN = 'value';

const NUMBER_KINDS = ['int2', 'int4', 'int8', 'numeric'];

export class RecordFields {
  readonly values: Fields;
  /** True if the value is not an object. `values` then holds it under `scalarName`. */
  readonly isScalar: boolean;
  readonly #type: Type;
  readonly #isProtobuf: boolean;

  constructor(given: SinkValue, scalarName: string) {
    const value = bare(given.value);
    this.isScalar = !isFields(value);
    this.values = isFields(value) ? value : new Map([[scalarName, given.value]]);
    this.#type = this.isScalar ? { kind: 'map', values: given.type } : branchTypeOf(given);
    this.#isProtobuf = given.schemaType === 'PROTOBUF';
  }

  /** The names of all fields that the schema declares, whether or not this record has them. */
  get declared(): string[] {
    return this.#type.kind === 'record' ? this.#type.fields.map(({ name }) => name) : [];
  }

  typeOf(name: string): Type {
    if (this.#type.kind === 'map') return this.#type.values;
    return (this.#type.kind === 'record' && fieldsByName(this.#type).get(name)?.type) || ANY;
  }

  /** The Protobuf oneof that a field is a member of. */
  oneofOf(name: string): string | undefined {
    return this.#type.kind === 'record' ? fieldsByName(this.#type).get(name)?.oneof : undefined;
  }

  /**
   * Adapts a value to its column: a UUID may become 16 bytes, a Protobuf enum a number, and a oneof member `{
   * case, value }`.
   */
  valueFor(column: Column, name: string, value: Value): Value {
    if (
      column.type.kind === 'bytea' &&
      typeof value === 'string' &&
      withoutNull(this.typeOf(name)).kind === 'uuid'
    )
      return Buffer.from(value.replaceAll('-', ''), 'hex');
    if (!this.#isProtobuf) return value;
    if (column.name === this.oneofOf(name) && column.name !== name)
      return new Map<string, Value>([
        ['case', name],
        ['value', value],
      ]);
    if (!NUMBER_KINDS.includes((column.type.element ?? column.type).kind)) return value;
    const declared = withoutNull(this.typeOf(name));
    const type = declared.kind === 'array' ? declared.items : declared;
    if (type.kind !== 'enum') return value;
    const numberOf = (symbol: Value): Value =>
      type.numbers?.[type.symbols.indexOf(symbol as string)] ?? symbol;
    return isList(value) ? value.map(numberOf) : numberOf(value);
  }

  /**
   * Returns the column names that a field can match, in order of precedence. A new column gets the last name.
   * A Protobuf field has three: its JSON name, the camelCase name that earlier releases used, and its name in
   * the .proto file.
   */
  columnNames(name: string): string[] {
    const field = this.#isProtobuf && this.#type.kind === 'record' && fieldsByName(this.#type).get(name);
    const [written] = field ? field.aliases : [];
    if (written === undefined) return [name];
    return [name, written.replace(/_+(.?)/g, (_, letter: string) => letter.toUpperCase()), written];
  }
}

/**
 * Returns the schema type of an object value. For a union, returns the type of the matching branch, or `ANY`
 * if that is ambiguous.
 */
function branchTypeOf({ value, type: given }: Typed): Type {
  const type = withoutNull(given);
  if (type.kind !== 'union') return type;
  const fitting = type.branches.filter((branch) =>
    value instanceof Branch ? branch.name === value.name : ['record', 'map'].includes(branch.type.kind),
  );
  return (fitting.length === 1 && fitting[0]?.type) || ANY;
}
