/** Invariants of every image and of every transition between images. */

import {
  type MetadataImage,
  minIsrOf,
  NO_LEADER,
  type PartitionImage,
  type TopicImage,
} from '../../../../../src/core/cluster/metadata/image.ts';

export function checkInvariants(
  before: MetadataImage,
  after: MetadataImage,
  uncleanAllowed = false,
  outdatedIds: ReadonlySet<number> = new Set(),
): void {
  for (const topic of after.sortedTopics()) {
    for (const partition of topic.partitions) {
      const broken =
        stateViolation(after, topic, partition) ??
        transitionViolation(before, after, topic, partition, uncleanAllowed, outdatedIds);
      if (broken)
        throw new Error(
          `${broken}\nbefore ${JSON.stringify(before.partition(topic.id, partition.partition))}\nafter ${JSON.stringify(partition)}`,
        );
    }
  }
  for (const [id, broker] of before.brokers) {
    const later = after.brokers.get(id);
    if (!later && broker.fenced && after.removedBrokers.has(id)) continue;
    if (!later || later.epoch < broker.epoch) throw new Error(`the epoch of broker ${id} decreased`);
  }
  if (after.nextProducerId < before.nextProducerId) throw new Error('the next producer id decreased');
}

function stateViolation(image: MetadataImage, topic: TopicImage, p: PartitionImage): string | undefined {
  const fenced = (id: number) => image.brokers.get(id)?.fenced !== false;
  if (p.leader !== NO_LEADER && !p.isr.includes(p.leader)) return 'the leader is not in the ISR';
  if (p.leader !== NO_LEADER && fenced(p.leader)) return 'the leader is fenced';
  if (p.leader !== NO_LEADER && p.isr.some((id) => image.isCorrupt(id, p)))
    return 'a corrupt replica is in the ISR';
  if (p.leader !== NO_LEADER && p.isr.some(fenced))
    return 'a fenced broker is in the ISR of a partition that has a leader';
  if (!p.isr.every((id) => p.replicas.includes(id))) return 'the ISR is not within the replicas';
  if (!p.elr.every((id) => p.replicas.includes(id))) return 'the ELR is not within the replicas';
  if (p.elr.some((id) => p.isr.includes(id))) return 'ELR and ISR overlap';
  if (new Set([...p.isr, ...p.elr]).size !== p.isr.length + p.elr.length) return 'a replica is named twice';
  if (p.isr.length === 0 && (p.leader !== NO_LEADER || p.elr.length > 0)) return 'the ISR is empty';
  if (p.isr.length >= minIsrOf(topic, p) && p.elr.length > 0)
    return 'the ELR is not empty although the ISR is large enough';
  return undefined;
}

function transitionViolation(
  imageBefore: MetadataImage,
  image: MetadataImage,
  topic: TopicImage,
  after: PartitionImage,
  uncleanAllowed: boolean,
  outdatedIds: ReadonlySet<number>,
): string | undefined {
  const before = imageBefore.partition(topic.id, after.partition);
  if (!before || before === after) return undefined;
  if (after.partitionEpoch <= before.partitionEpoch)
    return 'the partition changed without a new partition epoch';
  if (after.leaderEpoch < before.leaderEpoch) return 'the leader epoch decreased';
  if (after.leader !== before.leader && after.leaderEpoch === before.leaderEpoch)
    return 'the leader changed without a new leader epoch';
  const unclean = uncleanAllowed || topic.config.uncleanLeaderElection;
  const restarted = (id: number) => image.brokers.get(id)?.epoch !== imageBefore.brokers.get(id)?.epoch;
  const kept = [...after.isr, ...after.elr];
  const trusted = [...before.isr, ...before.elr];
  // A move off a full disk deletes a replica if enough others have its records.
  const isReplaced = (id: number) => !after.replicas.includes(id) && kept.length >= minIsrOf(topic, after);
  const mayGo = (id: number) =>
    restarted(id) || outdatedIds.has(id) || image.isCorrupt(id, after) || isReplaced(id);
  if (!unclean && after.isr.length < minIsrOf(topic, after))
    if (!trusted.every((id) => kept.includes(id) || mayGo(id)))
      return 'an eligible replica was dropped from the ISR and ELR';
  if (after.leader === before.leader || after.leader === NO_LEADER) return undefined;
  if (image.brokers.get(after.leader)?.inControlledShutdown) return 'a stopping broker was elected';
  // The last target replica may join the ISR, which completes the reassignment, and lead in one step.
  const hasMoved = before.reassignment !== null && after.reassignment === null;
  return unclean || hasMoved || trusted.includes(after.leader)
    ? undefined
    : 'the elected leader may be missing records';
}
