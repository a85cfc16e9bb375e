/** An index from the name of a topic, which need not exist, to the share groups that subscribe to it. */

import type { GroupImage, MetadataImage } from '../../core/cluster/metadata/image.ts';
import { changedKeys, persistentMap } from '../../core/cluster/metadata/persistent-map.ts';

export class SubscribedGroups {
  readonly #byTopic = new Map<string, Set<string>>();
  #indexed: MetadataImage['groups'] = persistentMap();

  /** Returns the sorted ids of the groups that subscribe to any of the topics. */
  of(groups: MetadataImage['groups'], topics: Iterable<string>): string[] {
    for (const groupId of changedKeys(this.#indexed, groups)) {
      for (const topic of topicsOf(this.#indexed.get(groupId))) {
        const groupIds = this.#byTopic.get(topic);
        if (groupIds?.delete(groupId) && groupIds.size === 0) this.#byTopic.delete(topic);
      }
      for (const topic of topicsOf(groups.get(groupId)))
        this.#byTopic.set(topic, (this.#byTopic.get(topic) ?? new Set<string>()).add(groupId));
    }
    this.#indexed = groups;
    return [...new Set([...topics].flatMap((topic) => [...(this.#byTopic.get(topic) ?? [])]))].sort();
  }
}

const topicsOf = (group: GroupImage | undefined): string[] =>
  group?.kind === 'share' ? [...group.members.values()].flatMap((member) => member.subscribedTopicNames) : [];
