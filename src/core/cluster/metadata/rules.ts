/**
 * The rules about metadata that the core applies and a feature defines. All are pure functions. An image carries the
 * rules of its node, so that no caller has to pass them along.
 */

import { assert } from '../../platform/assert.ts';
import type { MetadataRecord } from './records.ts';
import type { Lineage } from './sections/topic-origins.ts';
import type { TopicImage } from './sections/topics.ts';

/** A topic config as a request gives it. Null deletes it. */
interface GivenConfig {
  readonly name: string;
  readonly value: string | null;
}

/** A value that was set for a group config, with the name and the source under which it was set. */
export interface SetValue {
  readonly name: string;
  readonly value: string;
  readonly source: number;
}

type Request = Readonly<Record<string, unknown>>;
type Records = readonly MetadataRecord[];

/** `Image` is always `MetadataImage`, whose file imports this one. */
export interface Rules<Image> {
  /** Returns the name of the set of topics, such as a queue, to which a topic belongs. */
  ownerOf(image: Image, topic: TopicImage): string | undefined;
  /** True if such a set of topics has this name. Its group ignores the cluster-wide defaults. */
  isOwner(image: Image, name: string): boolean;
  /** True if a feature places the leaders of a topic, so that preferred elections leave them alone. */
  placesLeaders(image: Image, topic: TopicImage): boolean;

  /** @throws KafkaError if no client may create a topic with this name */
  checkNewName(image: Image, name: string): void;
  /** Returns the configs that a topic with these configs gets by default. */
  impliedConfigs(configs: readonly GivenConfig[]): GivenConfig[];
  /** @throws KafkaError if the configs of a new topic, or the changes to an existing one, are invalid */
  checkConfigs(changes: readonly GivenConfig[], existing?: TopicImage): void;
  /** Returns the partition count of a topic with these configs, if it differs from the cluster's default. */
  defaultPartitions(configs: readonly GivenConfig[]): number | undefined;
  /** @throws KafkaError if a topic with these configs cannot have this many partitions */
  checkPartitions(configs: readonly GivenConfig[], count: number): void;

  // The next six return the records that accompany a change in its log entry.
  afterNewTopic(image: Image, topicId: string): Records;
  beforeNewPartitions(image: Image, topic: TopicImage): Records;
  beforeTopicRemoval(image: Image, topic: TopicImage): Records;
  beforeGroupRemoval(image: Image, groupIds: readonly string[]): Records;
  afterGroupConfigs(image: Image, groupId: string): Records;
  afterQuorumLoss(image: Image): Records;

  /** True if a group has state that keeps it from expiring. */
  keepsGroup(image: Image, groupId: string): boolean;
  /** Returns the ids of the topics in which a share group has progress. */
  sharedTopicsOf(image: Image, groupId: string): Iterable<string>;
  /** True if something relies on the age of a broker's session, so that a controller must confirm its own. */
  usesSessionAge(image: Image): boolean;
  /** Returns the values that apply to a group config after those of the group and of the cluster. */
  groupConfigFallbacks(image: Image, groupId: string, name: string): SetValue[];
  /** Returns the topic in which a feature's record creates or removes the progress of a group. */
  progressTopicOf(record: MetadataRecord): string | undefined;

  /** Returns what a topic continues, if that is not stored with the topic itself. */
  inheritedLineage(image: Image, topicId: string): Lineage | undefined;
  /** True if some topic is or was the copy of another cluster's. */
  hasCopies(image: Image): boolean;
  /** Returns the ids of the copies to which a planned switch would redirect clients. */
  topicsAwaitingClients(image: Image): Iterable<string>;
  /** True while no record of a topic may be deleted. */
  holdsRecords(image: Image, topicId: string): boolean;
  /** Returns the offset from which a partition's records must not be uploaded to the remote tier. */
  uploadEndOffset(image: Image, topicId: string, partition: number): number;

  /** True if a request only prepares the topics to which the role `adder` writes. */
  preparesAddition(image: Image, api: string, request: Request): boolean;
  /** True if an IncrementalAlterConfigs request only links topics, which destroys nothing. */
  onlyLinksTopics(request: Request): boolean;
  /** Returns the name of the mirror that feeds the topics of a request. */
  mirrorOf(image: Image, api: string, request: Request): string | undefined;
}

const nothing = (): undefined => undefined;
const none = (): never[] => [];
const no = (): boolean => false;

const CORE_RULES: Rules<unknown> = {
  ownerOf: nothing,
  isOwner: no,
  placesLeaders: no,
  checkNewName: nothing,
  impliedConfigs: none,
  checkConfigs: nothing,
  defaultPartitions: nothing,
  checkPartitions: nothing,
  afterNewTopic: none,
  beforeNewPartitions: none,
  beforeTopicRemoval: none,
  beforeGroupRemoval: none,
  afterGroupConfigs: none,
  afterQuorumLoss: none,
  keepsGroup: no,
  sharedTopicsOf: none,
  usesSessionAge: no,
  groupConfigFallbacks: none,
  progressTopicOf: nothing,
  inheritedLineage: nothing,
  hasCopies: no,
  topicsAwaitingClients: none,
  holdsRecords: no,
  uploadEndOffset: () => Number.POSITIVE_INFINITY,
  preparesAddition: no,
  onlyLinksTopics: no,
  mirrorOf: nothing,
};

/** Combines the rules of features. At most one of them may define each rule. */
export function combinedRules<Image>(ofFeatures: readonly Partial<Rules<Image>>[]): Rules<Image> {
  const names = ofFeatures.flatMap((rules) => Object.keys(rules));
  const repeated = names.filter((name, index) => names.indexOf(name) !== index);
  assert(repeated.length === 0, 'no two features define the same rule', { repeated });
  return Object.assign({}, CORE_RULES, ...ofFeatures);
}
