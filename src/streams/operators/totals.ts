/** Exact sums and means. A number counts as the digits that it prints, so 0.1 + 0.2 is 0.3. */

import { compactInteger, Decimal } from '../../values/numbers.ts';

/** A value that can be added exactly. Text must be a number, such as "19.90". `sum` and `mean` also take "NaN", "Infinity" and "-Infinity". */
export type Summable = number | bigint | string | Decimal;

/** PostgreSQL's special numbers, and their entries in the terms of a `Total`. */
const SPECIAL_KINDS: ReadonlyMap<unknown, string> = new Map([
  ['NaN', '?0'],
  ['Infinity', '+0'],
  ['-Infinity', '-0'],
]);

export const isSpecial = (value: unknown): boolean => SPECIAL_KINDS.has(value);

/**
 * Converts a value to a `Decimal`, for exact arithmetic with `plus`, `minus`, `times` and `compare`.
 * @throws TypeError if the value is not a finite number
 */
export function decimal(value: Summable): Decimal {
  if (!isSpecial(value)) return Decimal.from(value);
  throw new TypeError(
    `decimal() cannot convert "${value}"; return that text unchanged, which sum and mean accept, or filter out the row`,
  );
}

/**
 * Returns the text of a number without trailing zeros, like PostgreSQL's `trim_scale`, so that "1.5" and "1.50" are
 * the same key or distinct value. Null and undefined give null.
 * @throws TypeError if the value is not a number
 */
export function trimScale(value: Summable | null | undefined): string | null {
  if (value === null || value === undefined) return null;
  const text = `${isSpecial(value) ? value : decimal(value)}`;
  return text.includes('.') ? text.replace(/\.?0+$/, '') : text;
}

/**
 * A sum, and how many of its terms have each type and scale, as in `{ s2: 5 }` for five texts with two decimal places.
 * The type and scale of a result therefore depend only on the current terms.
 */
export type Total = readonly [sum: Decimal, terms: Readonly<Record<string, number>>];

export const NO_TERMS: Total = [new Decimal(0n, 0), {}];

/** The first letter of number, bigint, string or object, or `f` for a number from 2^53 on. Stored totals have these letters. */
type TermType = 'n' | 'b' | 's' | 'o' | 'f';

const typeOf = (term: Summable): TermType =>
  typeof term === 'number' && Math.abs(term) > Number.MAX_SAFE_INTEGER ? 'f' : ((typeof term)[0] as TermType);

/** Adds a term, or with a sign of -1 removes one. */
export function withTerm([sum, terms]: Total, term: Summable, sign: 1 | -1): Total {
  const special = SPECIAL_KINDS.get(term);
  const exact = decimal(special ? 0 : term);
  const kind = special ?? `${typeOf(term)}${exact.scale}`;
  const next = sign > 0 ? sum.plus(exact) : sum.minus(exact);
  const count = (terms[kind] ?? 0) + sign;
  if (count !== 0) return [next, { ...terms, [kind]: count }];
  const { [kind]: _, ...rest } = terms;
  const scale = Math.max(0, ...Object.keys(rest).map((other) => Number(other.slice(1))));
  return [next.withScale(scale) ?? next, rest];
}

export function mergeTotals(a: Total, b: Total): Total {
  const terms = { ...a[1] };
  for (const kind in b[1]) terms[kind] = (terms[kind] ?? 0) + b[1][kind];
  return [a[0].plus(b[0]), terms];
}

function has(terms: Total[1], type: TermType): boolean {
  for (const kind in terms) if (kind[0] === type) return true;
  return false;
}

/** Returns the sum, which is also the mean, if a term is not finite. */
function specialOf(terms: Total[1]): string | undefined {
  const present = [...SPECIAL_KINDS].filter(([, kind]) => kind in terms);
  return present.length > 1 ? 'NaN' : (present[0]?.[0] as string | undefined);
}

/** From here on a number prints an exponent, so JSON never reads the digits of an integer as one. */
const PRINTED_INTEGER_LIMIT = 10n ** 21n;

/**
 * A column of long integers arrives as numbers wherever a number prints the same digits, also beyond 2^53. Their sum
 * may need a bigint. Only a sum that so many integers cannot reach must contain a float, and is rounded.
 */
function sumOfWholeNumbers(sum: bigint, { n0: short = 0, f0: long = 0 }: Total[1]): number | bigint {
  if (long === 0) return compactInteger(sum);
  const limit = BigInt(long) * PRINTED_INTEGER_LIMIT + BigInt(short) * 2n ** 53n;
  const nearest = Number(sum);
  return -limit < sum && sum < limit && `${nearest}` !== `${sum}` ? sum : nearest;
}

/** Returns the sum in the most exact type among its terms, or null if it has none. */
export function sumOf([sum, terms]: Total): Summable | null {
  if (Object.keys(terms).length === 0) return null;
  const special = specialOf(terms);
  if (special) return special;
  if (has(terms, 'o')) return sum;
  if (has(terms, 's')) return `${sum}`;
  if (sum.scale === 0 && has(terms, 'b')) return sum.unscaled;
  return sum.scale === 0 ? sumOfWholeNumbers(sum.unscaled, terms) : Number(`${sum}`);
}

/** Rounds half away from zero. */
function divided({ unscaled, scale: given }: Decimal, count: number, scale: number): Decimal {
  const twice = (2n * unscaled * 10n ** BigInt(scale - given)) / BigInt(count);
  return new Decimal((twice + (twice < 0n ? -1n : 1n)) / 2n, scale);
}

/** Returns the position and the value of a number's first digit in base 10,000. */
function leadingOf(number: Decimal): [position: number, digit: number] {
  if (number.unscaled === 0n) return [0, 0];
  const digits = `${number.unscaled}`.replace('-', '');
  const exponent = digits.length - number.scale - 1;
  const position = Math.floor(exponent / 4);
  return [position, Number(`${digits}000`.slice(0, exponent - 4 * position + 1))];
}

/** Enough further digits that converting the quotient of any count to a number is the only rounding that shows. */
const NUMBER_GUARD_DIGITS = 40;

/** The mean of decimals has the decimal places of PostgreSQL's `avg`, which gives at least 16 significant digits. */
export function meanOf([sum, terms]: Total, count: number): Summable {
  const special = specialOf(terms);
  if (special) return special;
  if (!has(terms, 'o') && !has(terms, 's'))
    return Number(`${divided(sum, count, sum.scale + NUMBER_GUARD_DIGITS)}`);
  const [a, b] = [leadingOf(sum), leadingOf(decimal(count))];
  const position = a[0] - b[0] - (a[1] <= b[1] ? 1 : 0);
  const mean = divided(sum, count, Math.max(16 - 4 * position, sum.scale));
  return has(terms, 'o') ? mean : `${mean}`;
}
