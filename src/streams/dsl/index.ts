/** The public names of the DSL. */

import type { StoreRow as Row } from '../topology/types.ts';

export { Decimal } from '../../values/numbers.ts';
export type { Semantics } from '../admin/streams-semantics.ts';
export { ProcessingError, StateLimitError, TopologyError } from '../errors.ts';
export type {
  AggregateResult,
  Aggregates,
  Aggregator,
  Fold,
  MeanResult,
  NumericResult,
  SelectedResult,
} from '../operators/aggregator.ts';
export {
  collect,
  count,
  countDistinct,
  first,
  fold,
  last,
  max,
  maxBy,
  mean,
  min,
  minBy,
  sum,
  top,
} from '../operators/aggregator.ts';
export type { Processor, ProcessorContext, Timer } from '../operators/processor.ts';
export type { SinkOptions, SourceOptions } from '../operators/topics.ts';
export { decimal, type Summable, trimScale } from '../operators/totals.ts';
export type { Window } from '../operators/windows.ts';
export type { Key, ScalarKey } from '../state/keys.ts';
export { type Ascending, ascending, type Comparable, type Rank } from '../state/sort-keys.ts';
export type { RecordCounts } from '../topology/anomalies.ts';
export type {
  DistinctOptions,
  GlobalTable,
  Grouped,
  GroupedStream,
  GroupedTable,
  JoinedStream,
  JoinedTable,
  JoinOn,
  JoinWindow,
  Ranked,
  RecordFunction,
  SelectedKey,
  Stream,
  Synchronous,
  Table,
  TableJoinOptions,
  TableSinkOptions,
  Windowed,
  WindowedAggregate,
  WindowedStream,
} from './api.ts';
export { StreamsBuilder, type TableSourceOptions } from './builder.ts';
export { type CalendarOptions, calendar } from './calendar.ts';
export type { CapturedOptions, CapturedStreamOptions } from './captured.ts';
export type {
  ClosingOptions,
  Duration,
  HoppingOptions,
  TimeUnits,
  ViewOptions,
  WindowOptions,
} from './options.ts';
export { cumulating, hopping, session, sliding, tumbling } from './options.ts';
export { TestDriver, type TestDriverOptions, type TestInput, type TestOutput } from './test-driver.ts';

/**
 * An entry of a state store.
 * @deprecated Use `KeyedRow<V, string>`.
 */
export interface StoreRow<V = unknown> extends Row<V> {}
