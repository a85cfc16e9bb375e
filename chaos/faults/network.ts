import * as fc from 'fast-check';
import { faultKind, SKIPPED } from './fault.ts';
import { aTarget, pair } from './target.ts';

/** Partitions the target from the other nodes. Clients can still reach it. */
export const isolate = faultKind({
  kind: 'isolate',
  weight: 4,
  params: fc.record({ target: aTarget, direction: fc.constantFrom('both', 'in', 'out') }),
  inject: ({ target, direction }, { cluster, world: { network }, resolve }) => {
    const { name } = resolve(target).machine;
    const others = cluster.nodes.map(({ machine }) => machine.name).filter((other) => other !== name);
    if (direction !== 'out') network.cutOneWay(others, name);
    if (direction !== 'in') network.cutOneWay(name, others);
    return () => network.heal(name, others);
  },
});

/** Blocks traffic between two nodes, in one direction or both. */
export const cut = faultKind({
  kind: 'cut',
  weight: 2,
  params: fc.record({ between: pair, isOneWay: fc.boolean() }),
  inject: ({ between: [from, to], isOneWay }, { cluster, world: { network } }) => {
    const left = cluster.member(from).machine.name;
    const right = cluster.member(to).machine.name;
    if (isOneWay) network.cutOneWay(left, right);
    else network.cut(left, right);
    return () => network.heal(left, right);
  },
});

/** Partitions the target node from all clients. */
export const cutClients = faultKind({
  kind: 'cutClients',
  weight: 1,
  params: fc.record({ target: aTarget }),
  inject: ({ target }, { workloads, world: { network }, resolve }) => {
    const { name } = resolve(target).machine;
    const clients = workloads.machineNames;
    network.cut(name, clients);
    return () => network.heal(name, clients);
  },
});

/** Half of the clients can reach only the target. The other half can reach all nodes except the target. */
export const splitClients = faultKind({
  kind: 'splitClients',
  weight: 1,
  params: fc.record({ target: aTarget, isOneWay: fc.boolean() }),
  inject: ({ target, isOneWay }, { cluster, workloads, world: { network }, resolve }) => {
    const { name } = resolve(target).machine;
    const others = cluster.nodes.map(({ machine }) => machine.name).filter((other) => other !== name);
    const cuts = workloads.machineNames.map(
      (client, index) => [client, index % 2 === 0 ? others : [name]] as const,
    );
    for (const [client, nodes] of cuts) {
      network.cutOneWay(nodes, client);
      if (!isOneWay) network.cutOneWay(client, nodes);
    }
    return () => {
      for (const [client, nodes] of cuts) network.heal(client, nodes);
    };
  },
});

/**
 * Lets each node reach only its neighbours in a ring. With four nodes, each sees a different majority. With
 * three, the ring is one-way.
 */
export const ring = faultKind({
  kind: 'ring',
  weight: 1,
  params: fc.record({ isReversed: fc.boolean() }),
  inject: ({ isReversed }, { cluster, world: { network } }) => {
    const all = cluster.nodes.map(({ machine }) => machine.name);
    const names = isReversed ? all.toReversed() : all;
    const cuts = names.map((name, index) => {
      const other = names[(index + Math.floor(names.length / 2)) % names.length] ?? name;
      network.cutOneWay(name, other);
      return [name, other] as const;
    });
    return () => {
      for (const [name, other] of cuts) network.heal(name, other);
    };
  },
});

/**
 * Silently drops one end of a node's connections while the other keeps sending, as when a firewall loses
 * state.
 */
export const halfOpen = faultKind({
  kind: 'halfOpen',
  weight: 2,
  params: fc.record({
    target: aTarget,
    peers: fc.constantFrom('nodes', 'clients'),
    isForgetting: fc.boolean(),
  }),
  inject: ({ target, peers, isForgetting }, { cluster, workloads, world: { network }, resolve }) => {
    const { name } = resolve(target).machine;
    const others =
      peers === 'clients' ? workloads.machineNames : cluster.nodes.map(({ machine }) => machine.name);
    let count = 0;
    for (const other of others) {
      if (other === name) continue;
      count += isForgetting ? network.forgetOneSide(name, other) : network.forgetOneSide(other, name);
    }
    return count === 0 ? SKIPPED : undefined;
  },
});

/** Adds latency to every message. */
export const slowNetwork = faultKind({
  kind: 'slowNetwork',
  weight: 2,
  params: fc.record({
    latencyMs: fc.constantFrom<number[]>(5, 50, 400),
    jitterMs: fc.constantFrom<number[]>(0, 20, 200),
  }),
  inject: (conditions, { world: { network } }) => network.disturb(conditions),
});

