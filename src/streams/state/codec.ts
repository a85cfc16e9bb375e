/**
 * The format of state and of repartition topics. It is JSON, in which a value that JSON would alter is
 * written as `{"$": [type, content, notes]}`. Text with such values starts with `$`, so plain data needs no second
 * pass. Earlier releases ignore the notes, so they can read most of these values during a rolling upgrade.
 */

import { type Digits, digitsOf, rememberDigits } from '../../core/client/exact-json.ts';
import { isNodeBytes, nodeBytesOf } from '../../core/platform/node-bytes.ts';
import { avroBranch, rememberBranch } from '../../core/platform/record-names.ts';
import { base64Of, bytesOfBase64 } from '../../values/base64.ts';
import { Decimal } from '../../values/numbers.ts';
import { Interval, TimeValue } from '../../values/times.ts';

const DEPTH_MAX = 200;
const HEX = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0'));

/** Longer bytes are written as base64, which earlier releases cannot read. */
export const HEX_BYTES_MAX = 65_536;

type Fields = Record<string, unknown>;

/** What a serde knows about an object, apart from its contents. */
interface Notes {
  /** The branch of an Avro union. */
  readonly branch?: string;
  /** The text of JSON numbers that a double rounds. */
  readonly digits?: Digits;
  /** The values that the unset fields of a Protobuf message inherit. */
  readonly defaults?: Fields;
  /** True for the subclass of Uint8Array that Node.js has. */
  readonly buffer?: true;
}

export function isRecord(value: object): value is Fields {
  const prototype = Object.getPrototypeOf(value);
  // The last test accepts plain objects of another realm, such as a Jest sandbox.
  return prototype === Object.prototype || prototype === null || Object.getPrototypeOf(prototype) === null;
}

/** Returns the prototype of a Protobuf message that tracks which fields are set. It holds only default values. */
export function defaultsOf(value: object): Fields | undefined {
  const prototype = Object.getPrototypeOf(value);
  return '$typeName' in value && isRecord(prototype) && !Object.hasOwn(prototype, 'constructor')
    ? prototype
    : undefined;
}

const hasNotes = (value: object): boolean => avroBranch(value) !== undefined || digitsOf(value) !== undefined;

function notesOf(value: object): Notes | undefined {
  const defaults = isRecord(value) ? undefined : defaultsOf(value);
  if (!defaults && !hasNotes(value)) return undefined;
  const [branch, digits] = [avroBranch(value), digitsOf(value)];
  return { ...(branch && { branch }), ...(digits && { digits }), ...(defaults && { defaults }) };
}

function withNotes(value: object, { branch, digits, defaults, buffer }: Notes): object {
  if (buffer) return nodeBytesOf(value as Uint8Array);
  if (branch) rememberBranch(value, branch);
  if (digits) rememberDigits(value, digits);
  return defaults ? Object.setPrototypeOf(value, defaults) : value;
}

function unsupported(value: unknown): TypeError {
  const kind = typeof value === 'object' ? `an instance of ${value?.constructor?.name}` : `a ${typeof value}`;
  return new TypeError(
    `${kind} cannot be stored or repartitioned; convert it to primitives, plain objects, arrays, Date, Map, Set or Uint8Array`,
  );
}

function deeper(depth: number): number {
  if (depth < DEPTH_MAX) return depth + 1;
  throw new TypeError(
    `a value that is circular or over ${DEPTH_MAX} levels deep cannot be stored or repartitioned`,
  );
}

function survivesJson(value: unknown, depth: number): boolean {
  if (typeof value === 'string' || typeof value === 'boolean' || value === null) return true;
  if (typeof value === 'number') return Number.isFinite(value) && !Object.is(value, -0);
  if (typeof value !== 'object' || hasNotes(value)) return false;
  const next = deeper(depth);
  if (Array.isArray(value)) {
    for (let i = 0; i < value.length; i++) if (!survivesJson(value[i], next)) return false;
    return true;
  }
  if (!isRecord(value)) return false;
  for (const name in value) if (!survivesJson(value[name], next)) return false;
  return true;
}

function mapFields(fields: Fields, convert: (value: unknown) => unknown): Fields {
  // Spreading makes `__proto__` an own property, so assigning it cannot change the prototype.
  const result = { ...fields };
  for (const name in result) result[name] = convert(result[name]);
  return result;
}

const hexOf = (bytes: Uint8Array): string => Array.from(bytes, (byte) => HEX[byte]).join('');

