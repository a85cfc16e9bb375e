/** Decides what a standby copies. A queue or a streams application is selected as a whole, as a restore requires. */

import type { MetadataImage, TopicImage } from '../../core/cluster/metadata/image.ts';
import {
  isSelected,
  isSelectedTopic,
  matches,
  type Patterns,
} from '../../core/cluster/metadata/name-patterns.ts';
import { isNamed } from '../../core/cluster/metadata/sections/topics.ts';
import { findApps } from '../../core/cluster/metadata/streams-apps.ts';
import { HTTP_STATE_TOPICS } from '../../core/protocol/topics/internal-topics.ts';
import { queueOf } from '../../queues/metadata/queue-topics.ts';

export interface StandbyPatterns {
  readonly topicPatterns: Patterns;
  readonly groupPatterns: Patterns;
}

export interface Selection {
  readonly image: MetadataImage;
  /** Keyed by id, and sorted by name. */
  readonly topics: ReadonlyMap<string, TopicImage>;
  /** The groups of the selected queues and applications. */
  readonly owners: ReadonlySet<string>;
  /** Describes the queues and applications of which a part is excluded. */
  readonly notes: readonly string[];
  followsGroup(groupId: string): boolean;
}

interface Application {
  readonly kind: 'queue' | 'streams application';
  readonly groupId: string;
  readonly topics: readonly string[];
}

export const isExcludedBy = ({ exclude }: Patterns, name: string): boolean =>
  exclude.some((pattern) => matches(pattern, name));

/** True if the patterns select a topic by its own name. */
export const selectsName = (patterns: Patterns, name: string): boolean =>
  HTTP_STATE_TOPICS.includes(name) ? !isExcludedBy(patterns, name) : isSelectedTopic(patterns, name);

/** True if a standby of all topics selects this name. */
export const isSelectedByDefault = (name: string): boolean =>
  selectsName({ include: ['*'], exclude: [] }, name);

export function selectionOf(
  image: MetadataImage,
  { topicPatterns, groupPatterns }: StandbyPatterns,
): Selection {
  const all = image.sortedTopics().filter(isNamed);
  const names = new Set(all.map(({ name }) => name).filter((name) => selectsName(topicPatterns, name)));
  const isEverything = [topicPatterns, groupPatterns].every(
    ({ include, exclude }) => include.includes('*') && exclude.length === 0,
  );
  const owners = new Set<string>();
  const notes: string[] = [];
  const left = new Set(isEverything ? [] : applicationsOf(image, all));
  // The input of one application can be a topic of another.
  for (let size = -1; size !== left.size;) {
    size = left.size;
    for (const application of left) {
      const { kind, groupId, topics } = application;
      const isGroupExcluded = isExcludedBy(groupPatterns, groupId);
      // Excluding its group is the way to copy the input of an application without its state.
      if ((isGroupExcluded && kind !== 'queue') || !topics.some((name) => names.has(name))) continue;
      left.delete(application);
      const excluded = topics.filter((name) => isExcludedBy(topicPatterns, name));
      for (const name of topics) if (!excluded.includes(name)) names.add(name);
      if (isGroupExcluded) excluded.push('its group');
      else owners.add(groupId);
      if (excluded.length > 0)
        notes.push(`part of the ${kind} ${groupId}: the selection excludes ${excluded.join(', ')}`);
    }
  }
  const topics = new Map(all.filter(({ name }) => names.has(name)).map((topic) => [topic.id, topic]));
  const reads = (groupId: string) =>
    [image.groups.get(groupId)?.offsets, image.shareStates.get(groupId)].some((byTopic) =>
      [...(byTopic?.keys() ?? [])].some((topicId) => topics.has(topicId)),
    );
  return {
    image,
    topics,
    owners,
    notes,
    followsGroup: (groupId) =>
      owners.has(groupId) ||
      (isSelected(groupPatterns, groupId) && (topicPatterns.include.includes('*') || reads(groupId))),
  };
}

function applicationsOf(image: MetadataImage, all: readonly TopicImage[]): Application[] {
  const queues = new Map<string, string[]>();
  for (const topic of all) {
    const queue = queueOf(image, topic);
    // The main topic lacks its mark if a Kafka producer created it.
    if (queue !== undefined) queues.set(queue, [...(queues.get(queue) ?? [queue]), topic.name]);
  }
  const existing = (names: readonly string[]) =>
    [...new Set(names)].filter((name) => image.topicIds.has(name));
  return [
    ...Array.from(
      queues,
      ([groupId, names]): Application => ({ kind: 'queue', groupId, topics: existing(names) }),
    ),
    ...findApps(image).map(({ id, inputs, internalTopics }): Application => {
      // Before its first commit, only its topology names the inputs of an application.
      const sources = image.groups
        .get(id)
        ?.topology?.subtopologies.flatMap(({ sourceTopics }) => sourceTopics);
      const marks = all.map(({ name }) => name).filter((name) => name.startsWith(`${id}-streams-semantics-`));
      const topics = existing([...inputs, ...(sources ?? []), ...internalTopics, ...marks]);
      return { kind: 'streams application', groupId: id, topics };
    }),
  ];
}
