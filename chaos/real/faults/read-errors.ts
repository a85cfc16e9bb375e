import { anyNode, type Fault } from './fault.ts';

/** Fails random reads. The node may exit or fail the request, but must not return wrong data. */
export const readErrors: Fault = {
  name: 'read errors',
  kind: 'disk',
  lastsMs: [1000, 4000],
  endsNodes: true,
  begin: async (context) => {
    const node = anyNode(context);
    node.setDisk([{ operation: 'read', path: '.', chance: 0.2, error: 'EIO' }]);
    return { what: `node ${node.id}`, end: () => node.mendDisk() };
  },
};