function tag(value: unknown, depth: number): unknown {
  if (value === undefined) return { $: ['undefined'] };
  if (typeof value === 'bigint') return { $: ['bigint', `${value}`] };
  if (typeof value !== 'object' || value === null) {
    if (survivesJson(value, depth)) return value;
    if (typeof value === 'number') return { $: ['number', value === 0 ? '-0' : `${value}`] };
    throw unsupported(value);
  }
  const inner = (item: unknown) => tag(item, deeper(depth));
  const pair = (entry: unknown[]) => entry.map(inner);
  const notes = notesOf(value);
  if (notes && Array.isArray(value)) return { $: ['array', Array.from(value, inner), inner(notes)] };
  if (notes) return { $: ['object', Object.entries(value).map(pair), inner(notes)] };
  if (Array.isArray(value)) return Array.from(value, inner);
  if (value instanceof Date) return { $: ['date', inner(value.getTime())] };
  if (value instanceof Map) return { $: ['map', Array.from(value, pair)] };
  if (value instanceof Set) return { $: ['set', Array.from(value, inner)] };
  if (value instanceof Uint8Array) {
    const content = value.length > HEX_BYTES_MAX ? ['base64', base64Of(value)] : ['bytes', hexOf(value)];
    return { $: isNodeBytes(value) ? [...content, { buffer: true }] : content };
  }
  if (value instanceof Decimal) return { $: ['decimal', inner([value.unscaled, value.scale])] };
  if (value instanceof TimeValue) return { $: ['time', inner([value.kind, value.count, value.unit])] };
  if (value instanceof Interval) return { $: ['interval', [value.months, value.days, value.millis]] };
  if (!isRecord(value)) throw unsupported(value);
  return '$' in value ? { $: ['object', Object.entries(value).map(pair)] } : mapFields(value, inner);
}

const REVIVERS: Readonly<Record<string, (content: never) => unknown>> = {
  undefined: () => undefined,
  bigint: BigInt,
  number: Number,
  date: (time: number) => new Date(time),
  map: (entries: [unknown, unknown][]) => new Map(entries),
  set: (items: unknown[]) => new Set(items),
  decimal: (parts: ConstructorParameters<typeof Decimal>) => new Decimal(...parts),
  time: (parts: ConstructorParameters<typeof TimeValue>) => new TimeValue(...parts),
  interval: (parts: ConstructorParameters<typeof Interval>) => new Interval(...parts),
  object: Object.fromEntries,
  array: (items: unknown[]) => items,
  base64: (text: string) => bytesOfBase64(text)?.slice(),
  bytes: (hex: string) =>
    new Uint8Array(hex.length / 2).map((_, i) => Number.parseInt(hex.slice(2 * i, 2 * i + 2), 16)),
};

function untag(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map(untag);
  if (!('$' in value)) return mapFields(value as Fields, untag);
  const [type, content, notes] = value.$ as [string, unknown, unknown];
  if (!Object.hasOwn(REVIVERS, type)) throw new TypeError('the stored value has an unknown type');
  const revived = REVIVERS[type](untag(content) as never);
  return notes ? withNotes(revived as object, untag(notes) as Notes) : revived;
}

/** @throws TypeError if the value would not be restored exactly */
export function encodeState(value: unknown): string {
  // The negative depth leaves room for the arrays that operators wrap around a value that `copy` accepted.
  return survivesJson(value, -8) ? JSON.stringify(value) : `$${JSON.stringify(tag(value, -8))}`;
}

export function decodeState(text: string): unknown {
  return text[0] === '$' ? untag(JSON.parse(text.slice(1))) : JSON.parse(text);
}

/**
 * Makes a deep copy. Values are copied on their way into and out of a store, so that application code cannot
 * change state without the changelog recording it.
 * @throws TypeError if the value cannot be stored
 */
export function copy<T>(value: T): T {
  return copyAt(value, 0) as T;
}

function copyAt(value: unknown, depth: number): unknown {
  if (typeof value === 'function' || typeof value === 'symbol') throw unsupported(value);
  if (typeof value !== 'object' || value === null) return value;
  const next = deeper(depth);
  if (Array.isArray(value)) {
    const items = value.map((item) => copyAt(item, next));
    return hasNotes(value) ? withNotes(items, notesOf(value) as Notes) : items;
  }
  const isPlain = isRecord(value);
  if (isPlain || defaultsOf(value)) {
    const result: Fields = { ...value };
    for (const name in result) {
      const field = result[name];
      if (typeof field !== 'string' && typeof field !== 'number') result[name] = copyAt(field, next);
    }
    return isPlain && !hasNotes(value) ? result : withNotes(result, notesOf(value) as Notes);
  }
  if (value instanceof Uint8Array) return isNodeBytes(value) ? nodeBytesOf(value) : new Uint8Array(value);
  // The logical types of schemas are immutable.
  if (value instanceof Decimal || value instanceof TimeValue || value instanceof Interval) return value;
  if (value instanceof Date) return new Date(value.getTime());
  if (value instanceof Set) return new Set(Array.from(value, (item) => copyAt(item, next)));
  if (value instanceof Map)
    return new Map(Array.from(value, ([key, item]) => [copyAt(key, next), copyAt(item, next)]));
  throw unsupported(value);
}
