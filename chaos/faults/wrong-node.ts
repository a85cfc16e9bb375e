/**
 * Faults that leave one node running, but wrong: its clock, its config, its disk or its identity.
 *
 * Only one node is wrong at a time. Each of these faults therefore ends all active faults, and waits until the cluster
 * has recovered. The rest of the plan waits in turn until the wrong node has started. Their weight is 0, because
 * `plans/wrong-node.ts` adds them together with the workloads that notice their effects.
 */

import * as fc from 'fast-check';
import { ElectLeaders } from '../../src/core/protocol/messages/elect-leaders.ts';
import type { NodeConfigInput } from '../../src/core/server/config/config.ts';
import type { OdradekNode } from '../../src/node/odradek-node.ts';
import { UNAUTHORIZED } from '../cluster/logins.ts';
import type { ClusterNode } from '../cluster/sim-cluster.ts';
import { InvariantViolation } from '../invariants/violation.ts';
import type { DiskSnapshot } from '../sim/disk.ts';
import { type FaultContext, faultKind, SKIPPED, type Undo } from './fault.ts';
import { isHealthy, isSettled } from './health.ts';
import { anOutage, type Outage, startNodes, stopNodes, until, wait } from './outage.ts';
import { aTarget, type Target } from './target.ts';

const DAY_MS = 86_400_000;
const RECOVERY_MS_MAX = 20_000;
const ELECTION_PAUSE_MS = 2;

interface Wrong {
  /** A node id beyond the cluster's size selects the last node. */
  readonly target: Target;
  readonly outage: Outage;
}

/** Ids above three select nodes that are not voters, if the cluster has any. */
const target = fc.oneof(
  aTarget,
  fc.record({ who: fc.constant('node' as const), id: fc.integer({ min: 1, max: 5 }) }),
);

function wrongNodeFault<const K extends string, P extends Wrong>(
  kind: K,
  params: fc.Arbitrary<P>,
  isReady: (on: FaultContext) => boolean,
  makeWrong: (member: ClusterNode, params: P, on: FaultContext) => Promise<Undo | undefined>,
) {
  return faultKind({
    kind,
    weight: 0,
    params,
    inject: async (drawn: P, on) => {
      const { cluster } = on;
      on.endFaults();
      if (!(await until(on, () => cluster.held.size === 0 && isReady(on), RECOVERY_MS_MAX))) return SKIPPED;
      const { target: aim, outage } = drawn;
      const member = on.resolve(
        aim.who === 'node' ? { ...aim, id: Math.min(aim.id, cluster.nodes.length) } : aim,
      );
      if (outage.all) on.coverage.note('situation', `${kind} across a stop of all nodes`);
      return await makeWrong(member, drawn, on);
    },
  });
}

/** Sets a wall clock days or years off. Unless all nodes stop, the node keeps running if `outage.how` is `stop`. */
export const wrongClock = wrongNodeFault(
  'wrongClock',
  fc.record({
    target,
    outage: anOutage,
    days: fc.constantFrom<number[]>(2, 8, 8, 400, -2, -8, -400, -20_000),
  }),
  isSettled,
  async (member, { outage, days }, on) => {
    const restarts = outage.all !== undefined || outage.how !== 'stop';
    if (restarts) await stopNodes(member, outage, on);
    on.cluster.clocks.jump(member.id, days * DAY_MS);
    if (restarts) await startNodes(member, outage, on);
    return () => on.cluster.clocks.correct();
  },
);

type Config = Partial<NodeConfigInput>;

/** Each function changes the right config so that it keeps or protects less. */
const WRONG_SETTINGS = {
  offsets: ({ limits }) => ({
    limits: { ...limits, offsetsRetentionMs: 60_000 },
  }),
  producers: ({ limits }) => ({ limits: { ...limits, producerIdExpirationMs: 1 } }),
  erasure: () => ({ erasureDeadlineMs: 1000 }),
  topicDefaults: () => ({ topicDefaults: { replicationFactor: 1, minInsyncReplicas: 1 } }),
  topicDeletion: () => ({ allowTopicDeletion: true }),
  acls: ({ security }) => (security ? { security: UNAUTHORIZED } : {}),
} satisfies Record<string, (right: Config) => Config>;

export const SETTINGS = Object.keys(WRONG_SETTINGS) as (keyof typeof WRONG_SETTINGS)[];

