/**
 * Checks JSON Schema compatibility by the rules that Confluent documents for its registry. The rules compare
 * each keyword separately and are conservative. For example, adding a property to an open content model is
 * incompatible, because old data may already use that name.
 */
import { ComparisonBudget, enumerate, spend, spendOnText } from '../work-budget.ts';
import { compareArrays, compareObjects } from './collections.ts';
import { type Compare, compareLimits, type Incompatibility } from './incompatibility.ts';
import type { CombinedShape, NumberShape, Shape, StringShape } from './shapes.ts';

const CONTAINER_KINDS = new Set<Shape['kind']>(['array', 'object', 'combined', 'not']);

/** The maximum number of incompatibilities to keep for one pair of subschemas. */
const REPORTED_PER_PAIR_MAX = 20;

export function jsonSchemaIncompatibilities(reader: Shape, writer: Shape): readonly string[] {
  return ComparisonBudget.limit((budget) => {
    // To terminate on recursive schemas, a pass assumes that a pair of subschemas is compatible while it is
    // still comparing that pair. If the pair turns out to be incompatible, results based on the assumption
    // may be wrong. The comparison is therefore repeated until it finds no new incompatible pairs.
    let before = new Pairs();
    for (;;) {
      const pass = new Pass(budget, before);
      const incompatibilities = pass.compare(reader, writer);
      if (incompatibilities.length > 0 || !pass.hasAssumed || pass.pairs.unreadable === before.unreadable) {
        return incompatibilities.map(({ path, why }) => `schema${path}: ${why}`);
      }
      before = pass.pairs;
    }
  });
}

/** The result of comparing a pair of schemas, or 'open' while the comparison is in progress. */
type Result = readonly Incompatibility[] | 'open';

class Pairs {
  readonly #results = new Map<Shape, Map<Shape, Result>>();
  unreadable = 0;

  get(reader: Shape, writer: Shape): Result | undefined {
    return this.#results.get(reader)?.get(writer);
  }

  set(reader: Shape, writer: Shape, result: Result): void {
    let results = this.#results.get(reader);
    if (!results) {
      results = new Map();
      this.#results.set(reader, results);
    }
    results.set(writer, result);
    if (result !== 'open' && result.length > 0) this.unreadable++;
  }
}

class Pass {
  /** True if this pass assumed that a recursive pair is compatible. */
  hasAssumed = false;
  readonly pairs = new Pairs();
  readonly #budget: ComparisonBudget;
  readonly #before: Pairs;

  constructor(budget: ComparisonBudget, before: Pairs) {
    this.#budget = budget;
    this.#before = before;
  }

  readonly compare: Compare = (reader, writer) => {
    spend(2);
    const [to, from] = [resolved(reader), resolved(writer)];
    // Schemas without subschemas are cheap to compare and cannot recurse, so they are not memoized.
    if (!CONTAINER_KINDS.has(to.kind) && !CONTAINER_KINDS.has(from.kind))
      return this.#budget.step(() => this.#compareResolved(to, from));
    const result = this.pairs.get(to, from);
    if (result === 'open') {
      const before = this.#before.get(to, from);
      if (before && before !== 'open' && before.length > 0) return before;
      this.hasAssumed = true;
      return [];
    }
    if (result) return result;
    this.pairs.set(to, from, 'open');
    const incompatibilities = this.#budget
      .step(() => this.#compareResolved(to, from))
      .slice(0, REPORTED_PER_PAIR_MAX);
    this.pairs.set(to, from, incompatibilities);
    return incompatibilities;
  };

  #compareResolved(reader: Shape, writer: Shape): readonly Incompatibility[] {
    if (reader.kind === 'combined' && writer.kind !== 'combined') {
      const enough = reader.by === 'allOf' ? reader.parts.length === 1 : reader.parts.length > 0;
      if (enough && reader.parts.some((part) => this.compare(part, writer).length === 0)) return [];
    }
    if (writer.kind === 'combined' && reader.kind !== 'combined') {
      const enough = writer.by === 'allOf' || writer.parts.length === 1;
      if (enough && writer.parts.some((part) => this.compare(reader, part).length === 0)) return [];
    }
    if (reader.kind === 'combined' && writer.kind === 'combined') return this.#combined(reader, writer);
    if (reader.kind === 'anything' || writer.kind === 'nothing') return [];
    // Allow the JSON type to change if both schemas describe a Kafka Connect `bytes` value. Connect uses that
    // type for decimals, which it has written both as numbers and as strings.
    if (reader.isConnectBytes && writer.isConnectBytes && reader.kind !== writer.kind) return [];
    if (reader.kind === 'combined') return this.#unmatched(writer, reader.parts);
    if (writer.kind === 'combined') {
      return writer.parts.map((part) => this.compare(reader, part)).find(({ length }) => length > 0) ?? [];
    }
    if (reader.kind === 'reference' || writer.kind === 'reference') {
      const { name } = (reader.kind === 'reference' ? reader : writer) as { readonly name: string };
      return [{ path: '', why: `the referenced schema ${name} is not known` }];
    }
    if (reader.kind === 'string' && writer.kind === 'string') return compareStrings(reader, writer);
    if (reader.kind === 'number' && writer.kind === 'number') return compareNumbers(reader, writer);
    if (reader.kind === 'array' && writer.kind === 'array')
      return compareArrays(reader, writer, this.compare);
    if (reader.kind === 'object' && writer.kind === 'object')
      return compareObjects(reader, writer, this.compare);
    if (reader.kind === 'not' && writer.kind === 'not') {
      // The direction is reversed under `not`: the reader may exclude fewer values than the writer.
      const excludesMore = this.compare(writer.excluded, reader.excluded).length > 0;
      return excludesMore ? [{ path: '', why: 'the reader excludes more with "not" than the writer' }] : [];
    }
    if ((reader.kind === 'enum' || reader.kind === 'const') && reader.kind === writer.kind) {
      spend(writer.values.size);
      const missing = [...writer.values].filter((value) => !reader.values.has(spendOnText(value)));
      return missing.length === 0
        ? []
        : [{ path: '', why: `the reader does not allow ${enumerate(missing)}` }];
    }
    if (reader.kind === writer.kind) return [];
    return [{ path: '', why: `${describe(writer)} cannot be read as ${describe(reader)}` }];
  }

