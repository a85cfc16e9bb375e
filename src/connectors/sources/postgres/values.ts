/** Decodes PostgreSQL's text output into the typed value model. Snapshots and changes share these decoders. */

import { ValueError } from '../../../values/errors.ts';
import { excerpt, parseJson } from '../../../values/json.ts';
import { Decimal, isNumberText, numberOfText } from '../../../values/numbers.ts';
import { NANOS_PER, TimeValue } from '../../../values/times.ts';
import type { Value } from '../../../values/value.ts';
import type { Column } from './pgoutput.ts';

export interface DataType {
  /** The name of a built-in type. It is empty for other types. */
  readonly name: string;
  /** True for `citext`. */
  readonly isCaseless?: boolean;
  /** The base type of a domain, or 0. */
  readonly base: number;
  /** The modifier of a domain's base type, or the scale of `money`. */
  readonly modifier: number;
  /** The element type of an array, or 0. */
  readonly element: number;
  readonly delimiter: string;
  readonly attributes: readonly Column[];
  /** Is called with each value of an enum. */
  readonly onValue?: (label: string) => void;
}

export interface Dialect {
  readonly format: 'debezium' | 'rows';
  readonly times: 'epoch' | 'iso';
  readonly jsonNull: 'reject' | 'allow';
}

/** @throws ValueError if the value has no exact representation */
export type Decoder = (text: string) => Value;

const DIMENSIONS_MAX = 6;
const asText: Decoder = (text) => text;

/** A type without a decoder of its own keeps PostgreSQL's text, which is always exact. */
export function decoderOf(
  types: ReadonlyMap<number, DataType>,
  oid: number,
  modifier: number,
  dialect: Dialect,
): Decoder {
  const type = types.get(oid);
  if (!type) return asText;
  const { onValue } = type;
  if (onValue)
    return (text) => {
      onValue(text);
      return text;
    };
  if (type.base) return decoderOf(types, type.base, type.modifier, dialect);
  if (type.element) {
    const element = decoderOf(types, type.element, modifier, dialect);
    const hasLists = mayBeList(types, type.element, dialect);
    return (text) => {
      // Elements that start with a brace are quoted.
      if (hasLists && text.startsWith('{{'))
        throw new ValueError(
          '',
          'the array has several dimensions, which would look like lists in its elements; for JSON, set format: debezium',
        );
      return arrayOf(text, type.delimiter, element);
    };
  }
  if (type.attributes.length > 0) {
    const attributes = type.attributes.map(
      (each) => [each.name, decoderOf(types, each.type, each.modifier, dialect)] as const,
    );
    return (text) => compositeOf(text, attributes);
  }
  return (
    (dialect.format === 'debezium' && debeziumDecoder(type, modifier, dialect)) || plainDecoder(type, dialect)
  );
}

function mayBeList(types: ReadonlyMap<number, DataType>, oid: number, dialect: Dialect): boolean {
  const { base = 0, element = 0, name = '' } = types.get(oid) ?? {};
  if (base) return mayBeList(types, base, dialect);
  return element !== 0 || (dialect.format === 'rows' && ['json', 'jsonb'].includes(name));
}