/** Restarts a node with settings that differ from those of the others, and later with the right ones. */
export const wrongConfig = wrongNodeFault(
  'wrongConfig',
  fc.record({ target, outage: anOutage, settings: fc.subarray(SETTINGS, { minLength: 1 }) }),
  isSettled,
  async (member, { outage, settings }, on) => {
    const { cluster } = on;
    const right = member.config;
    await stopNodes(member, outage, on);
    for (const name of settings)
      member.config = { ...member.config, ...WRONG_SETTINGS[name]({ ...cluster.config, ...member.config }) };
    await startNodes(member, outage, on);
    return () => {
      member.config = right;
      on.kill(member, 'process')();
    };
  },
);

/** Restarts a node without one of its directories, as when a volume is not mounted. */
export const lostDirectory = wrongNodeFault(
  'lostDirectory',
  fc.record({
    target,
    outage: anOutage,
    directory: fc.constantFrom('log', 'log', 'raft', 'partition', 'all'),
  }),
  isHealthy,
  async (member, { outage, directory }, on) => {
    const { cluster, workloads, random } = on;
    await stopNodes(member, outage, on);
    const { partitions = [] } = on.image().topicByName(workloads.topic.name) ?? {};
    const own = partitions.filter(({ replicas }) => replicas.includes(member.id));
    const { topicId, partition } = random.pick(own.length > 0 ? own : partitions);
    const path = {
      log: 'data/log',
      raft: 'data/raft',
      partition: `data/log/${topicId}-${partition}`,
      all: 'data',
    }[directory];
    cluster.replaceDisk(member, replaced(member.machine.disk.snapshot(), path, new Map()));
    await startNodes(member, outage, on);
    return undefined;
  },
);

/** Returns `disk` with the directory at `path` as it is in `other`. */
function replaced(disk: DiskSnapshot, path: string, other: DiskSnapshot): DiskSnapshot {
  const isInside = (name: string) => `${name}/`.startsWith(`/${path}/`);
  return new Map([
    ...[...disk].filter(([name]) => !isInside(name)),
    ...[...other].filter(([name]) => isInside(name)),
  ]);
}

/** Copies a node's disk while it runs, or between a graceful shutdown and its next start. */
async function snapshotOf(
  member: ClusterNode,
  taken: 'running' | 'stopped',
  on: FaultContext,
): Promise<DiskSnapshot> {
  if (taken === 'running') return member.machine.disk.snapshot();
  await stopNodes(member, { how: 'stop' }, on);
  const snapshot = member.machine.disk.snapshot();
  on.cluster.release(member);
  return snapshot;
}

/** Restarts a node from an older snapshot of its whole disk, or of the volume with its partition logs. */
export const oldDisk = wrongNodeFault(
  'oldDisk',
  fc.record({
    target,
    outage: anOutage,
    taken: fc.constantFrom('running', 'stopped'),
    directory: fc.constantFrom('data', 'data', 'data/log'),
    ageMs: fc.constantFrom<number[]>(300, 3000),
  }),
  isHealthy,
  async (member, params, on) => {
    const { outage, taken, directory, ageMs } = params;
    const { cluster } = on;
    const snapshot = await snapshotOf(member, taken, on);
    await wait(on, ageMs);
    if (!(await until(on, () => isHealthy(on), RECOVERY_MS_MAX))) return undefined;
    const processes = cluster.nodes.flatMap(({ node }) => (node && node !== member.node ? node : []));
    const own = member.node as OdradekNode;
    await stopNodes(member, outage, on);
    cluster.replaceDisk(member, replaced(member.machine.disk.snapshot(), directory, snapshot));
    const isRedundant =
      haveAllRecords(processes, own, on) && (directory !== 'data' || haveAllEntries(processes, on));
    if (!isRedundant) {
      // An old disk and a node that lags cannot know what only a third node has. That is two faults, so the others
      // start first, and catch up with each other.
      await startNodes(member, outage, on, member);
      await until(on, () => haveRecovered(member, on), RECOVERY_MS_MAX);
    } else if (outage.all) on.coverage.note('situation', 'old disk in a start of all nodes');
    await startNodes(member, outage, on);
    if ('electsPreferred' in params) await electPreferredLeaders(on);
    // The same holds if the next fault hits a node before the old disk is repaired.
    await until(on, () => isHealthy(on), RECOVERY_MS_MAX);
    return undefined;
  },
);

