/** The start of every topology: the topics that an application reads. */

import type { JsonContext } from '../../core/client/json-options.ts';
import { checkedLater, ofType } from '../../core/client/option-rules.ts';
import { type Deserializer, string } from '../../core/client/serde.ts';
import type { WithoutSerde } from '../../core/platform/editions.ts';
import {
  checkingMoves,
  checkingPartitions,
  globalTableOf,
  type SourceOptions,
  sourceOf,
} from '../operators/topics.ts';
import { type Key, keyFrom, textTokenOf } from '../state/keys.ts';
import { describeGraph } from '../topology/describe.ts';
import { Graph } from '../topology/graph.ts';
import type { Node, Operator, Source } from '../topology/node.ts';
import { type TableCode, tableCodeIn } from '../topology/table-code.ts';
import type { Topology } from '../topology/types.ts';
import type { GlobalTable, Stream, Table } from './api.ts';
import {
  type CapturedOptions,
  type CapturedStreamOptions,
  capturedStreamOf,
  capturedTableOf,
} from './captured.ts';
import { checkOptions, serdeRules, type ViewOptions, viewModeOf } from './options.ts';
import { StreamChain } from './stream-chain.ts';
import { SOURCE_TRAITS } from './traits.ts';

/** How to read a topic as a table. */
export interface TableSourceOptions<V, K = Key> extends SourceOptions<V, K> {
  /** The name of the store. The default is the name of the topic. */
  readonly name?: string;
}

const graphs = new WeakMap<StreamsBuilder, Graph>();

/** Completes and returns the topology of a builder. */
export function topologyOf(builder: StreamsBuilder): Topology {
  return (graphs.get(builder) as Graph).build();
}

export const graphOf = (builder: StreamsBuilder): Graph => graphs.get(builder) as Graph;

export const tableCodeOf = (builder: StreamsBuilder): TableCode => tableCodeIn(graphs.get(builder) as Graph);

/** Makes the serdes of a builder follow the options `json` and `edition` of a client. */
export function useClient(builder: StreamsBuilder, client: JsonContext): void {
  const graph = graphs.get(builder) as Graph;
  graph.client = {
    ...client,
    onLogicalTypes() {
      graph.inheritsLogicalTypes = true;
    },
  };
}

function checkedSource<V>(
  { client }: Graph,
  what: string,
  topic: string,
  options: SourceOptions<V, unknown>,
  extra: string,
): Source {
  checkOptions(what, options, {
    ...serdeRules('deserialize'),
    timestamp: ofType('function'),
    [extra]: checkedLater,
  });
  return sourceOf(topic, options, client);
}

/** Defines a topology. Both an application and a `TestDriver` are builders, so one function can serve both. */
export class StreamsBuilder<E extends number = number> {
  readonly #graph: Graph;

