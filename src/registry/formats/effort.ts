/**
 * Bounds the work that schemas cause. A few kilobytes can refer to megabytes, and pairs of types can be far more than
 * the types themselves. So code whose cost is not linear in its own input calls `spend` before it does the work.
 *
 * The budget is ambient: all of that code is synchronous, and clients run the same parsers without a budget.
 */

export interface SchemaLimits {
  /** `registry.workMax`. One unit is about the work of parsing one character of an Avro schema. */
  readonly workMax: number;
  /** `limits.regexSizeMax`. */
  readonly regexSizeMax?: number;
}

/** A limit on work is exceeded. The message names it. */
export class TooExpensive extends Error {
  override readonly name = 'TooExpensive';
}

let limits: SchemaLimits = { workMax: Number.POSITIVE_INFINITY };
let spent = 0;
let spareSpent = 0;

/** Runs a synchronous job with its own budget. @throws TooExpensive */
export function withLimits<Result>(jobLimits: SchemaLimits, job: () => Result): Result {
  const outer = { limits, spent, spareSpent };
  limits = jobLimits;
  spent = 0;
  spareSpent = 0;
  try {
    return job();
  } catch (cause) {
    // The nesting of each schema is limited, but a chain of references adds it up.
    if (cause instanceof RangeError && cause.message.includes('call stack'))
      throw new TooExpensive('the schema and its references are nested too deeply', { cause });
    throw cause;
  } finally {
    ({ limits, spent, spareSpent } = outer);
  }
}

/** Runs an optional job. All such jobs of a request share an extra half of its limit; undefined once that is spent. */
export function withSpareWork<Result>(job: () => Result): Result | undefined {
  const outerSpent = spent;
  spent = limits.workMax / 2 + spareSpent;
  const start = spent;
  try {
    return job();
  } catch (error) {
    if (error instanceof TooExpensive) return undefined;
    throw error;
  } finally {
    spareSpent += spent - start;
    spent = outerSpent;
  }
}

export function spend(units: number): void {
  spent += units;
  if (spent > limits.workMax)
    throw new TooExpensive(
      `the request needs more work than registry.workMax (${limits.workMax}) allows; use smaller or fewer schemas, or raise it`,
    );
}

/** Names of ordinary length are paid for by the text that contains them. */
const FREE_NAME_LENGTH = 100;

/** Pays for a name that was joined from parts: one long namespace makes every name within it long. */
export function spendOnName(name: string): string {
  spend(Math.max(0, name.length - FREE_NAME_LENGTH));
  return name;
}

/** Pays for copying or comparing a text, which every level of nesting may do again. */
export function spendOnText(text: string): string {
  spend(text.length / 32);
  return text;
}

export const regexSizeMax = (): number | undefined => limits.regexSizeMax;

/** Enough to see what is wrong. */
export const OBSTACLES_MAX = 100;
const OBSTACLE_LENGTH_MAX = 1_000;
const MAX_STEPS = 100_000;
const MAX_DEPTH = 500;

class TooComplex extends Error {}

/** Limits one comparison of two schemas. Beyond it they count as incompatible. */
export class Effort {
  #steps = 0;
  #depth = 0;

  /** Compares, and tells so if it would take too long. */
  static limit(compare: (effort: Effort) => readonly string[]): readonly string[] {
    try {
      return compare(new Effort())
        .slice(0, OBSTACLES_MAX)
        .map((obstacle) => abridged(spendOnText(obstacle), OBSTACLE_LENGTH_MAX));
    } catch (error) {
      if (error instanceof TooComplex) return ['schema: too complex to be compared'];
      throw error;
    }
  }

  /** One step, which may consist of others. */
  step<Result>(run: () => Result): Result {
    spend(10);
    this.#steps++;
    this.#depth++;
    if (this.#steps > MAX_STEPS || this.#depth > MAX_DEPTH) throw new TooComplex();
    const result = run();
    this.#depth--;
    return result;
  }
}

/** The first obstacles, each once. */
export const distinctObstacles = (obstacles: readonly string[]): readonly string[] => [
  ...new Set(obstacles.slice(0, OBSTACLES_MAX).map(spendOnText)),
];

/** Keeps the beginning and the end of a long message: the place, and the reason. */
export const abridged = (text: string, lengthMax: number): string =>
  text.length <= lengthMax ? text : `${text.slice(0, lengthMax / 2)}...${text.slice(-lengthMax / 2)}`;

/** The first of many names, for a message. */
export function enumerate(names: readonly string[]): string {
  const rest = names.length - 10;
  return spendOnText(`${names.slice(0, 10).join(', ')}${rest > 0 ? ` and ${rest} more` : ''}`);
}
