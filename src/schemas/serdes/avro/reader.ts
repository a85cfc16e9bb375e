/**
 * Builds functions that decode data of a writer schema into plain values of a reader schema (Avro 1.12,
 * "Schema Resolution").
 */

import { isPlainObject } from '../../../core/platform/plain-object.ts';
import { type Mark, setMark } from '../../../core/platform/record-names.ts';
import { shortName } from '../../registry/formats/avro/names.ts';
import { avroIncompatibilities } from '../../registry/formats/avro/resolution.ts';
import type { AvroType, EnumType, RecordType } from '../../registry/formats/avro/types.ts';
import type { Json } from '../../registry/formats/json.ts';
import type { Reader } from '../bytes.ts';
import { otherType } from '../record-types.ts';
import { plainDefault } from './defaults.ts';
import { logicalTypeOf } from './logical-types.ts';
import { branchName } from './model.ts';
import { recordReader } from './records.ts';
import { convertedTime, richValue } from './rich-values.ts';

interface Context {
  /** The readers built so far, by writer type and then by reader type. */
  readonly known: Map<AvroType, Map<AvroType, Reader>>;
  readonly logicalTypes: boolean;
}

/**
 * Builds a function that decodes data of the writer schema `written` into values of the reader schema
 * `wanted`.
 * @throws TypeError if no value of the writer's type can be read as the reader's type
 */
export function readerOf(
  written: AvroType,
  wanted: AvroType,
  { logicalTypes = false }: { readonly logicalTypes?: boolean } = {},
): Reader {
  return resolve(written, wanted, { known: new Map(), logicalTypes });
}

/**
 * Like `readerOf`, for a whole key or value and the types that the consumer reads. Each record is marked with its name.
 * @throws TypeError if the writer's type is none of them
 */
export function topReaderOf(
  written: AvroType,
  types: readonly AvroType[],
  options: { readonly logicalTypes?: boolean },
): Reader {
  const wanted: AvroType = types.length === 1 ? (types[0] as AvroType) : { type: 'union', branches: types };
  checkName(written, wanted);
  const read = readerOf(written, wanted, options);
  const [only, ...others] = branchesOf(wanted).filter(isKeyed);
  if (only?.type !== 'record' || others.length > 0) return read;
  const mark = markFor(only, false);
  if (only === wanted) return (input) => setMark(read(input), mark);
  return (input) => {
    const value = read(input);
    return isPlainObject(value) ? setMark(value, mark) : value;
  };
}

const markFor = (type: AvroType, isBranch: boolean): Mark => ({
  name: branchName(type),
  isBranch,
  fieldCount: type.type === 'record' ? type.fields.length : undefined,
});

const branchesOf = (type: AvroType): readonly AvroType[] => (type.type === 'union' ? type.branches : [type]);
const isKeyed = ({ type }: AvroType): boolean => type === 'record' || type === 'map';
/** Several such types can have the same values: bytes, or a `Date` or `Decimal`. */
const isScalarObject = (type: AvroType): boolean =>
  type.type === 'bytes' || type.type === 'fixed' || logicalTypeOf(type) !== undefined;

/**
 * Rejects a named type that the reader does not know. This applies where the data could be of several types: at the top,
 * and in a union. The type of any other field may be renamed without an alias.
 */
function checkName(written: AvroType, wanted: AvroType): void {
  const named = branchesOf(wanted).filter((each) => 'name' in each);
  if (!('name' in written) || named.length === 0) return;
  if (
    named.some(
      ({ name, aliases }) => shortName(name) === shortName(written.name) || aliases.includes(written.name),
    )
  )
    return;
  throw otherType(
    written.name,
    named.map(({ name }) => name),
    'to read several types, list them in schemas; for a renamed type, add its old name to aliases',
  );
}

/** Avro promotes between `string` and `bytes`, but the bytes of a decimal are not text. */
function checkNotText(written: AvroType, wanted: AvroType): void {
  const kinds = [written, wanted].map((type) => logicalTypeOf(type)?.type.kind ?? type.type);
  if (kinds.includes('decimal') && kinds.includes('string'))
    throw new TypeError(`a ${kinds[0]} cannot be read as a ${kinds[1]}`);
}

function resolve(written: AvroType, wanted: AvroType, context: Context): Reader {
  const { known } = context;
  const ofWritten = known.get(written) ?? new Map<AvroType, Reader>();
  known.set(written, ofWritten);
  const existing = ofWritten.get(wanted);
  if (existing) return existing;
  // A type may be recursive, so cache a forwarding function before building the real reader.
  let reader: Reader = () => undefined;
  ofWritten.set(wanted, (input) => reader(input));
  try {
    if (context.logicalTypes) checkNotText(written, wanted);
    reader = create(written, wanted, context);
  } catch (error) {
    // The forwarding function stays cached, and the next value of a union branch reaches it.
    reader = () => {
      throw error;
    };
    throw error;
  }
  if (context.logicalTypes && written.type !== 'union') reader = enriched(reader, written, wanted);
  ofWritten.set(wanted, reader);
  return reader;
}

/**
 * Wraps a reader so that it returns logical types as objects such as `Date` and `Decimal`. The writer
 * schema's unit or scale says what the data means, and the reader schema whether a time is a `Date`.
 */
function enriched(read: Reader, written: AvroType, wanted: AvroType): Reader {
  const asWanted = richValue(wanted);
  if (!asWanted) return read;
  const asWritten = richValue(written);
  const readStored = asWritten ? readerOf(written, written) : read;
  const convert = convertedTime(written, wanted) ?? asWritten ?? asWanted;
  return (input) => convert(readStored(input));
}