  /** Creates an empty topology. The application ID prefixes the names of its internal topics. */
  constructor(applicationId: string, options: ViewOptions = {}) {
    this.#graph = new Graph(applicationId, viewModeOf(options));
    graphs.set(this, this.#graph);
  }

  /** Reads a stream whose keys have a deserializer, and ignores records with a null value. */
  stream<V = unknown, K = string>(
    topic: string,
    options: SourceOptions<V, K> & { key: Deserializer<K>; tombstones?: false },
  ): Stream<V, K | null>;
  /** Reads a stream whose keys have a deserializer, and includes records with a null value. */
  stream<V = unknown, K = string>(
    topic: string,
    options: SourceOptions<V, K> & { key: Deserializer<K>; tombstones: boolean },
  ): Stream<V | null, K | null>;
  /** Reads a topic as a stream, and ignores records with a null value. */
  stream<V = unknown, K extends WithoutSerde<E, string> = string>(
    topic: string,
    options?: SourceOptions<V, K> & { tombstones?: false },
  ): Stream<V, K | null>;
  /** Reads a topic as a stream that includes records with a null value. */
  stream<V = unknown, K extends WithoutSerde<E, string> = string>(
    topic: string,
    options: SourceOptions<V, K> & { tombstones: boolean },
  ): Stream<V | null, K | null>;
  /** Reads a stream whose value type is given, but not its key type. */
  stream<V>(topic: string, options: SourceOptions<V, unknown> & { tombstones?: false }): Stream<V, unknown>;
  /** Reads a stream with null values whose value type is given, but not its key type. */
  stream<V>(
    topic: string,
    options: SourceOptions<V, unknown> & { tombstones: boolean },
  ): Stream<V | null, unknown>;
  stream<V>(topic: string, options: SourceOptions<V, unknown> & { tombstones?: boolean } = {}): unknown {
    return this.#read(
      checkedSource(this.#graph, 'stream', topic, options, 'tombstones'),
      options,
      options.tombstones ?? false,
    );
  }

  /** Reads a table whose keys have a deserializer. */
  table<V = unknown, K = string>(
    topic: string,
    options: TableSourceOptions<V, K> & { key: Deserializer<K> },
  ): Table<V, NonNullable<K>>;
  /** Reads a topic as a table that is partitioned among the instances. A tombstone deletes its key. */
  table<V = unknown, K extends WithoutSerde<E, string> = string>(
    topic: string,
    options?: TableSourceOptions<V, K>,
  ): Table<V, NonNullable<K>>;
  /** Reads a table whose value type is given, but not its key type. */
  table<V>(topic: string, options: TableSourceOptions<V, unknown>): Table<V, unknown>;
  table<V>(topic: string, options: TableSourceOptions<V, unknown> = {}): unknown {
    const source = { ...checkedSource(this.#graph, 'table', topic, options, 'name'), isTable: true };
    return this.#read(source, options, true).toTable(options.name ?? topic);
  }

  /**
   * Reads the topic of a PostgreSQL source as a table, in either format and with any key template. The key is the
   * primary key: the text of one column, or an object of several. Values are encoded as in `format: rows`.
   */
  captured<Row = Record<string, unknown>, K extends WithoutSerde<E, string | object> = string>(
    topic: string,
    options?: CapturedOptions<Row>,
  ): Table<Row, K>;
  captured<Row>(topic: string, options: CapturedOptions<Row> = {}): unknown {
    return capturedTableOf(this.#graph, topic, options);
  }

  /**
   * Reads the inserts, updates and snapshot rows of a PostgreSQL source as a stream, with the keys and values of `captured`.
   * A new snapshot, as after a migration, repeats every row, so compute totals from `captured`.
   */
  capturedStream<Row = Record<string, unknown>, K extends WithoutSerde<E, string | object> = string>(
    topic: string,
    options?: CapturedStreamOptions<Row>,
  ): Stream<Row, K>;
  capturedStream<Row>(topic: string, options: CapturedStreamOptions<Row> = {}): unknown {
    return capturedStreamOf(this.#graph, topic, options);
  }

  /** Reads a topic as a table that every instance loads in full before it starts processing. */
  globalTable<V = unknown>(topic: string, options: TableSourceOptions<V, unknown> = {}): GlobalTable<V> {
    const table = globalTableOf(
      options.name ?? topic,
      checkedSource(this.#graph, 'globalTable', topic, options, 'name'),
    );
    this.#graph.addGlobalTable(table);
    return table;
  }

  /** Returns the operators, stores and topics as a Mermaid flowchart. */
  describe(): string {
    return describeGraph(this.#graph);
  }

  #read<V>(
    source: Source,
    { key: keys = string }: SourceOptions<V, unknown>,
    tombstones: boolean,
  ): StreamChain {
    // A key in another encoding hashes to another partition than its text does.
    const isText = keys === string;
    const operator: Operator = (context, next) => {
      let emit = next;
      if (isText && this.#graph.isReadByKey(node)) emit = checkingPartitions(context, source, next);
      else if (source.isTable) emit = checkingMoves(context, source, next);
      // With semantics 1, a scalar key is a string whatever its serde returns.
      const keepsType = isText || context.host.semantics === 2;
      return [
        (key, value, timestamp) =>
          value !== null || tombstones
            ? emit(keepsType ? key : textTokenOf(keyFrom(key)), value, timestamp)
            : context.host.dropped('null-value', source.topic),
      ];
    };
    const node: Node = { label: 'source', inputs: [], source, operator };
    return new StreamChain(this.#graph, this.#graph.add(node), {
      ...SOURCE_TRAITS,
      partitioned: isText,
      typed: !isText,
      untimedTombstones: tombstones && source.extractsTime === true,
    });
  }
}
