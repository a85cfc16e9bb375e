/** Reports what the failure of one node, machine or rack would affect, and what to do about it. */

import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import { DescribeRedundancy } from '../../../protocol/messages/describe-redundancy.ts';
import { failureAdvice } from '../../../protocol/recovery/failure-advice.ts';
import {
  type Affected,
  type DomainImpact,
  type FailureImpact,
  failureImpacts,
  type Redundancy,
} from '../../../protocol/recovery/failure-impact.ts';
import { votersLost } from '../../../protocol/recovery/voter-states.ts';
import { INTERNAL_SUFFIX } from '../../../protocol/topics/internal-topics.ts';
import type { Cluster } from '../../cluster/cluster.ts';
import { partitionName } from '../../topic-partition.ts';
import { AdminCalls } from '../calls.ts';
import type { CoreAdmin } from '../core-admin.ts';
import { fetchMinIsrs } from '../min-isrs.ts';
import type { AdminRequests } from '../requests.ts';
import { check } from '../retry.ts';
import type { ClusterDescription, QuorumDescription } from '../types.ts';
import { fetchBrokerLogs, queryBrokers } from './cluster-health.ts';

export interface FailureReport {
  readonly impacts: readonly FailureImpact[] | null;
  /** The machines and racks whose failure would do more than that of each of their nodes alone. */
  readonly domainImpacts: readonly DomainImpact[] | null;
  /** What is wrong apart from the impacts, and the next steps. It is empty only if the cluster tolerates a failure. */
  readonly advice: readonly string[];
}

/**
 * Covers all topics, or below feature level 26 those that the caller may describe. If a request fails, the impacts are
 * null and `advice` has the cause.
 */
export async function describeFailureImpacts(admin: CoreAdmin, cluster: Cluster): Promise<FailureReport> {
  const unknown = (cause: string): FailureReport => ({
    impacts: null,
    domainImpacts: null,
    advice: [`The impact of a node failure is unknown: ${cause}`],
  });
  // Only this request has a short timeout: an outage must not delay the report, but a large cluster may.
  const quorum = await admin.bestEffort((quick) => quick.describeQuorum());
  if (!quorum) return unknown('the controller did not describe the cluster.');
  return readReport(admin, cluster, quorum).catch((error: Error) => unknown(error.message));
}

const votersOf = ({ currentVoters }: QuorumDescription): number[] =>
  currentVoters.map(({ replicaId }) => replicaId);

async function readReport(
  admin: CoreAdmin,
  cluster: Cluster,
  quorum: QuorumDescription,
): Promise<FailureReport> {
  const description = await admin.describeCluster();
  const [report, staleConfigs] = await Promise.all([
    quorum.catalogueLevel >= FEATURE_LEVEL.redundancyReports
      ? fetchReport(cluster)
      : computeReport(admin, cluster, description, quorum),
    staleVotersConfigs(admin, description, votersOf(quorum)),
  ]);
  return { ...report, advice: [...staleConfigs, ...report.advice] };
}

async function fetchReport(cluster: Cluster): Promise<FailureReport> {
  const { impacts, domainImpacts, advice } = await new AdminCalls(cluster, {}).retry(async () => {
    const response = await cluster.sendHedged(DescribeRedundancy, {});
    check(response);
    return response;
  });
  const effectsOf = ({ lost, stopped }: Omit<(typeof impacts)[number], 'node'>) => {
    const fromWire = (all: typeof lost) =>
      all.map(({ kind, name, count }) => ({ kind, name, ...(count > 0 && { count }) }) as Affected);
    return { lost: fromWire(lost), stopped: fromWire(stopped) };
  };
  return {
    impacts: impacts.map((each) => ({ node: each.node, ...effectsOf(each) })),
    domainImpacts: domainImpacts.map((each) => ({ ...each, ...effectsOf(each) }) as DomainImpact),
    advice,
  };
}