function plainDecoder({ name, modifier }: DataType, { jsonNull }: Dialect): Decoder {
  switch (name) {
    case 'bool':
      return (text) => text === 't';
    case 'int2':
    case 'int4':
    case 'oid':
    case 'float4':
    case 'float8':
      return Number;
    case 'int8':
      return numberOfText;
    case 'money':
      // Symbols and separators depend on lc_monetary. Overriding that setting would change the scale.
      return (text) =>
        new Decimal(BigInt(text.replace(/\D/g, '')) * (/[-(]/.test(text) ? -1n : 1n), modifier);
    case 'json':
    case 'jsonb':
      return (text) => {
        const value = parseJson(text);
        if (value !== null || jsonNull === 'allow') return value;
        throw new ValueError(
          '',
          'a JSON null would look like SQL NULL; set jsonNull: allow, or format: debezium, or adopt edition 2027',
        );
      };
    case 'date':
    case 'timestamp':
    case 'timestamptz':
      return (text) => (isInfinite(text) ? text : timeOf(text));
    default:
      return asText;
  }
}

const DEBEZIUM_NUMERICS: Readonly<Record<string, string>> = {
  NaN: 'NAN',
  Infinity: 'POSITIVE_INFINITY',
  '-Infinity': 'NEGATIVE_INFINITY',
};

/** The encodings of Debezium with `decimal.handling.mode=string` and `interval.handling.mode=string`. */
function debeziumDecoder({ name }: DataType, modifier: number, { times }: Dialect): Decoder | undefined {
  switch (name) {
    case 'numeric':
      return (text) => (isNumberText(text) ? text : (DEBEZIUM_NUMERICS[text] ?? text));
    case 'bytea':
      return (text) => Buffer.from(text.slice(2), 'hex').toString('base64');
    case 'json':
    case 'jsonb':
      return asText;
    case 'interval':
      return withAllUnits;
    case 'timestamptz':
      return (text) => {
        if (isInfinite(text)) return text;
        const iso = isoYear(text);
        const space = iso.indexOf(' ');
        const time = iso.slice(space + 1, -'+00'.length);
        return `${iso.slice(0, space)}T${time}${'00:00:00.000000'.slice(time.length)}Z`;
      };
    case 'date':
    case 'time':
    case 'timestamp': {
      const unit = name === 'date' ? 'days' : modifier >= 0 && modifier <= 3 ? 'millis' : 'micros';
      return times === 'epoch' ? (text) => numberOfText(String(countOf(text, unit))) : undefined;
    }
    default:
      return undefined;
  }
}

const isInfinite = (text: string): boolean => text.endsWith('infinity');

/** ISO 8601 counts 1 BC as the year 0, and requires a sign outside the years 0 to 9999. */
function isoYear(text: string): string {
  const end = text.indexOf('-');
  if (!text.endsWith(' BC')) return end > 4 ? `+${text}` : text;
  const year = Number(text.slice(0, end)) - 1;
  return `${year > 0 ? '-' : ''}${String(year).padStart(4, '0')}${text.slice(end, -' BC'.length)}`;
}

function timeOf(text: string): TimeValue {
  const time = TimeValue.parse(isoYear(text));
  if (!time) throw new ValueError('', `${excerpt(text)} is not a date or time`);
  return time;
}

function countOf(text: string, unit: 'days' | 'millis' | 'micros'): bigint {
  const end = unit === 'days' ? 2n ** 31n : 2n ** 63n;
  if (isInfinite(text)) return text === 'infinity' ? end - 1n : -end + (unit === 'days' ? 1n : 0n);
  const count = (text === '24:00:00' ? NANOS_PER.days : timeOf(text).nanos) / NANOS_PER[unit];
  if (count >= end - 1n)
    throw new ValueError('', `${text} is beyond the range of Debezium's numbers; set times: iso`);
  return count;
}

const INTERVAL = /^P(?:(-?\d+)Y)?(?:(-?\d+)M)?(?:(-?\d+)D)?(?:T(?:(-?\d+)H)?(?:(-?\d+)M)?(?:(-?[\d.]+)S)?)?$/;

function withAllUnits(text: string): string {
  const match = INTERVAL.exec(text);
  if (!match) return text;
  const [, years = 0, months = 0, days = 0, hours = 0, minutes = 0, seconds = 0] = match;
  return `P${years}Y${months}M${days}DT${hours}H${minutes}M${seconds}S`;
}

function arrayOf(text: string, delimiter: string, decode: Decoder): Value {
  if (text.startsWith('['))
    throw new ValueError('', `a list cannot keep the lower bound of the array ${excerpt(text)}`);
  const scanner = new Scanner(text);
  const list = (depth: number): Value[] => {
    const items: Value[] = [];
    if (scanner.skip('}')) return items;
    do {
      if (depth < DIMENSIONS_MAX && scanner.skip('{')) items.push(list(depth + 1));
      else items.push(scanner.item(`${delimiter}}`, 'NULL', decode));
    } while (scanner.skip(delimiter));
    scanner.expect('}');
    return items;
  };
  scanner.expect('{');
  return list(1);
}

function compositeOf(text: string, attributes: readonly (readonly [string, Decoder])[]): Value {
  const scanner = new Scanner(text);
  const items = attributes.map((_, at) => {
    scanner.expect(at === 0 ? '(' : ',');
    return scanner.item(',)', '', asText);
  });
  scanner.expect(')');
  return new Map(
    attributes.map(([name, decode], at) => [name, items[at] === null ? null : decode(String(items[at]))]),
  );
}

/** Reads the output of arrays and composite types, in which all white space is significant. */
class Scanner {
  readonly #text: string;
  #at = 0;

  constructor(text: string) {
    this.#text = text;
  }

  skip(mark: string): boolean {
    const isNext = this.#text[this.#at] === mark;
    if (isNext) this.#at++;
    return isNext;
  }

  expect(mark: string): void {
    if (!this.skip(mark))
      throw new ValueError('', `${excerpt(this.#text)} does not match the current definition of its type`);
  }

  item(terminators: string, nullText: string, decode: Decoder): Value {
    const text = this.#text;
    const start = this.#at;
    if (!this.skip('"')) {
      while (this.#at < text.length && !terminators.includes(text.charAt(this.#at))) this.#at++;
      const plain = text.slice(start, this.#at);
      return plain === nullText ? null : decode(plain);
    }
    for (; this.#at < text.length; this.#at++) {
      if (text[this.#at] === '\\' || text.startsWith('""', this.#at)) this.#at++;
      else if (text[this.#at] === '"') break;
    }
    this.expect('"');
    return decode(text.slice(start + 1, this.#at - 1).replace(/[\\"](.)/gs, '$1'));
  }
}
