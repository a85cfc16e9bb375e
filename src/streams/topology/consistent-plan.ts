/** Checks that a topology can be consistent, and wraps its tasks. */

import { TopologyError } from '../errors.ts';
import { ConsistentTask } from './consistent-task.ts';
import type { Node } from './node.ts';
import type { StoreSpec, Subtopology } from './types.ts';

/** The label of the gate through which a table becomes a stream. */
export const STREAM_GATE = 'toStream';

const unsupported = (what: string): TopologyError =>
  new TopologyError(
    `a consistent application follows the commit order of its source, so it cannot use ${what}. Move that part to ` +
      'another application, or remove the option consistent',
  );

/** @param nodes Each node comes after its inputs. */
export function checkConsistent(nodes: readonly Node[]): void {
  const behindGate = new Set<Node>();
  for (const node of nodes) {
    const { source, operator, store, sink, label } = node;
    if (source?.extractsTime) throw unsupported(`the option timestamp of ${source.topic}`);
    if (node.globalTopic) throw unsupported(`the global table ${node.globalTopic}`);
    const isBehind = node.inputs.some((port) => behindGate.has(port.node));
    // These two hold records beyond the time of their task, which is harmless once they have left the tables.
    const delays = (label === 'mapAsync' || label === 'coalesce') && !isBehind;
    if (delays || (operator.time && operator.time.kind !== 'buffer'))
      throw unsupported(`the operator "${label}"${store ? ` (${store.name})` : ''}, which depends on time`);
    if (isBehind && (store || sink?.internal))
      throw new TopologyError(
        'in a consistent application, the stream of a table can only be transformed and written, because each task ' +
          'emits it at its own times. Call keyBy, groupBy or join on the table instead',
      );
    if (isBehind || label === STREAM_GATE) behindGate.add(node);
  }
}

/** True if the records of one subtopology reach another, or the same one, through one repartition or several. */
export function reaches(components: readonly (readonly Node[])[], from: Node, to: Node): boolean {
  const reached = new Set<readonly Node[]>();
  const visit = (nodes: readonly Node[]): void => {
    for (const { sink } of nodes) {
      const next =
        sink?.internal && components.find((each) => each.some(({ source }) => source?.topic === sink.topic));
      if (!next || reached.has(next)) continue;
      reached.add(next);
      visit(next);
    }
  };
  visit(components.find((nodes) => nodes.includes(from)) ?? []);
  return [...reached].some((nodes) => nodes.includes(to));
}

/** @throws TopologyError if the records of a subtopology can return to it, where they would wait for themselves */
export function checkAcyclic(subtopologies: readonly Subtopology[]): void {
  let left = subtopologies;
  while (left.length > 0) {
    const written = left.flatMap(({ repartitionSinkTopics }) => repartitionSinkTopics);
    const waiting = left.filter((each) =>
      each.repartitionSourceTopics.some(({ name }) => written.includes(name)),
    );
    if (waiting.length === left.length)
      throw unsupported(`a stream that is merged with its own repartition (${written.join(', ')})`);
    left = waiting;
  }
}

/** @param bufferOf Creates the store in which the records of a repartition topic wait */
export function consistentSubtopology(
  plain: Subtopology,
  bufferOf: (topic: string) => StoreSpec,
): Subtopology {
  const buffers = new Map(plain.repartitionSourceTopics.map(({ name }) => [name, bufferOf(name)]));
  return {
    ...plain,
    stores: [...plain.stores, ...buffers.values()],
    createTask: (host) => new ConsistentTask(plain, buffers, host),
  };
}