/** Delays messages between two nodes in one direction. */
export const slowLink = faultKind({
  kind: 'slowLink',
  weight: 2,
  params: fc.record({ between: pair, delayMs: fc.constantFrom<number[]>(20, 300, 2500) }),
  inject: ({ between: [from, to], delayMs }, { cluster, world: { network } }) =>
    network.links.delay(cluster.member(from).machine.name, cluster.member(to).machine.name, delayMs),
});

/** Stops clients or other nodes from reading from the target, so that its send buffers fill up. */
export const slowReader = faultKind({
  kind: 'slowReader',
  weight: 1,
  params: fc.record({ target: aTarget, readers: fc.constantFrom('nodes', 'clients') }),
  inject: ({ target, readers }, { cluster, workloads, world: { network }, resolve }) => {
    const { name } = resolve(target).machine;
    const nodes = cluster.nodes.map(({ machine }) => machine.name).filter((other) => other !== name);
    return network.stall(name, readers === 'clients' ? workloads.machineNames : nodes);
  },
});

/** Resets connections, with a given probability per message. */
export const brokenConnections = faultKind({
  kind: 'brokenConnections',
  weight: 1,
  params: fc.record({ resetRate: fc.constantFrom<number[]>(0.002, 0.01, 0.02) }),
  inject: (conditions, { world: { network } }) => network.disturb(conditions),
});

/** Drops messages with a given probability, without closing the connection. */
export const lostMessages = faultKind({
  kind: 'lostMessages',
  weight: 1,
  params: fc.record({ lossRate: fc.constantFrom<number[]>(0.002, 0.01, 0.02) }),
  inject: (conditions, { world: { network } }) => network.disturb(conditions),
});

/** Duplicates messages between nodes, with a given probability. */
export const repeatedMessages = faultKind({
  kind: 'repeatedMessages',
  weight: 1,
  params: fc.record({ duplicateRate: fc.constantFrom<number[]>(0.005, 0.025, 0.05) }),
  inject: (conditions, { world: { network } }) => network.disturb(conditions),
});

/** Reorders messages within a connection, with a given probability. */
export const reorderedMessages = faultKind({
  kind: 'reorderedMessages',
  weight: 1,
  params: fc.record({ reorderRate: fc.constantFrom<number[]>(0.005, 0.025, 0.05) }),
  inject: (conditions, { world: { network } }) => network.disturb(conditions),
});

/** From this feature level on, every message between nodes has a checksum. */
const CHECKED_SINCE = 3;

/** Corrupts messages in transit with a given probability. TCP's 16-bit checksum sometimes misses such errors. */
export const corruptNetwork = faultKind({
  kind: 'corruptNetwork',
  weight: 1,
  params: fc.record({ corruptRate: fc.constantFrom<number[]>(0.001, 0.01, 0.1) }),
  inject: (conditions, on) =>
    on.image().featureLevel < CHECKED_SINCE ? SKIPPED : on.world.network.disturb(conditions),
});

/**
 * Holds back requests between two nodes until the sender has reconnected. The old requests then arrive after
 * newer ones, which is possible because TCP orders bytes only within one connection.
 */
export const lateRequests = faultKind({
  kind: 'lateRequests',
  weight: 1,
  params: fc.record({ between: pair, givesUpMs: fc.constantFrom<number[]>(100, 500, 1100) }),
  inject: ({ between: [from, to], givesUpMs }, { cluster, world }) => {
    const [caller, called] = [cluster.member(from).machine.name, cluster.member(to).machine.name];
    const { giveUp, arrive } = world.network.strand(caller, called);
    world.schedule(givesUpMs, 'give up', giveUp);
    return arrive;
  },
});

/** Like `lateRequests`, but for requests from clients to a node. */
export const lateClients = faultKind({
  kind: 'lateClients',
  weight: 1,
  params: fc.record({ target: aTarget, givesUpMs: fc.constantFrom<number[]>(100, 500, 1100) }),
  inject: ({ target, givesUpMs }, { workloads, world, resolve }) => {
    const { name } = resolve(target).machine;
    const stranded = workloads.machineNames.map((client) => world.network.strand(client, name));
    world.schedule(givesUpMs, 'give up', () => {
      for (const { giveUp } of stranded) giveUp();
    });
    return () => {
      for (const { arrive } of stranded) arrive();
    };
  },
});
