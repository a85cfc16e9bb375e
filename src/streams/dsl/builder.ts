/** The start of every topology: the topics that an application reads. */

import { checkedLater, ofType } from '../../client/option-rules.ts';
import { string } from '../../client/serde.ts';
import { globalTableOf, type SourceOptions, sourceOf } from '../operators/topics.ts';
import { describeGraph } from '../topology/describe.ts';
import { Graph } from '../topology/graph.ts';
import type { Operator, Source } from '../topology/node.ts';
import type { Topology } from '../topology/types.ts';
import type { GlobalTable, Stream, Table } from './api.ts';
import { StreamChain } from './chain.ts';
import { checkOptions, serdeRules } from './options.ts';

/** How to read a topic as a table. */
export interface TableSourceOptions<V> extends SourceOptions<V> {
  /** The name of the store. The default is the name of the topic. */
  readonly name?: string;
}

const graphs = new WeakMap<StreamsBuilder, Graph>();

/** Completes and returns the topology of a builder. */
export function topologyOf(builder: StreamsBuilder): Topology {
  return (graphs.get(builder) as Graph).build();
}

function checkedSource<V>(what: string, topic: string, options: SourceOptions<V>, extra: string): Source {
  checkOptions(what, options, {
    ...serdeRules('deserialize'),
    timestamp: ofType('function'),
    [extra]: checkedLater,
  });
  return sourceOf(topic, options);
}

/** Defines a topology. Both an application and a `TestDriver` are builders, so one function can serve both. */
export class StreamsBuilder {
  readonly #graph: Graph;

  /** Creates an empty topology. The application ID prefixes the names of its internal topics. */
  constructor(applicationId: string) {
    this.#graph = new Graph(applicationId);
    graphs.set(this, this.#graph);
  }

  /** Reads a topic as a stream, and ignores records with a null value. */
  stream<V = unknown>(topic: string, options?: SourceOptions<V> & { tombstones?: false }): Stream<V>;
  /** Reads a topic as a stream that includes records with a null value. */
  stream<V = unknown>(topic: string, options: SourceOptions<V> & { tombstones: boolean }): Stream<V | null>;
  stream<V>(topic: string, options: SourceOptions<V> & { tombstones?: boolean } = {}): unknown {
    return this.#read(
      checkedSource('stream', topic, options, 'tombstones'),
      options,
      options.tombstones ?? false,
    );
  }

  /** Reads a topic as a table that is partitioned among the instances. A tombstone deletes its key. */
  table<V = unknown>(topic: string, options: TableSourceOptions<V> = {}): Table<V> {
    const source = { ...checkedSource('table', topic, options, 'name'), isTable: true };
    return this.#read(source, options, true).toTable(options.name ?? topic) as unknown as Table<V>;
  }

  /** Reads a topic as a table that every instance loads in full before it starts processing. */
  globalTable<V = unknown>(topic: string, options: TableSourceOptions<V> = {}): GlobalTable<V> {
    const table = globalTableOf(options.name ?? topic, checkedSource('globalTable', topic, options, 'name'));
    this.#graph.addGlobalTable(table);
    return table;
  }

  /** Returns the operators, stores and topics as a Mermaid flowchart. */
  describe(): string {
    return describeGraph(this.#graph);
  }

  #read<V>(source: Source, { key: keys = string }: SourceOptions<V>, tombstones: boolean): StreamChain {
    const operator: Operator = (context, emit) => [
      (key, value, timestamp) =>
        value !== null || tombstones
          ? emit(key, value, timestamp)
          : context.host.dropped('null-value', source.topic),
    ];
    // A key in another encoding hashes to another partition than its text does.
    return new StreamChain(
      this.#graph,
      this.#graph.add({ label: 'source', inputs: [], source, operator }),
      keys === string,
    );
  }
}
