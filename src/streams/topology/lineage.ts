/** Traces where the records of each store come from, across repartition topics, to detect changes that affect state. */

import type { Node, Port } from './node.ts';
import type { Lineage } from './types.ts';

interface Trace {
  readonly text: string;
  readonly topics: readonly string[];
  /** The nearest stores upstream. */
  readonly stores: readonly string[];
}

/** @param nodes Each node comes after its inputs, and each repartition topic is written before it is read. */
export function lineagesOf(nodes: readonly Node[]): Lineage[] {
  const traces = new Map<Node, Trace>();
  const written = new Map<string, Trace>();
  const lineages: Lineage[] = [];
  const traceOf = ({ node, index }: Port): Trace => {
    const trace = traces.get(node) as Trace;
    return node.store ? { ...trace, text: `${trace.text}#${index}` } : trace;
  };
  for (const node of nodes) {
    const { source, sink, store } = node;
    if (source) {
      const { topic } = source;
      const before = source.internal && written.get(topic);
      const text = !before ? topic : source.onlyDelays ? before.text : `${topic}(${before.text})`;
      traces.set(node, { text, topics: [topic, ...(before?.topics ?? [])], stores: before?.stores ?? [] });
      continue;
    }
    // A lookup only adds to the records of its stream, as a function would.
    const inputs = (node.keyed ? node.inputs.slice(0, 1) : node.inputs).map(traceOf);
    const topics = [...new Set(inputs.flatMap((input) => input.topics))];
    const stores = [...new Set(inputs.flatMap((input) => input.stores))];
    const texts = inputs.map(({ text }) => text);
    if (store) {
      const id = store.id ?? store.name;
      const subtracts = node.subtracts ? stores : [];
      const joins = inputs.length > 1 ? stores : [];
      lineages.push({
        store: id,
        isRefilled: store.refills !== undefined,
        inputs: texts.join(' '),
        topics: new Set(topics),
        subtracts,
        joins,
      });
      traces.set(node, { text: id, topics, stores: [id] });
      continue;
    }
    const merged = [...new Set(texts.flatMap((text) => text.split('+')))].sort().join('+');
    const trace = { text: node.derivesTable ? `${node.label}:${merged}` : merged, topics, stores };
    traces.set(node, trace);
    if (sink?.internal) written.set(sink.topic, trace);
  }
  return lineages;
}
