/** Adds the nodes through which the rows of a table leave their task, each with a memory of what it has sent. */

import { ofType } from '../../core/client/option-rules.ts';
import { TopologyError } from '../errors.ts';
import { type ExitRoutes, exit } from '../operators/exits.ts';
import { gate } from '../operators/gate.ts';
import { repartition } from '../operators/repartition.ts';
import { type SinkOptions, sinkNode } from '../operators/topics.ts';
import { viewOutput } from '../operators/view-output.ts';
import type { KeyTypes } from '../state/keys.ts';
import { STREAM_GATE } from '../topology/consistent-plan.ts';
import { checkName, type Graph, refilled, viewNameOf } from '../topology/graph.ts';
import type { Port } from '../topology/node.ts';
import { refreshing, type TableView } from '../topology/refresh.ts';
import type { TableSinkOptions } from './api.ts';
import { checkOptions, serdeRules } from './options.ts';
import { forward, step } from './traits.ts';

/** What an exit needs of a table. */
export interface ExitSource {
  readonly port: Port;
  readonly view: TableView;
  readonly types: KeyTypes | undefined;
  readonly hasWindows: boolean;
}

/**
 * Sends each row to the task of another key, and returns the `[added, removed]` payloads that arrive there, with tokens.
 * @param signature That of the store which receives them, which must be a `graph.viewStore` of the same name
 */
export function tableExit(
  graph: Graph,
  table: ExitSource,
  name: string,
  signature: string,
  routes: ExitRoutes,
): Port {
  const store = refilled(graph.store(`${name}-sent`, `rows sent to ${signature}`));
  const operator = refreshing(exit(store.name, signature, routes), [table.view], store.name);
  const changes = graph.add({ label: 'send', inputs: [table.port], store, operator });
  return repartition(graph, changes, viewNameOf(name));
}

/**
 * Returns the changes of a table of a consistent application, from one state of the database to another.
 * @param memory The store of the output that receives them, or undefined if they become a stream
 */
export function gated(graph: Graph, table: ExitSource, memory?: string): Port {
  const name = graph.unusedStoreName(`${memory ?? table.view.store}-pending`);
  const store = refilled(graph.store(name, 'changes since the last cut'));
  const label = memory === undefined ? STREAM_GATE : 'gate';
  return graph.add({ label, inputs: [table.port], store, operator: gate(name, table.view, memory) });
}

/** Writes a table to a topic, with the option `views`. */
export function writeView(
  graph: Graph,
  table: ExitSource,
  topic: string,
  options: TableSinkOptions<unknown, unknown> = {},
): void {
  checkOptions('to', options, {
    ...serdeRules('serialize'),
    exclusive: ofType('boolean'),
    name: ofType('string'),
  });
  const { exclusive: isExclusive = false, name = checkName('a topic name', topic) } = options;
  const others = graph.viewOutputs.filter((other) => other.topic === topic);
  if (others.some((other) => other.name === name))
    throw new TopologyError(
      `several tables write the topic ${topic}; give each call of to() its own option name`,
    );
  if (others.some((other) => other.isExclusive || isExclusive))
    throw new TopologyError(`several tables write the topic ${topic}, so none of them can be exclusive`);
  graph.viewOutputs.push({ topic, name, isExclusive });
  graph.tableFunctions.push(options.key, options.value);
  // The memory belongs to the tasks of one table. If another table takes the output over, it starts with its own.
  const storeName = `${table.view.store}-to-${checkName('the option name', name)}`;
  const store = refilled(graph.store(storeName, `rows written to ${topic} as ${name}`));
  const rows = graph.consistent
    ? gated(graph, table, storeName)
    : step(graph, table.port, refreshing(forward, [table.view], storeName));
  const sinkOf = (target?: Parameters<typeof sinkNode>[5]) =>
    sinkNode(rows, topic, options as SinkOptions<unknown, unknown>, table.hasWindows, graph.client, target);
  const owner = `${graph.applicationId} ${name}`;
  // The gate of a consistent application already waits for the newest state of the database.
  const withheld = graph.withholdsOutputs && !graph.consistent ? table.view : undefined;
  graph.add({
    ...sinkOf(),
    store: { ...store, isOutput: true },
    operator: viewOutput(
      { topic, store: storeName, owner, isExclusive, types: table.types, withheld },
      (target) => sinkOf(target).operator,
    ),
  });
}
