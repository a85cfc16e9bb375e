/** Pure functions that choose voters. Voters are spread over racks and machines like the replicas of a partition. */

import { domainOf, type Host, Layout, machineCount, type PlacedPartition } from './layout.ts';
import { changeFactor } from './plan.ts';

const quorumOf = (replicas: readonly number[]): PlacedPartition => ({
  topic: '__cluster_metadata',
  partition: 0,
  replicas,
  sizeBytes: 0,
});

/** A vote needs no room. */
const withoutDisks = (hosts: readonly Host[]): Host[] =>
  hosts.map(({ id, rack, machine, acceptsReplicas }) => ({ id, rack, machine, acceptsReplicas }));

/** Adds or removes voters until there are `count`. */
export function resizeVoters(voters: readonly number[], hosts: readonly Host[], count: number): number[] {
  return (
    changeFactor([quorumOf(voters)], withoutDisks(hosts), () => true, count)[0]?.replicas ?? voters
  ).toSorted((a, b) => a - b);
}

/** Returns the best voters. Without a `count`, three are preferred to more if only three survive a rack or machine. */
export function targetVoters(
  voters: readonly number[],
  hosts: readonly Host[],
  count: number | undefined,
): number[] {
  const choose = (seats: number): number[] => spread(resizeVoters(voters, hosts, seats), hosts);
  if (count !== undefined) return choose(count);
  const machines = machineCount(hosts.filter(({ acceptsReplicas }) => acceptsReplicas));
  const most = choose(Math.max(voters.length, machines >= 5 ? 5 : machines >= 3 ? 3 : 1));
  if (most.length <= 3) return most;
  const three = choose(3);
  return tolerance(three, hosts) > tolerance(most, hosts) ? three : most;
}

/** Replaces voters that share a machine or rack. Each replacement lowers the total penalty, which bounds their number. */
function spread(voters: readonly number[], hosts: readonly Host[]): number[] {
  const layout = new Layout([], withoutDisks(hosts));
  const quorum = { from: quorumOf(voters), replicas: [...voters] };
  for (const id of voters.toReversed()) {
    const other = layout.bestHost(quorum, id);
    if (
      other !== undefined &&
      layout.colocationPenalty(quorum, other, id) < layout.colocationPenalty(quorum, id)
    )
      return spread(voters.with(voters.indexOf(id), other), hosts);
  }
  return voters.toSorted((a, b) => a - b);
}

/** Returns 2 if a majority survives the failure of any rack, 1 if only that of any machine, and otherwise 0. */
function tolerance(voters: readonly number[], hosts: readonly Host[]): number {
  const domains = hosts.filter(({ id }) => voters.includes(id)).map(domainOf);
  return (['machine', 'rack'] as const).filter((kind) =>
    domains.every(
      (failed) => domains.filter((each) => each[kind] !== failed[kind]).length > voters.length / 2,
    ),
  ).length;
}
