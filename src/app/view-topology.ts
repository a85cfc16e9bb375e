/** Builds the topology of a view. */

import { asError } from '../core/platform/as-error.ts';
import { graphOf } from '../streams/dsl/builder.ts';
import { capturedTableOf } from '../streams/dsl/captured.ts';
import * as operators from '../streams/dsl/index.ts';
import type { Operator } from '../streams/topology/node.ts';
import { RowInspector, rowSchemaOf, type Warn } from './captured-rows.ts';
import { type Declaration, isKeyed, type Step, stepsOf } from './declaration.ts';
import { AppError } from './errors.ts';
import { declaredName } from './prefix.ts';
import { parsed, serdeOf, UNCHECKED } from './schema.ts';
import { OF_HISTORY } from './truncated.ts';

type Input = Step<'topic' | 'table' | 'view'>;

export type Position = Readonly<{ topic: string; partition: number; offset: number }>;

interface Outline {
  /** The inputs that the query has used. */
  readonly inputs: string[];
  /** Those of which only the newest record of each key matters. */
  readonly compactable: string[];
  /** True if the result depends on past rows of a table. */
  readonly usesHistory: boolean;
}

/** How a running view compares the rows of its tables with their declared types. */
interface Inspection {
  /** Receives the disagreements. */
  readonly warn: Warn;
  readonly newestColumns?: ReadonlyMap<string, readonly string[]>;
}

/** The suffix keeps the grant of the prefix `ID-` from covering another view. */
export const applicationIdOf = ({ options }: Declaration, { name }: Step<'view'>): string =>
  `${options.name}.${name}.view`;

/** Adds a view to `builder`. */
export function buildView(
  declaration: Declaration,
  view: Step<'view'>,
  builder: operators.StreamsBuilder,
  inspection: Inspection = { warn() {} },
): Outline {
  const readable = stepsOf(declaration, 'topic', 'table', 'view');
  const used = new Map<Input, unknown>();
  const inputs = {};
  for (const input of readable.slice(0, readable.indexOf(view)))
    Object.defineProperty(inputs, declaredName(declaration, input.name), {
      get: () => used.get(input) ?? used.set(input, read(builder, input, view, inspection)).get(input),
    });
  const invalid = (problem: string, options?: ErrorOptions) =>
    new AppError('INVALID_CONFIG', `view "${view.name}": ${problem}`, options);
  let table: operators.Table<unknown> | undefined;
  try {
    table = view.options.query(inputs as never, operators as never) as typeof table;
  } catch (cause) {
    throw invalid(asError(cause).message, { cause });
  }
  if (typeof table?.toStream !== 'function')
    throw invalid('the query must return a table; end a stream with aggregate() or toTable()');
  if (view.options.consistent && [...used.keys()].some(({ kind }) => kind !== 'table'))
    throw invalid('a consistent view can read only captured tables');
  const { streamsTables, nodes } = graphOf(builder);
  const usesHistory = [...used.keys()].some(isKeyed) && (streamsTables || nodes.some(({ keyed }) => keyed));
  table.to(view.name, { exclusive: true, ...(usesHistory && { name: OF_HISTORY }) });
  // A row with a placeholder is completed from its predecessor, and a consistent view shows past commits.
  const isCompactable = (input: Input) =>
    isKeyed(input) &&
    !usesHistory &&
    !view.options.consistent &&
    !(input.kind === 'table' && input.options.unchangedToast === 'placeholder');
  return {
    inputs: [...used.keys()].map(({ name }) => name),
    compactable: [...used.keys()].filter(isCompactable).map(({ name }) => name),
    usesHistory,
  };
}

/** Drops rows of `topics` before any operator sees them. */
export function skipRecords(
  builder: operators.StreamsBuilder,
  topics: readonly string[],
  isSkipped: (record: Position) => boolean,
): void {
  for (const node of graphOf(builder).nodes.filter(({ source }) => source && topics.includes(source.topic))) {
    const inner = node.operator;
    const operator: Operator = (context, ...outputs) =>
      inner(context, ...outputs).map((emit) => (key, value, timestamp) => {
        // The tombstones that repair missed deletions have the offset of an unrelated record.
        if (value === null || !isSkipped(context.record)) emit(key, value, timestamp);
      });
    Object.assign(node, { operator });
  }
}

function read(
  builder: operators.StreamsBuilder,
  input: Input,
  view: Step<'view'>,
  { warn, newestColumns }: Inspection,
): unknown {
  const { name } = input;
  if (input.kind === 'view') return builder.table(name);
  const schema = input.kind === 'table' ? rowSchemaOf(input.options.value, name) : input.options.value;
  if (!isKeyed(input)) return builder.stream(name, { value: serdeOf(schema, `a record of ${name}`) });
  const captured = (): unknown => {
    const inspector = new RowInspector(name, schema, view.options.query, warn, newestColumns?.get(name));
    return capturedTableOf<Record<string, unknown>>(graphOf(builder), name, {}, (row) =>
      inspector.inspect(row),
    );
  };
  const rows = (input.kind === 'table' ? captured() : builder.table(name)) as operators.Table<unknown>;
  // As a function of the table, a changed schema also applies to the rows that are already stored.
  return schema === UNCHECKED ? rows : rows.map((row) => parsed(schema, row, `a row of ${name}`));
}

/** Names the inputs of a view, without a cluster. */
export function outlineOf(declaration: Declaration, view: Step<'view'>): Outline {
  const mode = { views: true, consistent: view.options.consistent ?? false };
  const builder = new operators.StreamsBuilder(applicationIdOf(declaration, view), mode);
  return buildView(declaration, view, builder);
}
