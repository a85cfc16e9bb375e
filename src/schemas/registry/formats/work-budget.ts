/**
 * Bounds the CPU time spent on schemas. A small schema can reference megabytes of others, and a comparison
 * can visit far more pairs of types than there are types. Code whose cost is not linear in its own input must
 * therefore call `spend` first.
 *
 * The budget is module state, not a parameter: all such code is synchronous, and clients run the same parsers
 * without a budget.
 */

import { registerTwin } from '../../../core/platform/process/twin-classes.ts';

export interface SchemaLimits {
  /**
   * The CPU budget of one request, from the setting `registry.workMax`. One unit is about the work of parsing
   * one character of an Avro schema.
   */
  readonly workMax: number;
  /** The maximum size of a regular expression in a schema, from the setting `limits.regexSizeMax`. */
  readonly regexSizeMax?: number;
}

/** Thrown when a work limit is exceeded. The message names the limit. */
export class TooExpensive extends Error {
  override readonly name = 'TooExpensive';
}
registerTwin('TooExpensive', TooExpensive);

let limits: SchemaLimits = { workMax: Number.POSITIVE_INFINITY };
let spent = 0;
let spareSpent = 0;

/**
 * Runs a synchronous job with its own CPU work budget.
 * @throws TooExpensive if the job exceeds the budget
 */
export function withLimits<Result>(jobLimits: SchemaLimits, job: () => Result): Result {
  const outer = { limits, spent, spareSpent };
  limits = jobLimits;
  spent = 0;
  spareSpent = 0;
  try {
    return job();
  } catch (cause) {
    // Report a stack overflow as an exceeded limit. The nesting depth of each schema is limited, but a chain
    // of referenced schemas can still be deep enough to cause one.
    if (cause instanceof RangeError && cause.message.includes('call stack'))
      throw new TooExpensive('the schema and its references are nested too deeply', { cause });
    throw cause;
  } finally {
    ({ limits, spent, spareSpent } = outer);
  }
}

/**
 * Runs work that a request can do without, and does not count it toward the request's main CPU budget. All
 * such work in one request shares a separate budget of `workMax / 2`. Returns undefined instead of throwing
 * if that budget runs out.
 */
export function withSpareBudget<Result>(job: () => Result): Result | undefined {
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

/**
 * Names up to this length are not charged to the work budget, because the charge for parsing their schema
 * covers them.
 */
const FREE_NAME_LENGTH = 100;

/**
 * Charges the work budget for the length of a fully qualified name. A long namespace appears once in the
 * schema, but is copied into every name in it.
 */
export function spendOnName(name: string): string {
  spend(Math.max(0, name.length - FREE_NAME_LENGTH));
  return name;
}

/**
 * Counts the cost of copying or comparing a string toward the request's CPU limit, and returns the string.
 * The cost adds up, because the same text may be processed again at every nesting level of a schema.
 */
export function spendOnText(text: string): string {
  spend(text.length / 32);
  return text;
}

export const regexSizeMax = (): number | undefined => limits.regexSizeMax;

/** The maximum number of incompatibilities to report. */
export const INCOMPATIBILITIES_MAX = 100;
const MESSAGE_LENGTH_MAX = 1_000;
const MAX_STEPS = 100_000;
const MAX_DEPTH = 500;

class TooComplex extends Error {}

/** Limits the steps and depth of one schema comparison. Schemas that exceed a limit count as incompatible. */
export class ComparisonBudget {
  #steps = 0;
  #depth = 0;

  /** Runs a comparison, and reports an exceeded limit as an incompatibility. */
  static limit(compare: (budget: ComparisonBudget) => readonly string[]): readonly string[] {
    try {
      return compare(new ComparisonBudget())
        .slice(0, INCOMPATIBILITIES_MAX)
        .map((incompatibility) => abridged(spendOnText(incompatibility), MESSAGE_LENGTH_MAX));
    } catch (error) {
      if (error instanceof TooComplex) return ['schema: too complex to be compared'];
      throw error;
    }
  }

  /** Runs and counts one step of the comparison. Steps can nest. */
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

/** Caps the length of the list and removes duplicates. */
export const distinctIncompatibilities = (incompatibilities: readonly string[]): readonly string[] => [
  ...new Set(incompatibilities.slice(0, INCOMPATIBILITIES_MAX).map(spendOnText)),
];

/** Shortens a long message in the middle, to keep the path at its start and the reason at its end. */
export const abridged = (text: string, lengthMax: number): string =>
  text.length <= lengthMax ? text : `${text.slice(0, lengthMax / 2)}...${text.slice(-lengthMax / 2)}`;

/** Lists up to ten names for an error message. */
export function enumerate(names: readonly string[]): string {
  const rest = names.length - 10;
  return spendOnText(`${names.slice(0, 10).join(', ')}${rest > 0 ? ` and ${rest} more` : ''}`);
}
