/** Decodes Avro's binary encoding into the format-independent values defined in `src/values`. */

import { asError } from '../../../core/platform/as-error.ts';
import { conform } from '../../../values/conform.ts';
import { ValueError } from '../../../values/errors.ts';
import { parseJson, printJson } from '../../../values/json.ts';
import { shortestFloat32 } from '../../../values/numbers.ts';
import { TimeValue } from '../../../values/times.ts';
import { Branch, DEPTH_MAX, isFields, type Value } from '../../../values/value.ts';
import type { AvroType, RecordType, UnionType } from '../../registry/formats/avro/types.ts';
import type { Input } from '../bytes.ts';
import { logicalTypeOf, type Stored } from './logical-types.ts';
import { branchName, modelOf } from './model.ts';

type Decode = (input: Input, depth: number) => Value;

export function decoderOf(type: AvroType, known = new Map<AvroType, Decode>()): Decode {
  const existing = known.get(type);
  if (existing) return existing;
  if (type.type === 'record') return recordDecoder(type, known);
  const logical = logicalTypeOf(type);
  const decode = create(type, known);
  return logical ? (input, depth) => logical.fromStored(decode(input, depth) as Stored) : decode;
}

function create(type: Exclude<AvroType, RecordType>, known: Map<AvroType, Decode>): Decode {
  switch (type.type) {
    case 'null':
      return () => null;
    case 'boolean':
      return (input) => {
        const byte = input.byte();
        if (byte > 1) throw new RangeError(`${byte} is not a boolean`);
        return byte === 1;
      };
    case 'int':
      return (input) => {
        const value = input.long();
        if (typeof value === 'number' && (value | 0) === value) return value;
        throw new RangeError(`${value} is not an int`);
      };
    case 'long':
      return (input) => input.long();
    case 'float':
      return (input) => shortestFloat32(input.float());
    case 'double':
      return (input) => input.double();
    case 'string':
      return (input) => input.text();
    case 'bytes':
      return (input) => input.raw(input.length());
    case 'fixed':
      return (input) => input.raw(type.size);
    case 'enum':
      return (input) => chosen(type.symbols, input, 'symbol');
    case 'array': {
      const decode = decoderOf(type.items, known);
      return (input, depth) => {
        const items: Value[] = [];
        input.forEachItem(() => items.push(decode(input, depth + 1)));
        return items;
      };
    }
    case 'map': {
      const decode = decoderOf(type.values, known);
      return (input, depth) => {
        const entries = new Map<string, Value>();
        input.forEachItem(() => entries.set(input.text(), decode(input, depth + 1)));
        return entries;
      };
    }
    case 'union': {
      const decoders = type.branches.map((branch) => branchDecoder(type, branch, decoderOf(branch, known)));
      return (input, depth) => chosen(decoders, input, 'branch')(input, depth);
    }
  }
}

function chosen<T>(choices: readonly T[], input: Input, what: string): T {
  const index = input.long();
  const choice = choices[Number(index)];
  if (choice === undefined) throw new RangeError(`the schema has no ${what} ${index}`);
  return choice;
}

function recordDecoder(type: RecordType, known: Map<AvroType, Decode>): Decode {
  const fields: { readonly name: string; readonly decode: Decode }[] = [];
  const decodeRecord: Decode = (input, depth) => {
    if (depth > DEPTH_MAX) throw new RangeError(`the value is nested deeper than ${DEPTH_MAX} levels`);
    input.countValues(fields.length);
    const record = new Map<string, Value>();
    try {
      for (const { name, decode } of fields) record.set(name, decode(input, depth + 1));
    } catch (error) {
      throw within(fields[record.size]?.name ?? '', error);
    }
    return record;
  };
  // A record may be recursive, so cache its decoder before building those of its fields.
  known.set(type, decodeRecord);
  for (const field of type.fields) fields.push({ name: field.name, decode: decoderOf(field.type, known) });
  return decodeRecord;
}

const PATH_LENGTH_MAX = 200;

function within(name: string, error: unknown): ValueError {
  if (!(error instanceof ValueError)) return new ValueError(name, asError(error).message, { cause: error });
  return error.path.length > PATH_LENGTH_MAX ? error : new ValueError(`${name}.${error.path}`, error.reason);
}

/**
 * Returns the decoder for one branch of an Avro union. If a decoded value, printed as JSON, could be mistaken
 * for another branch, the decoder wraps it in a `Branch` that names the right one. Encoding the value again
 * then selects the same branch.
 */
function branchDecoder(union: UnionType, branch: AvroType, decode: Decode): Decode {
  const name = branchName(branch);
  const named =
    (isAmbiguous: (value: Value) => boolean): Decode =>
    (input, depth) => {
      const value = decode(input, depth + 1);
      return isAmbiguous(value) ? new Branch(name, value) : value;
    };
  if (branch.type === 'null' || branch.type === 'boolean' || branch.type === 'array') return decode;
  const { names, shapes, scalars } = summarizeUnion(union);
  if (branch.type === 'record' || branch.type === 'map') {
    const hasTwin = branch.type === 'map' ? shapes.size > 0 : (shapes.get(shapeOf(branch)) ?? 0) > 1;
    return named(
      (value) =>
        hasTwin || (isFields(value) && value.size === 1 && names.has([...value.keys()][0] as string)),
    );
  }
  if (scalars === 1) return decode;
  const isReadBack = (text: string): boolean => {
    try {
      return (conform(parseJson(text), modelOf(union)) as Branch).name === name;
    } catch {
      return false;
    }
  };
  return named(
    (value) =>
      !isReadBack(printJson(value)) ||
      (value instanceof TimeValue && !isReadBack(printJson(value, { times: 'epoch' }))),
  );
}

interface UnionSummary {
  readonly names: ReadonlySet<string>;
  /** The number of record branches in the union that have the same field names, keyed by the sorted names. */
  readonly shapes: ReadonlyMap<string, number>;
  /** The number of union branches whose values appear in JSON as a string or a number. */
  readonly scalars: number;
}

const summaries = new WeakMap<UnionType, UnionSummary>();

function summarizeUnion(union: UnionType): UnionSummary {
  const existing = summaries.get(union);
  if (existing) return existing;
  const shapes = new Map<string, number>();
  for (const shape of union.branches.flatMap((each) => (each.type === 'record' ? shapeOf(each) : [])))
    shapes.set(shape, (shapes.get(shape) ?? 0) + 1);
  const others = ['null', 'boolean', 'array', 'map', 'record'];
  const scalars = union.branches.filter(({ type }) => !others.includes(type)).length;
  const summary = { names: new Set(union.branches.map(branchName)), shapes, scalars };
  summaries.set(union, summary);
  return summary;
}

const shapeOf = ({ fields }: RecordType): string =>
  fields
    .map(({ name }) => name)
    .sort()
    .join();
