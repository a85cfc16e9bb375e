import { anyNode, type Fault } from './fault.ts';

/** Fails random writes with ENOSPC. Unlike on a full disk, the next write may succeed. */
export const noSpace: Fault = {
  name: 'no space for some writes',
  kind: 'disk',
  lastsMs: [1000, 4000],
  endsNodes: true,
  begin: async (context) => {
    const node = anyNode(context);
    node.setDisk([{ operation: 'write', path: '.', chance: 0.2, error: 'ENOSPC' }]);
    return { what: `node ${node.id}`, end: () => node.mendDisk() };
  },
};
