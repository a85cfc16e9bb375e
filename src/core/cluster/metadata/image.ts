/**
 * The metadata layer contains the metadata records (`records.ts`), the image built from them (this file), its
 * snapshots (`snapshot.ts`) and the topic configs (`topic-config.ts`). It does no I/O and may import only
 * `protocol/` and `platform/`.
 *
 * An image is immutable. Applying a log entry returns a new image that shares all unchanged parts. It
 * consists of sections such as brokers, topics and groups, each defined by one file in `sections/`. Features add
 * sections of their own (`format.ts`), and rules that the core applies (`rules.ts`).
 *
 * The image's maps are hash maps, so sort their keys wherever order matters.
 *
 * The layer also holds `leadership.ts`, the lifecycle of the services that write the metadata log.
 */

import { assert } from '../../platform/assert.ts';
import { type AddedSections, MetadataFormat } from './format.ts';
import { inOrder } from './in-order.ts';
import type { MetadataRecord } from './records.ts';
import { combinedRules, type Rules } from './rules.ts';
import { Entry } from './section.ts';
import { type BrokerImage, namesOf } from './sections/brokers.ts';
import type { MetadataState } from './sections/index.ts';
import { byName, type PartitionImage, type TopicImage } from './sections/topics.ts';

export { type BrokerImage, namesOf } from './sections/brokers.ts';

export type { GroupImage, GroupKind, GroupMemberImage, TopicPartitions } from './sections/groups.ts';

export {
  isLost,
  minIsrOf,
  NO_LEADER,
  type PartitionImage,
  replicationFactorOf,
  type TopicImage,
  targetReplicasOf,
} from './sections/topics.ts';

/** What a feature adds to the cluster metadata. */
export interface MetadataFeature {
  readonly added: readonly AddedSections[];
  readonly rules: Partial<Rules<MetadataImage>>;
}

interface ImageFields extends MetadataState {
  /** The index of the last metadata log entry applied to this image, or 0 if none has been applied. */
  readonly index: number;
  readonly format: MetadataFormat;
  readonly rules: Rules<MetadataImage>;
}

/**
 * Returns a copy that V8 can clone as one block. That requires all properties to be stored inside the object, as they
 * are in the results of `JSON.parse`. An image then costs 0.5 kB instead of 8 kB, and every entry copies one.
 */
function clonable(fields: ImageFields): ImageFields {
  const shape = Object.fromEntries(Object.keys(fields).map((name) => [name, null]));
  return Object.assign(JSON.parse(JSON.stringify(shape)), fields);
}

/**
 * A base class whose instances have the metadata state as properties, such as `image.brokers`. Its subclass must have
 * no private fields, because V8 would then copy an instance property by property.
 */
const WithFields = class {
  constructor(fields: ImageFields) {
    // biome-ignore lint/correctness/noConstructorReturn: only a new object can be a clone
    return Object.setPrototypeOf({ ...fields }, new.target.prototype);
  }
} as new (
  fields: ImageFields,
) => ImageFields;

/**
 * Copies of `brokers` in native Maps, which are faster to read than the immutable map. This matters when a
 * failover changes thousands of partitions and looks up the broker of every replica.
 */
const NATIVE_BROKERS = new WeakMap<ImageFields['brokers'], ReadonlyMap<number, BrokerImage>>();

/**
 * An immutable view of the cluster metadata after applying the metadata log up to and including entry
 * `index`.
 */
export class MetadataImage extends WithFields {
  /** Returns the metadata of an empty cluster whose nodes have these features. */
  static empty(features: readonly MetadataFeature[]): MetadataImage {
    const format = new MetadataFormat(features.flatMap(({ added }) => added));
    const rules = combinedRules(features.map(({ rules }) => rules));
    const fields = Object.assign({ index: 0, format, rules }, ...format.sections.map(({ empty }) => empty));
    return new MetadataImage(clonable(fields));
  }

  private constructor(fields: ImageFields) {
    super(fields);
  }

  broker(id: number): BrokerImage | undefined {
    let brokers = NATIVE_BROKERS.get(this.brokers);
    if (!brokers) {
      brokers = new Map(this.brokers);
      NATIVE_BROKERS.set(this.brokers, brokers);
    }
    return brokers.get(id);
  }

  topicByName(name: string): TopicImage | undefined {
    const id = this.topicIds.get(name);
    return id === undefined ? undefined : this.topics.get(id);
  }

  /** True for an unfenced broker that is not stopping: it may lead, and new replicas may be placed on it. */
  isActive(brokerId: number): boolean {
    const broker = this.broker(brokerId);
    return broker !== undefined && !broker.fenced && !broker.inControlledShutdown;
  }

  /** True if the controller keeps work away from the broker, although it may be active. */
  isDegraded(brokerId: number): boolean {
    return this.broker(brokerId)?.degradation !== undefined;
  }

  /** True if the broker is unfenced and its replica of the partition is not corrupt. */
  serves(brokerId: number, partition: PartitionImage): boolean {
    return this.broker(brokerId)?.fenced === false && !this.isCorrupt(brokerId, partition);
  }

  /** True if the broker has reported its replica of the partition as corrupt. */
  isCorrupt(
    brokerId: number,
    { topicId, partition }: Pick<PartitionImage, 'topicId' | 'partition'>,
  ): boolean {
    const replicas = this.broker(brokerId)?.offlineReplicas;
    return replicas !== undefined && replicas.length > 0 && namesOf(replicas).has(`${topicId}-${partition}`);
  }

  partition(topicId: string, partition: number): PartitionImage | undefined {
    return this.topics.get(topicId)?.partitions[partition];
  }

  /** Returns an image with the same state and a different index. */
  at(index: number): MetadataImage {
    return index === this.index ? this : this.with({ index });
  }

  /** Returns an image in which these fields are replaced. */
  with(fields: Partial<ImageFields>): MetadataImage {
    return Object.assign(new MetadataImage(this), fields);
  }

  /** Returns the registered brokers, sorted by id. */
  sortedBrokers(): BrokerImage[] {
    return inOrder(this.brokers).map(([, broker]) => broker);
  }

  /** Returns the topics sorted by name. */
  sortedTopics(): TopicImage[] {
    return byName(this.topics);
  }

  /**
   * Applies one log entry and returns the new image. Throws if a record conflicts with the image, which means
   * that the log has diverged.
   */
  apply(records: readonly MetadataRecord[], index: number): MetadataImage {
    assert(index > this.index, 'metadata entries are applied in order', { index, imageIndex: this.index });
    return this.applyPart(records, index);
  }

  /** Applies some records of entry `index`. The image may already have the earlier records of that entry. */
  applyPart(records: readonly MetadataRecord[], index: number): MetadataImage {
    const entry = new Entry(index);
    // An entry can have 100,000 records, so they all change this one copy.
    const next = this.with({ index });
    for (const record of records)
      for (const apply of this.format.appliersOf(record.type))
        Object.assign(next, apply(next, record, entry));
    return next;
  }
}
