/** Exact numbers, and conversions that return undefined instead of rounding. */

import { consoleLogger, warnOnce } from '../core/platform/logging/console-logger.ts';
import { registerTwin } from '../core/platform/process/twin-classes.ts';

/** A JSON number whose text a JavaScript number does not reproduce, such as `1.0` or `9007199254740993`. */
export class NumberLiteral {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }

  toString(): string {
    return this.text;
  }
}
registerTwin('NumberLiteral', NumberLiteral);

/**
 * The maximum number of digits in a decimal, which bounds the cost of parsing a short text such as
 * `1e1000000000`. Doubles need up to 1,074 digits, and PostgreSQL columns declare up to 1,000.
 */
export const DIGITS_MAX = 10_000;

const NUMBER = /^(-?)(0|[1-9]\d*)(?:\.(\d+))?(?:[eE]([+-]?\d+))?$/;

/** Whether a text is a number in JSON's syntax (RFC 8259, section 6). `007` and `1,5` are not. */
export const isNumberText = (text: string): boolean => NUMBER.test(text);

const JOINED =
  'The operators + and == treat a Decimal as text, so 19.99 + 5.00 is "19.995.00". Use plus or compare, and toString or a template literal for text';
const ROUNDED =
  'A Decimal was rounded by an operator or by Number. Use compare, plus, minus and times, or parseFloat to round it';

/** An exact decimal number, equal to `unscaled * 10 ** -scale`. Serdes use it when `logicalTypes` is set. */
export class Decimal {
  /** The digits without the decimal point: `1999n` for 19.99. */
  readonly unscaled: bigint;
  /** The number of digits after the decimal point. */
  readonly scale: number;

  /** Creates a decimal: `new Decimal(1999n, 2)` is 19.99. The scale must not be negative. */
  constructor(unscaled: bigint, scale: number) {
    this.unscaled = unscaled;
    this.scale = scale;
  }

  /** Reads a number in JSON's syntax. Returns undefined for other text, and beyond 10,000 digits. */
  static parse(text: string): Decimal | undefined {
    const match = text.length <= DIGITS_MAX ? NUMBER.exec(text) : null;
    if (!match) return undefined;
    const [, sign, whole, fraction = '', exponent = '0'] = match;
    const scale = fraction.length - Number(exponent);
    if (Math.abs(scale) > DIGITS_MAX) return undefined;
    const unscaled = BigInt(`${sign}${whole}${fraction}`);
    return scale < 0 ? new Decimal(unscaled * 10n ** BigInt(-scale), 0) : new Decimal(unscaled, scale);
  }

  /**
   * Converts a number, a bigint or the text of a number. A number counts as the digits that it prints.
   * @throws TypeError for any other value, including NaN and the infinities
   */
  static from(value: number | bigint | string | Decimal): Decimal {
    if (value instanceof Decimal) return value;
    if (typeof value === 'bigint' || Number.isSafeInteger(value)) return new Decimal(BigInt(value), 0);
    const parsed = (typeof value === 'string' || typeof value === 'number') && Decimal.parse(`${value}`);
    if (parsed) return parsed;
    const type = typeof value === 'string' ? 'other text' : `a value of type ${typeof value}`;
    throw new TypeError(
      `expected a finite number, a bigint, a Decimal or text such as "19.90", but got ${typeof value === 'number' || value == null ? value : type}`,
    );
  }

  /** Reads big-endian two's complement, as Avro, Parquet and Kafka Connect store decimals. */
  static fromBytes(bytes: Uint8Array, scale: number): Decimal {
    if (bytes.length > DIGITS_MAX) throw new RangeError(`a decimal is longer than ${DIGITS_MAX} bytes`);
    let hex = '0x0';
    for (const byte of bytes) hex += byte.toString(16).padStart(2, '0');
    return new Decimal(BigInt.asIntN(8 * bytes.length, BigInt(hex)), scale);
  }

  /** The number of digits of the unscaled value. */
  get precision(): number {
    return String(this.unscaled < 0n ? -this.unscaled : this.unscaled).length;
  }

  /** Adds exactly. The result has the larger of the two scales. */
  plus(other: number | bigint | string | Decimal): Decimal {
    const term = Decimal.from(other);
    const scale = Math.max(this.scale, term.scale);
    const [a, b] = [this.withScale(scale), term.withScale(scale)] as Decimal[];
    return new Decimal(a.unscaled + b.unscaled, scale);
  }

  /** Subtracts exactly. The result has the larger of the two scales. */
  minus(other: number | bigint | string | Decimal): Decimal {
    const { unscaled, scale } = Decimal.from(other);
    return this.plus(new Decimal(-unscaled, scale));
  }

  /** Multiplies exactly. The scale of the result is the sum of the two scales. */
  times(other: number | bigint | string | Decimal): Decimal {
    const { unscaled, scale } = Decimal.from(other);
    return new Decimal(this.unscaled * unscaled, this.scale + scale);
  }

  /** Returns -1 if this number is smaller than the other, 0 if they are equal, and otherwise 1. */
  compare(other: number | bigint | string | Decimal): number {
    return Math.sign(Number(this.minus(other).unscaled));
  }

  /** Returns the same number with another scale, or undefined if digits would be lost. */
  withScale(scale: number): Decimal | undefined {
    if (scale === this.scale) return this;
    const factor = 10n ** BigInt(Math.abs(scale - this.scale));
    if (scale > this.scale) return new Decimal(this.unscaled * factor, scale);
    return this.unscaled % factor === 0n ? new Decimal(this.unscaled / factor, scale) : undefined;
  }