  #combined(reader: CombinedShape, writer: CombinedShape): readonly Incompatibility[] {
    const [to, from] = [reader.parts, writer.parts];
    const fits =
      reader.by === writer.by ||
      reader.by === 'anyOf' ||
      (from.length === 1 && (to.length === 1 || reader.by === 'oneOf')) ||
      (to.length === 1 && writer.by === 'allOf');
    if (!fits) return [{ path: '', why: `${writer.by} cannot be read as ${reader.by}` }];
    const incompatibilities: Incompatibility[] = [];
    if (reader.by === 'allOf' && to.length > from.length) {
      incompatibilities.push({
        path: '',
        why: `the reader requires ${to.length} schemas in allOf, the writer ${from.length}`,
      });
    }
    if (writer.by !== 'allOf' && from.length > to.length) {
      incompatibilities.push({
        path: '',
        why: `the writer has ${from.length} alternatives, the reader ${to.length}`,
      });
    }
    spend(from.length + to.length);
    const readable = from.map((part) => to.map((other) => this.compare(other, part).length === 0));
    const unmatched = unmatchedRows(readable, to.length);
    if (from.length - unmatched.length < Math.min(from.length, to.length)) {
      incompatibilities.push(
        ...unmatched
          .slice(0, REPORTED_PER_PAIR_MAX)
          .flatMap((row) => this.#unmatched(from[row] as Shape, to)),
      );
    }
    return incompatibilities;
  }

  /**
   * Explains why a writer subschema matches no reader subschema, preferably by comparing it with one of the
   * same kind.
   */
  #unmatched(part: Shape, candidates: readonly Shape[]): readonly Incompatibility[] {
    const { kind } = resolved(part);
    const alike = candidates.filter((candidate) => resolved(candidate).kind === kind);
    const incompatibilities = [...alike, ...candidates].map((candidate) => this.compare(candidate, part));
    return (
      incompatibilities.find(({ length }) => length > 0) ?? [
        { path: '', why: `the reader has no alternative for ${describe(part)}` },
      ]
    );
  }
}

/**
 * Computes a maximum bipartite matching of rows to columns with augmenting paths, and returns the unmatched
 * rows.
 */
function unmatchedRows(fits: readonly (readonly boolean[])[], columns: number): number[] {
  const rowOf = new Array<number | undefined>(columns).fill(undefined);
  const augment = (row: number, tried: Set<number>): boolean => {
    spend(columns / 8);
    return rowOf.some((current, column) => {
      if (!fits[row]?.[column] || tried.has(column)) return false;
      tried.add(column);
      if (current !== undefined && !augment(current, tried)) return false;
      rowOf[column] = row;
      return true;
    });
  };
  return fits.flatMap((_, row) => (augment(row, new Set()) ? [] : [row]));
}

/** Follows references to their target. A cycle of references allows any value. */
function resolved(shape: Shape): Shape {
  if (shape.kind !== 'reference') return shape;
  const seen = new Set<Shape>();
  let found: Shape = shape;
  while (found.kind === 'reference' && found.target.shape) {
    if (seen.has(found)) return ANYTHING;
    spend(1);
    seen.add(found);
    found = found.target.shape;
  }
  return found;
}

const ANYTHING: Shape = { kind: 'anything', hasDefault: false, isConnectBytes: false };

function compareStrings(reader: StringShape, writer: StringShape): readonly Incompatibility[] {
  const limits = compareLimits(reader.limits, writer.limits);
  if (reader.pattern === undefined || spendOnText(reader.pattern) === writer.pattern) return limits;
  return [
    ...limits,
    {
      path: '',
      why: `the reader requires the pattern ${reader.pattern}, the writer ${writer.pattern ?? 'none'}`,
    },
  ];
}

function compareNumbers(reader: NumberShape, writer: NumberShape): readonly Incompatibility[] {
  const incompatibilities = [...compareLimits(reader.limits, writer.limits)];
  if (reader.isInteger && !writer.isInteger)
    incompatibilities.push({ path: '', why: 'number cannot be read as integer' });
  const [divisor, multiple] = [reader.multipleOf, writer.multipleOf];
  if (divisor !== undefined && (multiple === undefined || !isMultiple(multiple, divisor))) {
    incompatibilities.push({
      path: '',
      why: `the reader requires a multiple of ${divisor}, the writer ${multiple === undefined ? 'does not' : `of ${multiple}`}`,
    });
  }
  return incompatibilities;
}

/**
 * Returns true if `value` is a multiple of `divisor`. The check uses a tolerance, because a quotient such as
 * 0.3 / 0.1 is not exact in floating point.
 */
function isMultiple(value: number, divisor: number): boolean {
  const quotient = value / divisor;
  return Math.abs(quotient - Math.round(quotient)) < 1e-9;
}

/** Returns the kind of a subschema, such as `integer` or `oneOf`, for error messages. */
function describe(shape: Shape): string {
  const whole = resolved(shape);
  if (whole.kind === 'combined') return whole.by;
  return whole.kind === 'number' && whole.isInteger ? 'integer' : whole.kind;
}
