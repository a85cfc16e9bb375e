import { anyNode, type Fault } from './fault.ts';

/** Kills a node and restarts it at once, possibly before the others notice. */
export const killAny: Fault = {
  name: 'kill any node, back at once',
  kind: 'process',
  lastsMs: [0, 300],
  endsNodes: true,
  begin: async (context) => {
    const node = anyNode(context);
    await node.kill();
    return { what: `node ${node.id}`, end: () => node.spawn() };
  },
};