/** Requests preferred elections until the cluster has recovered, so that one follows each first election at once. */
async function electPreferredLeaders(on: FaultContext): Promise<void> {
  const request = { electionType: 0, topicPartitions: null, timeoutMs: 1 };
  for (let leftMs = RECOVERY_MS_MAX; leftMs > 0 && !isHealthy(on); leftMs -= ELECTION_PAUSE_MS) {
    // A controller can reject the request, for example while it becomes active.
    on.cluster.controller?.node?.controller.handle(ElectLeaders, request).catch(() => {});
    await wait(on, ELECTION_PAUSE_MS);
  }
}

/** Returns true if each of the other processes has, or had at its exit, every committed record of its partitions. */
function haveAllRecords(others: readonly OdradekNode[], own: OdradekNode, { image }: FaultContext): boolean {
  return image()
    .sortedTopics()
    .flatMap(({ partitions }) => partitions)
    .every(({ topicId, partition, replicas }) => {
      const logOf = ({ logs }: OdradekNode) => logs.get(topicId, partition);
      const committed = Math.max(...[own, ...others].map((node) => logOf(node)?.highWatermark ?? 0));
      return others.every(
        (node) => !replicas.includes(node.config.nodeId) || (logOf(node)?.syncedOffset ?? -1) >= committed,
      );
    });
}

/** Returns true if each of the other voters has, or had at its exit, applied all committed metadata. */
const haveAllEntries = (others: readonly OdradekNode[], { image }: FaultContext): boolean =>
  others.every(({ raft, store }) => !raft.isVoter || store.image.index >= image().index);

/** Returns true if all nodes but one are ready, and in every ISR that has a leader. */
function haveRecovered(absent: ClusterNode, { cluster, image }: FaultContext): boolean {
  return (
    cluster.nodes.every((each) => each === absent || (each.node && each.node.waitingFor === undefined)) &&
    image()
      .sortedTopics()
      .flatMap(({ partitions }) => partitions)
      .every(
        ({ leader, replicas, isr }) =>
          leader < 0 || replicas.every((id) => id === absent.id || isr.includes(id)),
      )
  );
}

/**
 * Runs a second process on a copy of a node's disk, at another address. With `origin: 'moved'`, the node has moved to a
 * new host, and the twin is the old host. No other fault runs meanwhile, because the twin may replace a node that is dead.
 * For the same reason, the twin starts after its original.
 */
export const twin = wrongNodeFault(
  'twin',
  fc.record({
    // The twin of a voter is not sent the metadata, so that of another node gets further.
    target: fc.oneof(target, fc.constant<Target>({ who: 'node', id: 5 })),
    outage: anOutage,
    origin: fc.constantFrom('running', 'stopped', 'moved', 'moved'),
    runsMs: fc.constantFrom<number[]>(2000, 6000),
    /** Restarts the controller while the twin runs, unless it is the original. */
    failsOver: fc.boolean(),
  }),
  isSettled,
  async (member, { outage, origin, runsMs, failsOver }, on) => {
    const { cluster } = on;
    const address = cluster.hostOf(member);
    let snapshot = member.machine.disk.snapshot();
    if (origin !== 'running' || outage.all) {
      await stopNodes(member, outage, on);
      if (origin !== 'running') snapshot = member.machine.disk.snapshot();
      if (origin === 'moved') cluster.move(member);
      await startNodes(member, outage, on);
      if (!(await until(on, () => isSettled(on), RECOVERY_MS_MAX))) return undefined;
    }
    if (!member.node?.raft.isVoter) on.coverage.note('situation', 'twin of a node without a vote');
    const second = cluster.startTwin(member, snapshot, origin === 'moved' ? address : undefined);
    const hasJoined = () => second.node !== undefined && second.node.waitingFor === undefined;
    let joined = await until(on, hasJoined, runsMs / 2);
    const { controller } = cluster;
    if (failsOver && controller && controller !== member) on.kill(controller, 'process')();
    joined ||= await until(on, hasJoined, runsMs / 2);
    if (joined) {
      await wait(on, runsMs);
      const message = `a twin of node ${member.id} became ready while the first process was alive`;
      on.workloads.recorder.unexpected.push(new InvariantViolation('two processes of one node', message));
    }
    cluster.removeTwin(second);
    return undefined;
  },
);

export const WRONG_NODE_FAULTS = [wrongClock, wrongConfig, lostDirectory, oldDisk, twin] as const;
