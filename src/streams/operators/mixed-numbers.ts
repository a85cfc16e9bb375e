/** Exact arithmetic on numbers and bigints. One field of a JSON topic has both, depending on the size of each value. */

export type Numeric = number | bigint;

/**
 * JSON leaves a long integer a number if the number prints the same digits. Those digits are its value, although the
 * double behind them differs: `BigInt(1798540000123456800)` ends in 768.
 */
function bigintOf(integer: Numeric): bigint {
  if (typeof integer === 'bigint') return integer;
  return Number.isSafeInteger(integer) || Math.abs(integer) >= 1e21 ? BigInt(integer) : BigInt(`${integer}`);
}

const isInteger = (value: Numeric): boolean => typeof value === 'bigint' || Number.isInteger(value);

/** Returns a negative number if `a` is smaller than `b`, 0 if they are equal, and otherwise a positive one. */
export function compare(a: Numeric, b: Numeric): number {
  if (typeof a !== typeof b && isInteger(a) && isInteger(b)) return compare(bigintOf(a), bigintOf(b));
  return a < b ? -1 : a > b ? 1 : 0;
}

/**
 * Two numbers are added as floating-point numbers. A bigint makes the sum of two integers an exact bigint.
 * @throws RangeError for a fraction and a bigint that a number would round, since neither type holds their sum
 */
export function plus(a: Numeric, b: Numeric): Numeric {
  if (typeof a === 'number' && typeof b === 'number') return a + b;
  if (isInteger(a) && isInteger(b)) return bigintOf(a) + bigintOf(b);
  if (Number.isSafeInteger(Number(typeof a === 'bigint' ? a : b))) return Number(a) + Number(b);
  throw new RangeError(
    `neither a number nor a bigint holds the sum of ${a} and ${b}; convert the values with Number() to round it`,
  );
}

/** Divides before it converts, so that a large total is not rounded first. */
export function quotient(total: Numeric, count: number): number {
  if (typeof total === 'number' || Number.isSafeInteger(Number(total))) return Number(total) / count;
  return Number(total / BigInt(count)) + Number(total % BigInt(count)) / count;
}
