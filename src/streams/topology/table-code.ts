/** Collects what decides the results that a refresh computes from stored rows. */

import type { Graph } from './graph.ts';

export interface TableCode {
  /** The operators and their connections, as plain data. */
  readonly shape: unknown;
  /** The functions, aggregates and serializers that the application has given to the methods of its tables. */
  readonly functions: readonly unknown[];
}

export function tableCodeIn(graph: Graph): TableCode {
  const { nodes } = graph;
  const operators = nodes.map(({ label, inputs, store, source, sink }) => [
    label,
    inputs.map(({ node, index }) => [nodes.indexOf(node), index]),
    store?.name,
    store?.signature,
    (source ?? sink)?.topic,
  ]);
  return { shape: [graph.client.json, operators], functions: graph.tableFunctions };
}
