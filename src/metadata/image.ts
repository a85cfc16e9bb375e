/**
 * The metadata layer: records (`records.ts`), the image that they fold into (this file), its snapshots
 * (`snapshot.ts`) and the table of topic configs (`topic-config.ts`). It is pure data, and may import only
 * `protocol/` and `platform/`. Begin here: an image is an immutable value, and applying an entry makes the
 * next one, which shares everything that did not change. It is composed of sections: `sections/` has all that
 * is known of brokers, topics or groups, one file each.
 *
 * The maps hash their keys, so their order means nothing: sort ids wherever order matters.
 */

import { inOrder } from './in-order.ts';
import type { MetadataRecord } from './records.ts';
import { Entry } from './section.ts';
import { type BrokerImage, namesOf } from './sections/brokers.ts';
import { type MetadataState, SECTIONS } from './sections/index.ts';
import { byName, type PartitionImage, type TopicImage } from './sections/topics.ts';

export { type BrokerImage, namesOf } from './sections/brokers.ts';

export type { GroupImage, GroupMemberImage, TopicPartitions } from './sections/groups.ts';

export {
  isLost,
  minIsrOf,
  NO_LEADER,
  type PartitionImage,
  replicationFactorOf,
  type TopicImage,
  targetReplicasOf,
} from './sections/topics.ts';

interface ImageFields extends MetadataState {
  /** The index of the last entry that this image contains, or 0 when there is none. */
  readonly index: number;
}

/** Gives an image the state of each section as properties of its own, such as `image.brokers`. */
const WithFields = class {
  constructor(fields: ImageFields) {
    Object.assign(this, fields);
  }
} as new (
  fields: ImageFields,
) => ImageFields;

/** The state of the cluster after the entry `index`. */
export class MetadataImage extends WithFields {
  static readonly EMPTY = new MetadataImage(
    Object.assign({ index: 0 }, ...SECTIONS.map(({ empty }) => empty)),
  );

  /** The brokers in a plain map. A decision about thousands of partitions asks for them tens of thousands of times. */
  #brokersById: ReadonlyMap<number, BrokerImage> | undefined;

  broker(id: number): BrokerImage | undefined {
    this.#brokersById ??= new Map(this.brokers);
    return this.#brokersById.get(id);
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

  /** True when a broker serves its copy of a partition: it is alive, and the copy is not damaged. */
  serves(brokerId: number, partition: PartitionImage): boolean {
    return this.broker(brokerId)?.fenced === false && !this.isDamaged(brokerId, partition);
  }

  /** True when a broker has reported that its copy of a partition is damaged. */
  isDamaged(
    brokerId: number,
    { topicId, partition }: Pick<PartitionImage, 'topicId' | 'partition'>,
  ): boolean {
    const replicas = this.broker(brokerId)?.offlineReplicas;
    return replicas !== undefined && replicas.length > 0 && namesOf(replicas).has(`${topicId}-${partition}`);
  }

  partition(topicId: string, partition: number): PartitionImage | undefined {
    return this.topics.get(topicId)?.partitions[partition];
  }

  /** Returns the same state as the image of another index. */
  at(index: number): MetadataImage {
    return index === this.index ? this : new MetadataImage({ ...this, index });
  }

  /** Brokers by ascending id. */
  sortedBrokers(): BrokerImage[] {
    return inOrder(this.brokers).map(([, broker]) => broker);
  }

  /** Topics by name. */
  sortedTopics(): TopicImage[] {
    return byName(this.topics);
  }

  /**
   * Returns the image after one more entry. Throws when a record does not fit, since the log has diverged.
   */
  apply(records: readonly MetadataRecord[], index: number): MetadataImage {
    if (index <= this.index)
      throw new Error(`metadata entry ${index} applied to an image that is at ${this.index}`);
    const entry = new Entry(index);
    const state = { ...this, index };
    for (const record of records)
      for (const apply of APPLY.get(record.type) ?? []) Object.assign(state, apply(state, record, entry));
    return new MetadataImage(state);
  }
}

type Apply = (state: MetadataState, record: MetadataRecord, entry: Entry) => Partial<MetadataState>;

/** By type of record, what each section does with it. */
const APPLY = applyByType();

function applyByType(): ReadonlyMap<string, readonly Apply[]> {
  const byType = new Map<string, Apply[]>();
  for (const section of SECTIONS)
    for (const [type, apply] of Object.entries(section.apply) as [string, Apply][])
      byType.set(type, [...(byType.get(type) ?? []), apply]);
  return byType;
}
