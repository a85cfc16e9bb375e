import type { MetadataImage } from '../../src/core/cluster/metadata/image.ts';
import type { Workloads } from '../workloads/workloads.ts';
import type { SimCluster } from './sim-cluster.ts';

/** Lists the reasons why the cluster has not converged yet. The list is empty once it has. */
export function waitingFor(cluster: SimCluster, image: MetadataImage, workloads: Workloads): string[] {
  return [
    ...cluster.nodes.flatMap(({ id, node }) => {
      const reason = node ? node.waitingFor : 'its start';
      return reason === undefined ? [] : [`node ${id} waits for ${reason}`];
    }),
    ...cluster.nodes.flatMap(({ id, machine }) =>
      machine.disk.isRotten ? [`node ${id} waits for its disk to read well again`] : [],
    ),
    ...replicasBehind(cluster, image),
    ...votersMissing(cluster),
    ...levelBehind(cluster, image),
    ...workloads.waitingFor(),
  ];
}

/** Lists voters that are down, run with a different directory id, or do not know that they are voters. */
function votersMissing(cluster: SimCluster): string[] {
  const leader = cluster.controller;
  if (!leader?.node?.raft.isVoter) return ['the quorum waits for a leader with a vote'];
  const { voters, vacantSlots } = leader.node.raft;
  const missing = voters.filter(({ id, directoryId }) => {
    const { node } = cluster.member(id);
    return !(node?.raft.isVoter && node.directoryId === directoryId);
  });
  return [...missing, ...vacantSlots].map(
    ({ id, directoryId }) => `the quorum waits for its voter ${id}, whose disk was ${directoryId}`,
  );
}

/** With all nodes running, the feature level must reach the highest version that they all support. */
function levelBehind(cluster: SimCluster, { featureLevel: level }: MetadataImage): string[] {
  const reads = Math.min(...cluster.nodes.map(({ node }) => node?.config.catalogueVersion ?? level));
  return level < reads ? [`the feature level is ${level}, although all nodes support ${reads}`] : [];
}

function replicasBehind(cluster: SimCluster, image: MetadataImage): string[] {
  const reasons: string[] = [];
  for (const topic of image.sortedTopics()) {
    for (const { topicId, partition, leader, isr, replicas, reassignment } of topic.partitions) {
      const name = `${topic.name}-${partition}`;
      if (reassignment) reasons.push(`${name} waits for its move to ${reassignment.target}`);
      for (const { id, node } of cluster.nodes) {
        if (replicas.includes(id) || !node?.logs.get(topicId, partition)) continue;
        const isLed = node.replicas.partition(topicId, partition)?.led !== undefined;
        reasons.push(
          `${name} waits for node ${id}, no replica any more, which still ${isLed ? 'leads' : 'holds'} it`,
        );
      }
      if (leader < 0) reasons.push(`${name} waits for a leader; ISR ${isr}`);
      else if (isr.length < replicas.length) reasons.push(`${name} waits for its ISR: ${isr} of ${replicas}`);
      const logs = replicas.map((id) => cluster.member(id).node?.replicas.partition(topicId, partition)?.log);
      const ends = logs.map((log) => `${log?.highWatermark}/${log?.logEndOffset}`);
      const isEven = logs.every(
        (log) => log && log.highWatermark === log.logEndOffset && log.logEndOffset === logs[0]?.logEndOffset,
      );
      if (!isEven) reasons.push(`${name} waits for its replicas ${replicas} to converge: ${ends.join(', ')}`);
    }
  }
  for (const { id, node } of cluster.nodes) {
    if (node && node.store.image.index < image.index)
      reasons.push(`node ${id} waits for metadata ${image.index}, has ${node.store.image.index}`);
  }
  return reasons;
}
