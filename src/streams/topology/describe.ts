/** Draws a topology as a Mermaid flowchart. Labels need no escaping, because they hold only checked names. */

import { type Graph, HIDDEN } from './graph.ts';
import type { Node } from './node.ts';

const shown = (node: Node): Node => (node.label === HIDDEN ? shown(node.inputs[0].node) : node);

export function describeGraph(graph: Graph): string {
  const ids = new Map<Node | string, string>();
  const idOf = (item: Node | string): string => {
    if (!ids.has(item)) ids.set(item, `n${ids.size}`);
    return ids.get(item) as string;
  };
  const topic = (name: string) => `${idOf(name)}[/"${name}"/]`;
  const lines = ['flowchart TD'];
  const edges = graph.globalTables.map((table) => `  ${topic(table.topic)}`);
  for (const [index, [id, nodes]] of [...graph.components()].entries()) {
    lines.push(`  subgraph s${index} ["subtopology ${id}"]`);
    for (const node of nodes.filter(({ label }) => label !== HIDDEN)) {
      const box = idOf(node) + (node.store ? `[("${node.label}: ${node.store.name}")]` : `["${node.label}"]`);
      const inputs = node.inputs.map((port) => idOf(shown(port.node))).join(' & ');
      lines.push(`    ${inputs && `${inputs} --> `}${box}`);
      if (node.source) edges.push(`  ${topic(node.source.topic)} --> ${idOf(node)}`);
      if (node.globalTopic) edges.push(`  ${idOf(node.globalTopic)} -.-> ${idOf(node)}`);
      if (node.sink) edges.push(`  ${idOf(node)} --> ${topic(node.sink.topic)}`);
    }
    lines.push('  end');
  }
  return [...lines, ...edges].join('\n');
}
