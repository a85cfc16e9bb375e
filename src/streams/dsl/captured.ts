/** Adds the topic of a PostgreSQL source to a graph, as a table or a stream that has the table's primary key. */

import { checkedLater, ofType, rule } from '../../core/client/option-rules.ts';
import { byPrimaryKey, capturedEvents, capturedRecords, capturedTable } from '../operators/captured-rows.ts';
import { capturedSourceOf } from '../operators/captured-source.ts';
import { toIds } from '../operators/key-conversion.ts';
import { repartition } from '../operators/repartition.ts';
import { storeLookup } from '../operators/tables.ts';
import { checkingMoves } from '../operators/topics.ts';
import { copy } from '../state/codec.ts';
import { KeyTypes } from '../state/keys.ts';
import { keyValueReader } from '../state/queries.ts';
import type { Graph } from '../topology/graph.ts';
import type { Operator } from '../topology/node.ts';
import { checkOptions } from './options.ts';
import { StreamChain } from './stream-chain.ts';
import { TableChain } from './table-chain.ts';
import { SOURCE_TRAITS, step } from './traits.ts';

/** How to read the topic of a PostgreSQL source as a table. */
export interface CapturedOptions<Row> {
  /** The name of the store. The default is the name of the topic. */
  readonly name?: string;
  /**
   * The column or columns that identify a row. The default is the primary key that the records name. Records that
   * have a key template but lack the header `odradek.columns` require this option.
   */
  readonly primaryKey?: (keyof Row & string) | readonly (keyof Row & string)[];
}

/** How to read the topic of a PostgreSQL source as a stream. */
export interface CapturedStreamOptions<Row> extends Pick<CapturedOptions<Row>, 'primaryKey'> {
  /** Returns the event time of a row. The default is the time of its record. */
  readonly timestamp?: (row: Row, recordTimestamp: number) => number | Date;
}

const primaryKey = rule('the name of a column, or a list of names', (value) => {
  const names = [value].flat();
  return names.length > 0 && names.every((name) => typeof name === 'string');
});

/** @param inspect Receives each copy of a row before a function does. Unlike a `map`, it leaves the topology as it is. */
export function capturedTableOf<Row>(
  graph: Graph,
  topic: string,
  options: CapturedOptions<Row>,
  inspect?: (row: Row) => void,
): TableChain {
  checkOptions('captured', options, { name: checkedLater, primaryKey });
  const { name = topic } = options;
  const source = { ...capturedSourceOf(topic, options, graph.client), isTable: true };
  const identity = options.primaryKey ? ` by ${[options.primaryKey].flat().toSorted()}` : '';
  const store = graph.store(name, `captured table${identity}`, keyValueReader());
  const keys = graph.store(`${name}-keys`, 'primary keys');
  const records: Operator = (context, emit) => capturedRecords(context, checkingMoves(context, source, emit));
  const changes = graph.add({
    label: 'primary key',
    inputs: [graph.add({ label: 'source', inputs: [], source, operator: records })],
    store: keys,
    operator: byPrimaryKey(keys.name, source),
  });
  const types = new KeyTypes();
  const inputs = [step(graph, repartition(graph, changes, name), toIds(types, name))];
  const inspected = (row: unknown): unknown => {
    if (row) inspect?.(row as Row);
    return row;
  };
  const operator: Operator = (context, emit) =>
    capturedTable(name)(context, (key, row, timestamp, old, oldTimestamp) =>
      emit(key, inspected(row), timestamp, inspected(old), oldTimestamp),
    );
  const port = graph.add({ label: 'table', inputs, store, operator });
  return new TableChain(
    graph,
    port,
    storeLookup(name, (row) => inspected(copy(row))),
    {
      types,
      hasWindows: false,
      order: 'timestamps',
      isUnstable: false,
      untimedTombstones: false,
      streamOf: (at, traits) => new StreamChain(graph, at, traits),
    },
  );
}

export function capturedStreamOf<Row>(
  graph: Graph,
  topic: string,
  options: CapturedStreamOptions<Row>,
): StreamChain {
  checkOptions('capturedStream', options, { primaryKey, timestamp: ofType('function') });
  const source = capturedSourceOf(topic, options, graph.client);
  const records = graph.add({ label: 'source', inputs: [], source, operator: capturedRecords });
  return new StreamChain(graph, step(graph, records, capturedEvents(topic)), {
    ...SOURCE_TRAITS,
    partitioned: false,
    typed: true,
    untimedTombstones: false,
  });
}
