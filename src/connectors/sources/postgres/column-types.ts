/** Describes the types of columns for the headers of records. */

import type { SourceType } from '../../../values/column-headers.ts';
import type { Column } from './pgoutput.ts';
import type { DataType } from './values.ts';

type Types = ReadonlyMap<number, DataType>;

const named = (name: string, modifier = -1): SourceType => ({ name, modifier, isArray: false });

export function sourceTypeOf(types: Types, oid: number, modifier: number): SourceType {
  const type = types.get(oid);
  if (type?.base) return sourceTypeOf(types, type.base, type.modifier);
  if (type?.element) {
    const element = sourceTypeOf(types, type.element, modifier);
    return element.isArray || element.name === 'record' ? named('record') : { ...element, isArray: true };
  }
  if (type?.attributes.length) return named('record');
  return type?.name ? named(type.name, modifier) : named('text');
}

/** The built-in types, by oid, whose values are numbers with an implied unit in the `debezium` format. */
const TIMES: Readonly<Record<number, string>> = { 1082: 'date', 1083: 'time', 1114: 'timestamp' };

/** A sink needs only the units of times to read a key, so other types have no name. */
export function keyTypeOf(column: Column | undefined): SourceType {
  const name = column && TIMES[column.type];
  return name ? named(name, column.modifier) : named('');
}

export function isCaseless(types: Types, oid: number): boolean {
  const type = types.get(oid);
  return type?.base ? isCaseless(types, type.base) : type?.isCaseless === true;
}

export function holdsJson(types: Types, oid: number): boolean {
  const { name = '', base = 0, element = 0, attributes = [] } = types.get(oid) ?? {};
  const inner = [base, element, ...attributes.map(({ type }) => type)];
  return name === 'json' || name === 'jsonb' || inner.some((each) => each !== 0 && holdsJson(types, each));
}
