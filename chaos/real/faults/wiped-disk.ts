import type { Fault } from './fault.ts';
import { nodeToDamage } from './stored-files.ts';

/** Restarts a node with an empty disk. It loses all its replicas and its identity as a voter. */
export const wipedDisk: Fault = {
  name: 'wiped disk',
  kind: 'disk',
  lastsMs: [100, 2000],
  endsNodes: true,
  destroys: true,
  begin: async (context) => {
    const node = nodeToDamage(context);
    await node.kill();
    node.wipe();
    return { what: `node ${node.id}`, end: () => node.spawn() };
  },
};