/** Computes the report for a cluster whose nodes cannot do so yet. */
async function computeReport(
  admin: CoreAdmin,
  cluster: Cluster,
  description: ClusterDescription,
  quorum: QuorumDescription,
): Promise<FailureReport> {
  const [described, ongoing, counts, disks] = await Promise.all([
    admin.describeTopics(),
    admin.listPartitionReassignments(),
    admin.countReplicas(),
    fetchBrokerLogs(admin, description, []),
  ]);
  const moving = new Map(ongoing.map((each) => [partitionName(each), each]));
  const topics = described.filter(({ isInternal }) => !isInternal);
  const names = topics.map(({ name }) => name);
  const [minIsrs, groups] = await Promise.all([
    fetchMinIsrs(cluster, names),
    names.some((name) => INTERNAL_SUFFIX.test(name)) ? admin.listGroups() : [],
  ]);
  const groupIds = new Set(groups.map(({ groupId }) => groupId));
  const state: Redundancy = {
    nodes: description.brokers.map(({ id, rack, machine, isFenced, degradation }) => ({
      id,
      rack,
      machine,
      isUp: !isFenced,
      isDrained: disks.get(id)?.some(({ isCordoned }) => isCordoned) === true,
      isDegraded: degradation !== undefined,
      isDiskFull: disks.get(id)?.some(({ isFull }) => isFull) === true,
    })),
    voters: votersOf(quorum),
    lostVoters: votersLost(quorum),
    topics: topics
      .filter(({ name }) => minIsrs.has(name))
      .map(({ name, queue, partitions }) => ({
        name,
        queue,
        partitions: partitions.map(({ partition, replicas: all, isr, leader }) => {
          const move = moving.get(partitionName({ topic: name, partition }));
          const replicas = all.filter((id) => !move?.addingReplicas.includes(id));
          const minIsr = Math.min(minIsrs.get(name) ?? 1, Math.max(1, replicas.length));
          return { replicas, isr, minIsr, isOffline: leader === undefined, isMoving: move !== undefined };
        }),
      })),
    isGroup: (id) => groupIds.has(id),
  };
  const found = failureImpacts(state);
  const caveats = [...counts.values()].some(({ hidden }) => hidden > 0)
    ? ['The impact of a node failure is unknown for the topics that this principal may not describe.']
    : [];
  return { ...found, advice: [...caveats, ...failureAdvice(state, found)] };
}

type Configs = readonly { readonly name: string; readonly value: string | null }[];

/** Returns one line of advice per affected node. A cluster with one voter has no other node to rejoin. */
async function staleVotersConfigs(
  admin: AdminRequests,
  cluster: ClusterDescription,
  voterIds: readonly number[],
): Promise<string[]> {
  if (voterIds.length < 2) return [];
  const configs = await queryBrokers(admin, cluster, (quick, broker) => quick.describeConfigs({ broker }));
  const nodeIds = cluster.brokers.map(({ id }) => id);
  return [...configs].flatMap(([id, ofNode]) => adviceFor(id, ofNode, nodeIds, voterIds) ?? []);
}

function adviceFor(
  id: number,
  configs: Configs,
  nodeIds: readonly number[],
  voterIds: readonly number[],
): string | undefined {
  const configured = (key: string) => configs.find(({ name }) => name === key)?.value;
  const lead = `With an empty disk, node ${id} would`;
  if (configured('bootstrapAlone') === 'true')
    return `${lead} create a second cluster. Remove "bootstrapAlone" from its config, and restart it.`;
  const listed = configured('voters')?.split(',');
  const others = listed?.map((voter) => Number.parseInt(voter, 10)).filter((other) => other !== id);
  if (!others || others.some((other) => nodeIds.includes(other))) return undefined;
  const outcome = others.length === 0 ? 'create a second cluster' : 'not find the cluster';
  const voters = voterIds.toSorted((a, b) => a - b).join(', ');
  return (
    `${lead} ${outcome}, because "voters" in its config lists no other node of this one. ` +
    `List nodes ${voters} in "voters" in every config file, and restart node ${id}.`
  );
}
