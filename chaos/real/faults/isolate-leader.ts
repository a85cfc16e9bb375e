import { nodeName } from '../nemesis/links.ts';
import type { Fault } from './fault.ts';

/** Partitions a leader from all nodes and clients. */
export const isolateLeader: Fault = {
  name: 'isolate a leader',
  kind: 'network',
  lastsMs: [2000, 8000],
  begin: async ({ cluster, leader }) => {
    const node = await leader();
    cluster.links.isolate(nodeName(node.id));
    return { what: `node ${node.id}`, end: async () => cluster.links.heal() };
  },
};
