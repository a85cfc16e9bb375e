/** Stops and starts nodes for the faults of `wrong-node.ts`. These functions run the simulation while they wait. */

import * as fc from 'fast-check';
import type { ClusterNode } from '../cluster/sim-cluster.ts';
import type { FaultContext } from './fault.ts';

/** A graceful shutdown without a quorum may not finish, so the operator then kills the process. */
const SHUTDOWN_MS_MAX = 10_000;
const POLL_MS = 100;

type Position = 'first' | 'last' | 'any';

/** How a node goes down before it becomes wrong, and how it returns. */
export interface Outage {
  readonly how: 'stop' | 'process' | 'power';
  /** Set if all nodes stop. The others stop and start in random order. */
  readonly all?: {
    /** The position of the wrong node among the stops. */
    readonly stops: Position;
    readonly starts: Position;
    /** The time between two stops, and between two starts. */
    readonly stopGapMs: number;
    readonly startGapMs: number;
  };
}

const how = fc.constantFrom('stop', 'stop', 'process', 'power');
const position = fc.constantFrom<Position[]>('first', 'last', 'any');
const gapMs = fc.constantFrom<number[]>(0, 0, 300, 2500);

export const aFullOutage: fc.Arbitrary<Outage> = fc.record({
  how,
  all: fc.record({ stops: position, starts: position, stopGapMs: gapMs, startGapMs: gapMs }),
});
export const anOutage: fc.Arbitrary<Outage> = fc.oneof(fc.record({ how }), aFullOutage);

export const wait = ({ world }: FaultContext, delayMs: number): Promise<void> =>
  world.run(world.nowMs + delayMs);

/** Returns false if the condition is not met in time. */
export async function until(on: FaultContext, condition: () => boolean, timeoutMs: number): Promise<boolean> {
  for (let leftMs = timeoutMs; !condition(); leftMs -= POLL_MS) {
    if (leftMs <= 0) return false;
    await wait(on, POLL_MS);
  }
  return true;
}

function ordered(member: ClusterNode, at: Position, { cluster, random }: FaultContext): ClusterNode[] {
  const order = random.shuffle(cluster.nodes.filter((other) => other !== member));
  const index = { first: 0, last: order.length, any: random.between(0, order.length) }[at];
  order.splice(index, 0, member);
  return order;
}

/** Stops the node, or all nodes. They stay down until `startNodes`. */
export async function stopNodes(member: ClusterNode, { how, all }: Outage, on: FaultContext): Promise<void> {
  const { cluster } = on;
  const order = all ? ordered(member, all.stops, on) : [member];
  const haveExited = (members: readonly ClusterNode[]) =>
    until(on, () => members.every(({ machine }) => !machine.running), SHUTDOWN_MS_MAX);
  for (const each of order) {
    cluster.held.add(each);
    if (how === 'stop') cluster.stop(each);
    else cluster.kill(each, how);
    if (!all?.stopGapMs) continue;
    if (!(await haveExited([each]))) cluster.kill(each, 'process');
    await wait(on, all.stopGapMs);
  }
  await haveExited(order);
  for (const each of order) cluster.kill(each, 'process');
}

/** Starts the nodes that are held, without `except`. */
export async function startNodes(
  member: ClusterNode,
  { all }: Outage,
  on: FaultContext,
  except?: ClusterNode,
): Promise<void> {
  const { cluster } = on;
  for (const each of ordered(member, all?.starts ?? 'any', on)) {
    if (each === except || !cluster.held.has(each)) continue;
    cluster.release(each);
    if (all?.startGapMs && cluster.held.size > 0) await wait(on, all.startGapMs);
  }
}
