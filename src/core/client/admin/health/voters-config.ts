/** Finds the nodes whose config would keep them from rejoining the cluster after a disk replacement. */

import type { AdminRequests } from '../requests.ts';
import type { ClusterDescription } from '../types.ts';
import { queryBrokers } from './cluster-health.ts';

type Configs = readonly { readonly name: string; readonly value: string | null }[];

/** Returns one line of advice per affected node. A cluster with one voter has no other node to rejoin. */
export async function staleVotersConfigs(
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