function create(written: AvroType, wanted: AvroType, context: Context): Reader {
  if (written.type === 'union') {
    // Resolve branches lazily: an incompatible branch is an error only if a value uses it.
    const readers = written.branches.map((branch) =>
      lazily(() => {
        checkName(branch, wanted);
        return resolve(branch, wanted, context);
      }),
    );
    return (input) => {
      const reader = readers[Number(input.long())];
      if (!reader) throw new RangeError('the union branch index is out of range');
      return reader(input);
    };
  }
  if (wanted.type === 'union') {
    // Prefer the branch with the writer's type over one that requires a promotion.
    const same = wanted.branches.filter((each) => branchName(each) === branchName(written));
    const branch = [...same, ...wanted.branches].find((each) => each === written || canRead(each, written));
    if (!branch) throw unreadable(written, wanted);
    const read = resolve(written, branch, context);
    const similar = wanted.branches.filter(isKeyed(branch) ? isKeyed : isScalarObject);
    if (similar.length < 2 || !similar.includes(branch)) return read;
    const mark = markFor(branch, isKeyed(branch));
    return (input) => setMark(read(input), mark);
  }
  if (wanted.type !== written.type) return promoted(written, wanted);
  switch (written.type) {
    case 'null':
      return () => null;
    case 'boolean':
      return (input) => input.byte() !== 0;
    case 'int':
    case 'long':
      return (input) => input.long();
    case 'float':
      return (input) => input.float();
    case 'double':
      return (input) => input.double();
    case 'string':
      return (input) => input.text();
    case 'bytes':
      return (input) => input.raw(input.length());
    case 'fixed':
      if (written.size !== (wanted as typeof written).size) throw unreadable(written, wanted);
      return (input) => input.raw(written.size);
    case 'enum':
      return symbolReader(written, wanted as EnumType);
    case 'array': {
      const read = resolve(written.items, (wanted as typeof written).items, context);
      return (input) => {
        const items: unknown[] = [];
        input.forEachItem(() => items.push(read(input)));
        return items;
      };
    }
    case 'map': {
      const read = resolve(written.values, (wanted as typeof written).values, context);
      return (input) => {
        const entries: [string, unknown][] = [];
        input.forEachItem(() => entries.push([input.text(), read(input)]));
        return Object.fromEntries(entries);
      };
    }
    case 'record':
      return resolvedReader(written, wanted as RecordType, context);
  }
}

function resolvedReader(written: RecordType, wanted: RecordType, context: Context): Reader {
  const isOf = (name: string) => (field: RecordType['fields'][number]) =>
    field.name === name || field.aliases.includes(name);
  const steps = written.fields.map(({ name, type }) => {
    const field = wanted.fields.find(isOf(name));
    return { name: field?.name, read: resolve(type, field?.type ?? type, context) };
  });
  const missing = wanted.fields.filter((field) => !written.fields.some(({ name }) => isOf(name)(field)));
  const withoutValue = missing.find((field) => field.default === undefined);
  if (withoutValue)
    throw new TypeError(
      `the field ${withoutValue.name} is missing from the writer schema, and has no default`,
    );
  const defaults = missing.map((field) => ({
    name: field.name,
    read: () => plainDefault(field.type, field.default as Json, context.logicalTypes),
  }));
  // The result has the field order of the reader schema.
  const names = wanted.fields.map(({ name }) => name);
  const read = recordReader(names, [...steps, ...defaults]);
  if (
    written.fields.some(({ type }) => type.type !== 'null' && type.type !== 'record' && type.type !== 'fixed')
  )
    return read;
  // An Avro record with only null, record or fixed fields may occupy zero bytes, so a tiny input could expand
  // into a huge number of objects. Count the fields toward the input's limit on decoded values.
  return (input) => {
    input.countValues(names.length);
    return read(input);
  };
}

function symbolReader(written: EnumType, wanted: EnumType): Reader {
  const symbols = written.symbols.map((symbol) =>
    wanted.symbols.includes(symbol) ? symbol : wanted.default,
  );
  return (input) => {
    const index = Number(input.long());
    const symbol = symbols[index];
    if (symbol === undefined)
      throw new RangeError(`the enum ${wanted.name} has no ${written.symbols[index] ?? index}`);
    return symbol;
  };
}

/** Applies Avro's type promotions: to a wider numeric type, and between string and bytes. */
function promoted(written: AvroType, wanted: AvroType): Reader {
  if (!canRead(wanted, written)) throw unreadable(written, wanted);
  if (written.type === 'string') return (input) => input.raw(input.length());
  if (written.type === 'bytes') return (input) => input.text();
  const read = readerOf(written, written);
  return wanted.type === 'long' ? read : (input) => Number(read(input));
}

const canRead = (wanted: AvroType, written: AvroType): boolean =>
  avroIncompatibilities({ type: wanted, references: [] }, { type: written, references: [] }).length === 0;

function unreadable(written: AvroType, wanted: AvroType): TypeError {
  const [why] = avroIncompatibilities({ type: wanted, references: [] }, { type: written, references: [] });
  return new TypeError(why ?? 'the value cannot be read with this schema');
}

function lazily(create: () => Reader): Reader {
  let reader: Reader | undefined;
  return (input) => {
    reader ??= create();
    return reader(input);
  };
}
