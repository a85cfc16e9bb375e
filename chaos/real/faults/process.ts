import { anyNode, type Fault } from './fault.ts';

export const killLeader: Fault = {
  name: 'kill a leader',
  kind: 'process',
  lastsMs: [500, 4000],
  endsNodes: true,
  begin: async ({ leader }) => {
    const node = await leader();
    await node.kill();
    return { what: `node ${node.id}`, end: () => node.spawn() };
  },
};

export const killController: Fault = {
  name: 'kill the controller',
  kind: 'process',
  lastsMs: [500, 4000],
  endsNodes: true,
  begin: async ({ controller }) => {
    const node = await controller();
    await node.kill();
    return { what: `node ${node.id}`, end: () => node.spawn() };
  },
};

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

export const killAll: Fault = {
  name: 'kill all nodes at once',
  kind: 'process',
  lastsMs: [100, 2000],
  endsNodes: true,
  begin: async ({ cluster: { nodes } }) => {
    await Promise.all(nodes.map((node) => node.kill()));
    return {
      what: 'all nodes',
      end: async () => {
        await Promise.all(nodes.map((node) => node.spawn()));
      },
    };
  },
};

/** Sends SIGSTOP, then SIGCONT. The leader resumes with stale state. */
export const pauseLeader: Fault = {
  name: 'pause a leader',
  kind: 'process',
  lastsMs: [1000, 6000],
  begin: async ({ leader }) => {
    const node = await leader();
    node.pause();
    return { what: `node ${node.id}`, end: async () => node.resume() };
  },
};

/** Sends SIGSTOP, then SIGCONT. The controller resumes believing that it still leads the quorum. */
export const pauseController: Fault = {
  name: 'pause the controller',
  kind: 'process',
  lastsMs: [1000, 6000],
  begin: async ({ controller }) => {
    const node = await controller();
    node.pause();
    return { what: `node ${node.id}`, end: async () => node.resume() };
  },
};

export const restart: Fault = {
  name: 'restart a node gracefully',
  kind: 'process',
  lastsMs: [100, 2000],
  endsNodes: true,
  begin: async (context) => {
    const node = anyNode(context);
    await node.stop();
    return { what: `node ${node.id}`, end: () => node.spawn() };
  },
};

export const restartAll: Fault = {
  name: 'stop all nodes at once',
  kind: 'process',
  lastsMs: [100, 1000],
  endsNodes: true,
  begin: async ({ cluster: { nodes } }) => {
    await Promise.all(nodes.map((node) => node.stop()));
    return {
      what: 'all nodes',
      end: async () => {
        await Promise.all(nodes.map((node) => node.spawn()));
      },
    };
  },
};
