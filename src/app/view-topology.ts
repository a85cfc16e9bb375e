/** Builds the topology of a view. */

import { asError } from '../platform/as-error.ts';
import { graphOf } from '../streams/dsl/builder.ts';
import * as operators from '../streams/dsl/index.ts';
import { type Declaration, isKeyed, type Step, stepsOf } from './declaration.ts';
import { AppError } from './errors.ts';
import { parsed, serdeOf, UNCHECKED } from './schema.ts';

export type Input = Step<'topic' | 'table' | 'view'>;

/** The name of the output of a view that depends on a table's history. A later version finds it in the stored topology. */
export const OF_HISTORY = '_history';

/** The suffix keeps the grant of the prefix `ID-` from covering another view. */
export const applicationIdOf = ({ options }: Declaration, { name }: Step<'view'>): string =>
  `${options.name}.${name}.view`;

/** Adds a view to `builder`, and returns the inputs that its query has used. */
export function buildView(
  declaration: Declaration,
  view: Step<'view'>,
  builder: operators.StreamsBuilder,
): Input[] {
  const readable = stepsOf(declaration, 'topic', 'table', 'view');
  const used = new Map<Input, unknown>();
  const inputs = {};
  for (const input of readable.slice(0, readable.indexOf(view)))
    Object.defineProperty(inputs, input.name, {
      get: () => used.get(input) ?? used.set(input, read(builder, input)).get(input),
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
  return [...used.keys()];
}

function read(builder: operators.StreamsBuilder, input: Input): unknown {
  const { name } = input;
  if (input.kind === 'view') return builder.table(name);
  const schema = input.options.value;
  if (!isKeyed(input)) return builder.stream(name, { value: serdeOf(schema, `a record of ${name}`) });
  // As a function of the table, a changed schema also applies to the rows that are already stored.
  const rows: operators.Table<unknown> =
    input.kind === 'table' ? builder.captured(name) : builder.table(name);
  return schema === UNCHECKED ? rows : rows.map((row) => parsed(schema, row, `a row of ${name}`));
}

/** Returns the inputs of a view, and whether it accumulates any stream, without a cluster. */
export function outlineOf(
  declaration: Declaration,
  view: Step<'view'>,
): { inputs: Input[]; hasStreams: boolean } {
  const mode = { views: true, consistent: view.options.consistent ?? false };
  const builder = new operators.StreamsBuilder(applicationIdOf(declaration, view), mode);
  const inputs = buildView(declaration, view, builder);
  return { inputs, hasStreams: graphOf(builder).streamsTables || !inputs.every(isKeyed) };
}
