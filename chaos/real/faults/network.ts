import { nodeName } from '../nemesis/links.ts';
import { anyNode, type Fault, missingNamespaces, namespacesOf, nothing } from './fault.ts';

/** Blocks traffic between two nodes in one direction. */
export const cutOneWay: Fault = {
  name: 'one-way cut',
  kind: 'network',
  lastsMs: [1000, 6000],
  begin: async ({ cluster, random }) => {
    const [from, to] = random.shuffle(cluster.nodes).map(({ id }) => nodeName(id));
    if (from === undefined || to === undefined) throw new Error('there are less than two nodes');
    cluster.links.cutOneWay(from, to);
    return { what: `${from} to ${to}`, end: async () => cluster.links.heal() };
  },
};

/** Every node reaches its two neighbours in a ring, so each sees a majority, and no two see the same. */
export const majorityRing: Fault = {
  name: 'majority ring',
  kind: 'network',
  lastsMs: [2000, 8000],
  begin: async ({ cluster, random }) => {
    const ring = random.shuffle(cluster.nodes).map(({ id }) => nodeName(id));
    for (const [one, other] of nonAdjacentPairs(ring)) cluster.links.cutBoth(one, other);
    return { what: ring.join(' - '), end: async () => cluster.links.heal() };
  },
};

/** Partitions the controller from the other nodes. Clients can still reach it. */
export const isolateController: Fault = {
  name: 'isolate the controller',
  kind: 'network',
  lastsMs: [2000, 8000],
  begin: async ({ cluster, controller }) => {
    const node = await controller();
    for (const { id } of cluster.nodes) {
      if (id !== node.id) cluster.links.cutBoth(nodeName(node.id), nodeName(id));
    }
    return { what: `node ${node.id}`, end: async () => cluster.links.heal() };
  },
};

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

/** Isolates the clients while a leader is killed, so that they reconnect with stale metadata. */
export const isolateClients: Fault = {
  name: 'isolate clients, then kill a leader',
  kind: 'network',
  lastsMs: [1000, 5000],
  endsNodes: true,
  begin: async ({ cluster, clients, leader }) => {
    for (const name of clients) cluster.links.isolate(name);
    const node = await leader();
    await node.kill();
    return {
      what: `node ${node.id}`,
      end: async () => {
        cluster.links.heal();
        await node.spawn();
      },
    };
  },
};

/** Makes a node's existing connections silently discard all data. New connections work. */
export const halfOpen: Fault = {
  name: 'half-open connections',
  kind: 'network',
  lastsMs: [2000, 5000],
  begin: async (context) => {
    const { links } = context.cluster;
    const node = anyNode(context);
    const name = nodeName(node.id);
    for (const link of [...links.from(name), ...links.to(name)]) link.halfOpen();
    return { what: `node ${node.id}`, end: nothing };
  },
};

export const slowLinks: Fault = {
  name: 'slow links',
  kind: 'network',
  lastsMs: [2000, 5000],
  begin: async ({ cluster, random }) => {
    const delayMs = random.between(5, 150);
    for (const link of cluster.links.all) link.set('both', { delayMs, jitterMs: delayMs });
    return { what: `${delayMs} to ${2 * delayMs} ms`, end: async () => cluster.links.heal() };
  },
};

export const narrowLinks: Fault = {
  name: 'narrow links',
  kind: 'network',
  lastsMs: [2000, 5000],
  begin: async (context) => {
    const { cluster, random } = context;
    const node = anyNode(context);
    const bytesPerSecond = random.between(20_000, 500_000);
    const name = nodeName(node.id);
    for (const link of [...cluster.links.from(name), ...cluster.links.to(name)])
      link.set('both', { bytesPerSecond });
    return { what: `node ${node.id}, ${bytesPerSecond} bytes/s`, end: async () => cluster.links.heal() };
  },
};

/** Resets connections at random on all links. */
export const droppedConnections: Fault = {
  name: 'dropped connections',
  kind: 'network',
  lastsMs: [2000, 5000],
  begin: async ({ cluster, random }) => {
    const resetChance = random.pick([0.002, 0.01, 0.05]);
    for (const link of cluster.links.all) link.set('both', { resetChance });
    return { what: `${resetChance} of all packets`, end: async () => cluster.links.heal() };
  },
};

/** Flips bits in transit, like errors that the TCP checksum misses. */
export const corruptedBytes: Fault = {
  name: 'corrupted bytes',
  kind: 'network',
  lastsMs: [2000, 5000],
  begin: async ({ cluster, random }) => {
    const corruptChance = random.pick([0.002, 0.01, 0.05]);
    for (const link of cluster.links.all) link.set('both', { corruptChance });
    return { what: `${corruptChance} of all packets`, end: async () => cluster.links.heal() };
  },
};

/** Drops all packets from one node to another, including TCP acknowledgements. */
export const packetsOneWay: Fault = {
  name: 'one-way loss of packets',
  kind: 'network',
  lastsMs: [1000, 6000],
  missing: missingNamespaces,
  begin: async (context) => {
    const { cluster, random } = context;
    const namespaces = namespacesOf(context);
    const [from, to] = random.shuffle(cluster.nodes).map(({ id }) => id);
    if (from === undefined || to === undefined) throw new Error('there are less than two nodes');
    namespaces.cutOneWay(from, to);
    return { what: `node ${from} to node ${to}`, end: async () => namespaces.heal() };
  },
};

/** Like `majorityRing`, but drops packets. TCP backs off, so connections recover late or never. */
export const packetsRing: Fault = {
  name: 'majority ring of packets',
  kind: 'network',
  lastsMs: [2000, 8000],
  missing: missingNamespaces,
  begin: async (context) => {
    const { cluster, random } = context;
    const namespaces = namespacesOf(context);
    const ring = random.shuffle(cluster.nodes).map(({ id }) => id);
    for (const [one, other] of nonAdjacentPairs(ring)) namespaces.cutBoth(one, other);
    return { what: ring.join(' - '), end: async () => namespaces.heal() };
  },
};

/** A leader's network cable is pulled, and plugged in again. */
export const unpluggedNode: Fault = {
  name: 'unplugged node',
  kind: 'network',
  lastsMs: [2000, 8000],
  missing: missingNamespaces,
  begin: async (context) => {
    const namespaces = namespacesOf(context);
    const node = await context.leader();
    namespaces.unplug(node.id);
    return { what: `node ${node.id}`, end: async () => namespaces.heal() };
  },
};

/** Returns all pairs of elements that are not adjacent in a ring. */
function nonAdjacentPairs<T>(ring: readonly T[]): [T, T][] {
  return ring.flatMap((one, index) =>
    ring
      .slice(index + 2)
      // The last element is adjacent to the first.
      .filter((_, further) => index > 0 || index + 2 + further < ring.length - 1)
      .map((other): [T, T] => [one, other]),
  );
}
