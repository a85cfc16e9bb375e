import { deltaOf } from '../../src/core/cluster/metadata/delta.ts';
import {
  type MetadataImage,
  minIsrOf,
  NO_LEADER,
  type PartitionImage,
  type TopicImage,
} from '../../src/core/cluster/metadata/image.ts';
import { encodeSnapshot } from '../../src/core/cluster/metadata/snapshot.ts';
import { FEATURE_LEVEL } from '../../src/core/protocol/feature-levels.ts';
import { EMPTY_IMAGE, METADATA_FORMAT } from '../../src/node/metadata.ts';
import { concatenate } from '../sim/trace.ts';
import { checkGroup } from './group-image.ts';
import { InvariantViolation } from './violation.ts';

/** Returns why the leader of a partition, which is none of the `eligible` replicas, must not lead. */
type Objection = (partition: PartitionImage, eligible: readonly number[]) => string | undefined;

/** Checks the committed metadata after each entry, and each step from one image to the next. */
export class ImageWatch {
  objectionToLeader: Objection = () => 'its log is unknown';
  #image = EMPTY_IMAGE;
  /** All images by log index. They share most of their structure, so keeping them is cheap. */
  readonly #images = new Map([[0, EMPTY_IMAGE]]);

  /** The latest metadata committed anywhere in the cluster. */
  get image(): MetadataImage {
    return this.#image;
  }

  /** Returns the images from the given log index on. */
  since(index: number): readonly MetadataImage[] {
    return [...this.#images.values()].filter((image) => image.index >= index);
  }

  /** Checks that a restored snapshot equals the result of applying the log up to its index. */
  onRestored(nodeId: number, index: number, bytes: Uint8Array): void {
    const image = this.#images.get(index);
    if (index === 0 && bytes.length === 0) return;
    const expected = image && concatenate([...encodeSnapshot(image)]);
    if (expected?.length !== bytes.length || expected.some((byte, i) => byte !== bytes[i]))
      fail('snapshot differs from the log', `node ${nodeId}, index ${index}`);
  }

  /** Applies and checks the next committed entry. */
  onCommitted({ index, payload }: { readonly index: number; readonly payload: Uint8Array }): void {
    this.#advanceTo(this.#image.apply(payload.length === 0 ? [] : METADATA_FORMAT.decode(payload), index));
  }

  /** Checks the first image of a recovered quorum like any other step. */
  onRecovered(image: MetadataImage): void {
    this.#advanceTo(image);
  }

  #advanceTo(after: MetadataImage): void {
    const before = this.#image;
    this.#image = after;
    this.#images.set(after.index, after);
    for (const broker of deltaOf(before.brokers, after.brokers).changed) {
      const { id, epoch } = broker;
      const known = before.brokers.get(id);
      if (known && epoch < known.epoch) fail('broker epoch goes back', `broker ${id}`);
      if (known && broker.incarnationId !== known.incarnationId) checkLeaderEpochBumped(before, after, id);
    }
    if (after.nextProducerId < before.nextProducerId) fail('producer ids go back', `${after.nextProducerId}`);
    const brokersChanged = before.brokers !== after.brokers;
    for (const topic of brokersChanged
      ? after.topics.values()
      : deltaOf(before.topics, after.topics).changed) {
      checkTopic(before, after, topic, this.objectionToLeader);
    }
    for (const group of deltaOf(before.groups, after.groups).changed) checkGroup(before, group);
  }
}

function checkTopic(
  before: MetadataImage,
  after: MetadataImage,
  topic: TopicImage,
  objectionTo: Objection,
): void {
  for (const partition of topic.partitions) {
    const broken =
      brokenState(after, topic, partition) ??
      brokenStep(after, topic, before.partition(topic.id, partition.partition), partition, objectionTo);
    if (broken === undefined) continue;
    const was = JSON.stringify(before.partition(topic.id, partition.partition));
    fail(broken, `entry ${after.index}: ${was} became ${JSON.stringify(partition)}`);
  }
}

function brokenState(image: MetadataImage, topic: TopicImage, p: PartitionImage): string | undefined {
  const fenced = (id: number) => image.brokers.get(id)?.fenced !== false;
  if (p.leader !== NO_LEADER && !p.isr.includes(p.leader)) return 'leader outside the ISR';
  if (p.leader !== NO_LEADER && fenced(p.leader)) return 'fenced leader';
  if (p.leader !== NO_LEADER && p.isr.some(fenced)) return 'fenced replica in the ISR of a led partition';
  if (![...p.isr, ...p.elr].every((id) => p.replicas.includes(id))) return 'ISR or ELR outside the replicas';
  if (new Set([...p.isr, ...p.elr]).size !== p.isr.length + p.elr.length) return 'replica named twice';
  if (p.isr.length >= minIsrOf(topic, p) && p.elr.length > 0) return 'ELR beside a full ISR';
  return undefined;
}

function brokenStep(
  image: MetadataImage,
  topic: TopicImage,
  before: PartitionImage | undefined,
  after: PartitionImage,
  objectionTo: Objection,
): string | undefined {
  if (before === undefined || before === after) return undefined;
  if (after.partitionEpoch <= before.partitionEpoch) return 'partition changed without a new partition epoch';
  if (after.leaderEpoch < before.leaderEpoch) return 'leader epoch goes back';
  if (after.leader === before.leader) return undefined;
  if (after.leaderEpoch === before.leaderEpoch) return 'new leader without a new epoch';
  const complete = [...before.isr, ...before.elr].filter((id) => !image.isCorrupt(id, after));
  // With flush=os every replica can lose data. An operator may then accept the loss and elect any replica.
  const trusted = complete.includes(after.leader) || (complete.length === 0 && topic.config.flush === 'os');
  // The last target replica of a reassignment joins the ISR and may lead in one step.
  const hasMoved = before.reassignment !== null && after.reassignment === null;
  if (after.leader === NO_LEADER || topic.config.uncleanLeaderElection || trusted || hasMoved)
    return undefined;
  const rule = 'leader elected that may miss records';
  if (image.featureLevel < FEATURE_LEVEL.outdatedReplicas || after.uncleanEpoch === after.leaderEpoch)
    return rule;
  const objection = objectionTo(after, complete);
  return objection && `${rule}: ${objection}`;
}

/** Checks that a broker's restart bumps the leader epoch of every partition that it led (KAFKA-18106). */
function checkLeaderEpochBumped(before: MetadataImage, after: MetadataImage, brokerId: number): void {
  for (const topic of before.topics.values()) {
    for (const { leader, leaderEpoch, partition } of topic.partitions) {
      if (leader !== brokerId) continue;
      const { leaderEpoch: epoch = Number.POSITIVE_INFINITY } = after.partition(topic.id, partition) ?? {};
      if (epoch <= leaderEpoch)
        fail('leader registered again without a new epoch', `${topic.name}-${partition}, broker ${brokerId}`);
    }
  }
}

function fail(rule: string, message: string): never {
  throw new InvariantViolation(rule, message);
}