  /**
   * Encodes the unscaled value as big-endian two's complement, in as few bytes as possible but at least
   * `lengthMin`.
   */
  toBytes(lengthMin = 1): Uint8Array {
    const magnitude = this.unscaled < 0n ? ~this.unscaled : this.unscaled;
    const length = Math.max(lengthMin, (magnitude.toString(2).length >> 3) + 1);
    const hex = BigInt.asUintN(8 * length, this.unscaled)
      .toString(16)
      .padStart(2 * length, '0');
    return Uint8Array.from({ length }, (_, at) => Number.parseInt(hex.slice(2 * at, 2 * at + 2), 16));
  }

  /** Formats the number with exactly `scale` decimal places and no exponent. */
  toString(): string {
    if (this.scale === 0) return String(this.unscaled);
    const isNegative = this.unscaled < 0n;
    const digits = String(isNegative ? -this.unscaled : this.unscaled).padStart(this.scale + 1, '0');
    return `${isNegative ? '-' : ''}${digits.slice(0, -this.scale)}.${digits.slice(-this.scale)}`;
  }

  /**
   * Makes `<`, `>` and `Number` use the value instead of its text. The operator `+` still joins text, because
   * JavaScript converts a decimal in the same way for `'$' + a` and for `a + b`. That, and rounding, log a warning.
   */
  [Symbol.toPrimitive](hint: string): string | number {
    const text = this.toString();
    if (hint === 'default') warnOnce(consoleLogger, {}, JOINED);
    if (hint !== 'number') return text;
    if (floatOf(this, 64) === undefined) warnOnce(consoleLogger, {}, ROUNDED);
    return Number(text);
  }

  /** Returns the same text as `toString`, so that `JSON.stringify` loses no digits. */
  toJSON(): string {
    return this.toString();
  }
}
registerTwin('Decimal', Decimal);

export type Numeric = number | bigint | NumberLiteral | Decimal;

export const isNumeric = (value: unknown): value is Numeric =>
  typeof value === 'number' ||
  typeof value === 'bigint' ||
  value instanceof NumberLiteral ||
  value instanceof Decimal;

/**
 * Parses a JSON number. Returns a JavaScript number if it reproduces the text exactly, and a `NumberLiteral`
 * otherwise.
 */
export function numberOfText(text: string): number | NumberLiteral {
  const number = Number(text);
  const isSame = String(number) === text && (Math.abs(number) <= Number.MAX_SAFE_INTEGER || /e/.test(text));
  return isSame ? number : new NumberLiteral(text);
}

/** Converts a number to a `Decimal`. Returns undefined for NaN and the infinities. */
export function decimalOf(value: Numeric): Decimal | undefined {
  if (value instanceof Decimal) return value;
  return typeof value === 'bigint' ? new Decimal(value, 0) : Decimal.parse(String(value));
}

/** Returns a number for a safe integer, and a bigint otherwise. */
export function compactInteger(value: bigint): number | bigint {
  const number = Number(value);
  return Number.isSafeInteger(number) ? number : value;
}

/** Converts a number to an integer. Returns undefined if it is not a whole number. */
export function integerOf(value: Numeric): number | bigint | undefined {
  // Adding zero turns -0 into 0.
  if (typeof value === 'number' && Number.isSafeInteger(value)) return value + 0;
  const whole = decimalOf(value)?.withScale(0);
  return whole && compactInteger(whole.unscaled);
}

/** The number with the fewest digits that is stored as the same 32-bit float: 0.1 rather than 0.10000000149011612. */
export function shortestFloat32(value: number): number {
  const stored = Math.fround(value);
  if (stored === 0 || !Number.isFinite(stored)) return stored;
  for (let digits = 1; digits < 9; digits++) {
    const candidate = Number(stored.toPrecision(digits));
    if (Math.fround(candidate) === stored) return candidate;
  }
  return Number(stored.toPrecision(9));
}

/** The largest argument that `Number.prototype.toPrecision` accepts. */
const PRECISION_MAX = 100;

/**
 * Converts a number to a float, or returns undefined if digits would be lost. The conversion counts as exact
 * if the float prints the same digits at the same precision: 0.1 fits a double, and 9007199254740993 does
 * not.
 */
export function floatOf(value: Numeric, bits: 32 | 64): number | undefined {
  if (typeof value === 'number' && (bits === 64 || !Number.isFinite(value) || value === 0)) return value;
  const nearest = Number(String(value));
  const stored = bits === 32 ? Math.fround(nearest) : nearest;
  const shortest = bits === 32 ? shortestFloat32(stored) : stored;
  if (shortest === value) return shortest;
  const exact = decimalOf(value);
  if (!exact || !Number.isFinite(stored)) return undefined;
  const equals = (text: string) => Decimal.parse(text)?.withScale(exact.scale)?.unscaled === exact.unscaled;
  const digits = Math.min(PRECISION_MAX, significantDigits(exact));
  // Also accept the digits that Python and Java print. They round ties to even (the float 3940122.25 prints
  // as 3940122.2), while JavaScript rounds ties up.
  const tie = stored
    .toExponential(digits)
    .replace(/([02468]\.?)5e/, '$1e')
    .replace('.e', 'e');
  return [String(shortest), String(stored), stored.toPrecision(digits), tie].some(equals)
    ? shortest
    : undefined;
}

function significantDigits({ unscaled }: Decimal): number {
  const digits = String(unscaled < 0n ? -unscaled : unscaled);
  let count = digits.length;
  while (count > 1 && digits[count - 1] === '0') count--;
  return count;
}
