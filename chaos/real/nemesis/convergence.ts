import { setTimeout as sleep } from 'node:timers/promises';
import type { Admin } from '../../../src/client/node.ts';
import type { Clients } from '../clients/clients.ts';
import { nameOf } from '../clients/context.ts';
import { GROUP } from '../clients/real-member.ts';
import type { RealCluster } from './real-cluster.ts';

/** A liveness failure: the cluster did not converge after all faults were healed. */
export class Stuck extends Error {
  override readonly name = 'Stuck';
}

/** A node exited without an injected fault. */
export class NodeEnded extends Error {
  override readonly name = 'NodeEnded';
}

/** A client received an error that no fault can justify. */
export class Unexpected extends Error {
  override readonly name = 'Unexpected';

  constructor(cause: Error) {
    super(`a client received an unexpected error: ${cause.message}`, { cause });
  }
}

const VOTERS = 3;
const POLL_MS = 100;
const REQUEST_TIMEOUT_MS = 5000;
/** The number of entries by which a voter may lag. Some lag is normal, because the group keeps committing. */
const METADATA_LAG_MAX = 500;

export interface World {
  readonly cluster: RealCluster;
  readonly clients: Clients;
  /** This client bypasses the proxies, so link faults do not affect it. */
  readonly admin: Admin;
  readonly topic: string;
}

/**
 * Waits until the cluster has converged, that is, until `waitingFor` returns an empty list.
 * @throws Stuck, NodeEnded
 */
export async function untilConverged(
  world: World,
  timeoutMs: number,
  waitingFor = pendingRecovery,
): Promise<void> {
  const deadlineMs = performance.now() + timeoutMs;
  for (;;) {
    const [unexpected] = world.clients.context.recorder.unexpected;
    if (unexpected) throw new Unexpected(unexpected);
    const reasons = await waitingFor(world).catch((error: unknown) => [
      `an admin request failed: ${String(error)}`,
    ]);
    if (reasons.length === 0) return;
    const ended = world.cluster.nodes.find((node) => !node.isRunning);
    if (ended)
      throw new NodeEnded(`node ${ended.id} exited unexpectedly; last log lines:\n${ended.logTail(8)}`);
    if (performance.now() > deadlineMs) throw new Stuck(reasons.join('\n'));
    await sleep(POLL_MS);
  }
}

/** Lists the reasons why the cluster has not converged yet. */
async function pendingRecovery(world: World): Promise<string[]> {
  const { cluster } = world;
  const statuses = await Promise.all(cluster.nodes.map((node) => node.status()));
  const starting = statuses.flatMap(({ id, state, waitingFor }) =>
    state === 'ready' ? [] : [`node ${id} is ${state}; it waits for ${waitingFor}`],
  );
  if (starting.length > 0) return starting;
  const parts = await Promise.all([quorumUnsettled(world), replicasBehind(world), groupUnsettled(world)]);
  return parts.flat();
}

const timedAdmin = ({ admin }: World): Admin => admin.with({ timeoutMs: REQUEST_TIMEOUT_MS });

async function quorumUnsettled(world: World): Promise<string[]> {
  const { currentVoters, highWatermark } = await timedAdmin(world).describeQuorum();
  const { brokers } = await timedAdmin(world).describeCluster();
  const reasons = brokers.filter(({ isFenced }) => isFenced).map(({ id }) => `broker ${id} is fenced`);
  if (brokers.length !== world.cluster.nodes.length)
    reasons.push(`there are ${brokers.length} brokers instead of ${world.cluster.nodes.length}`);
  if (currentVoters.length !== VOTERS) reasons.push(`the quorum has ${currentVoters.length} voters`);
  for (const { replicaId, logEndOffset } of currentVoters) {
    if (logEndOffset < highWatermark - METADATA_LAG_MAX)
      reasons.push(`voter ${replicaId} has the metadata up to ${logEndOffset} of ${highWatermark}`);
  }
  return reasons;
}

/** Partitions without a leader, or with replicas that are not in sync. */
export async function replicasBehind(world: World): Promise<string[]> {
  const topics = await timedAdmin(world).describeTopics([world.topic]);
  return topics.flatMap(({ name, partitions }) =>
    partitions.flatMap(({ partition, leader, isr, replicas }) => {
      if (leader === undefined) return [`${name}-${partition} waits for a leader; its ISR is ${isr}`];
      if (isr.length < replicas.length)
        return [`${name}-${partition} waits for its ISR: ${isr} of ${replicas}`];
      return [];
    }),
  );
}

/** Reports a group that has the wrong number of members, or a partition without exactly one owner. */
async function groupUnsettled(world: World): Promise<string[]> {
  const { members, context } = world.clients;
  const [group] = await timedAdmin(world).describeGroups([GROUP]);
  const reasons: string[] = [];
  if (group?.members.length !== members.length)
    reasons.push(`the group has ${group?.members.length ?? 0} members instead of ${members.length}`);
  const owned = members.flatMap((member) => member.owned);
  for (let partition = 0; partition < context.partitions; partition += 1) {
    const count = owned.filter((name) => name === `${world.topic}-${partition}`).length;
    if (count !== 1) reasons.push(`${world.topic}-${partition} has ${count} owners in the group`);
  }
  if (reasons.length === 0) return [];
  const known = (group?.members ?? []).map(({ clientId, memberEpoch, assignment, targetAssignment }) => {
    const [has, shall] = [assignment, targetAssignment].map(
      (each) => each.map(nameOf).join(', ') || 'nothing',
    );
    return `the coordinator has ${clientId} in epoch ${memberEpoch} with ${has}; its target is ${shall}`;
  });
  return [...reasons, ...members.map(({ state }) => state), ...known];
}
