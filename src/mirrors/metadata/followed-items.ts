/**
 * Divides the metadata that a standby follows into items, and finds those that differ between two images. An item is
 * the whole state of a user, an ACL, a quota, a group, a group's configs, or a group's progress in one topic. It is
 * encoded as metadata records, and the type of the first record is its kind. An end of sessions has only a key.
 */

import type { MetadataFormat } from '../../core/cluster/metadata/format.ts';
import { inOrder } from '../../core/cluster/metadata/in-order.ts';
import type { PersistentMap } from '../../core/cluster/metadata/persistent-map.ts';
import type { MetadataRecord } from '../../core/cluster/metadata/records.ts';
import { entryAt, isFeeder } from '../../core/cluster/metadata/roles.ts';
import { endItemKey } from '../../core/cluster/metadata/session-end-keys.ts';
import { FEATURE_LEVEL } from '../../core/protocol/feature-levels.ts';
import type { CutItem } from '../protocol/messages/standby.ts';
import type { Selection } from './standby-selection.ts';

/** An item has not changed while each of its `parts` is the same object. */
interface Item {
  readonly parts: readonly unknown[];
  records(): MetadataRecord[];
}

export const groupKey = (groupId: string): string => `group ${groupId}`;
/** Begins the keys of the progress in a topic, which continue with the group id. */
export const progressPrefix = (sourceTopicId: string): string => `progress ${sourceTopicId} `;
export const USER_PREFIX = 'user ';
export const ACL_PREFIX = 'acl ';

/**
 * A source that is upgraded first must still write records that its standby can decode. Only a queue with fairness,
 * whose configs an older standby rejects too, needs a higher level.
 */
function encodeItem(format: MetadataFormat, records: readonly MetadataRecord[]): Uint8Array {
  // Without the old password of a rotation, a switch would lock out the clients that still use it.
  if (records.some((record) => record.type === 'ScramCredential' && record.previous))
    return format.encode(records, FEATURE_LEVEL.sessions);
  const isPacked = records.some(
    (record) => record.type === 'SharePartition' && record.ranges.some(({ finishedBits }) => finishedBits),
  );
  return format.encode(records, isPacked ? FEATURE_LEVEL.keyFairness : FEATURE_LEVEL.standbys);
}

/** Yields each item that is new, changed or removed, and undefined for a group that was compared in vain. */
export function* changedItems(before: Selection, after: Selection): Generator<CutItem | undefined> {
  const [old, image] = [before.image, after.image];
  const encoded = (records: readonly MetadataRecord[]) => encodeItem(image.format, records);
  for (const key of changedKeys(old.scramCredentials, image.scramCredentials)) {
    const credential = image.scramCredentials.get(key);
    yield {
      key: USER_PREFIX + key,
      data: credential ? encoded([{ type: 'ScramCredential', ...credential }]) : null,
    };
  }
  for (const key of changedKeys(old.sessionEnds, image.sessionEnds)) {
    const [earlierMs, atMs] = [old.sessionEnds.get(key), image.sessionEnds.get(key)];
    if (earlierMs !== undefined) yield { key: endItemKey({ key, atMs: earlierMs }), data: null };
    if (atMs !== undefined) yield { key: endItemKey({ key, atMs }), data: encoded([]) };
  }
  // A role travels as its marker, which a standby of any release can store.
  for (const key of new Set([...changedKeys(old.acls, image.acls), ...changedKeys(old.roles, image.roles)])) {
    if (isFeeder(image.roles.get(key) ?? old.roles.get(key))) continue;
    const acl = entryAt(image, key);
    yield { key: ACL_PREFIX + key, data: acl ? encoded([{ type: 'AccessControlEntry', ...acl }]) : null };
  }
  for (const id of changedKeys(old.clientQuotas, image.clientQuotas)) {
    const quota = image.clientQuotas.get(id);
    const records =
      quota &&
      inOrder(quota.values).map(
        ([key, value]): MetadataRecord => ({
          type: 'ClientQuota',
          entity: quota.entity,
          key,
          value,
          isRemoved: false,
        }),
      );
    yield { key: `quota ${id}`, data: records ? encoded(records) : null };
  }
  for (const groupId of changedGroups(before, after)) {
    const [had, has] = [itemsOfGroup(before, groupId), itemsOfGroup(after, groupId)];
    for (const key of had.keys()) if (!has.has(key)) yield { key, data: null };
    for (const [key, { parts, records }] of has)
      if (parts.some((part, index) => part !== had.get(key)?.parts[index]))
        yield { key, data: encoded(records()) };
    yield undefined;
  }
}

function* changedKeys<V>(
  before: PersistentMap<string, V>,
  after: PersistentMap<string, V>,
): Generator<string> {
  if (before === after) return;
  for (const [key, value] of after) if (before.get(key) !== value) yield key;
  for (const key of before.keys()) if (!after.has(key)) yield key;
}

function changedGroups(before: Selection, after: Selection): Set<string> {
  const isReselected = [...before.topics.keys(), ...after.topics.keys()].some(
    (id) =>
      before.topics.has(id) !== after.topics.has(id) &&
      before.image.topics.has(id) &&
      after.image.topics.has(id),
  );
  const groupIds = new Set([...before.owners, ...after.owners]);
  for (const part of ['groups', 'shareStates', 'groupConfigs'] as const) {
    const maps: [PersistentMap<string, unknown>, PersistentMap<string, unknown>] = [
      before.image[part],
      after.image[part],
    ];
    for (const groupId of isReselected ? maps.flatMap((map) => [...map.keys()]) : changedKeys(...maps))
      groupIds.add(groupId);
  }
  return groupIds;
}

/** Members are left out, and so is what undecided transactions have committed or acknowledged. */
function itemsOfGroup({ image, topics, followsGroup }: Selection, groupId: string): Map<string, Item> {
  const items = new Map<string, Item>();
  if (!followsGroup(groupId)) return items;
  const overrides = image.groupConfigs.get(groupId)?.overrides;
  if (overrides)
    items.set(`configs ${groupId}`, {
      parts: [overrides],
      records: () =>
        inOrder(overrides).map(([name, value]) => ({ type: 'GroupConfig', groupId, name, value })),
    });
  const group = image.groups.get(groupId);
  if (!group) return items;
  const { kind, owner, topology } = group;
  items.set(groupKey(groupId), {
    parts: [kind === 'share', owner, topology],
    records: () => [
      { type: 'CreateGroup', groupId, owner },
      kind === 'share' ? { type: 'ShareGroup', groupId } : { type: 'GroupTopology', groupId, topology },
    ],
  });
  for (const [topicId, offsets] of group.offsets) {
    if (!topics.has(topicId) || offsets.size === 0) continue;
    const commits = () => inOrder(offsets).map(([partition, commit]) => ({ topicId, partition, ...commit }));
    items.set(progressPrefix(topicId) + groupId, {
      parts: [offsets],
      records: () => [{ type: 'GroupOffsets', groupId, commits: commits() }],
    });
  }
  for (const [topicId, partitions] of image.shareStates.get(groupId) ?? []) {
    if (!topics.has(topicId) || partitions.size === 0) continue;
    items.set(progressPrefix(topicId) + groupId, {
      parts: [partitions],
      records: () =>
        inOrder(partitions).map(([partition, state]) => ({
          type: 'SharePartition',
          groupId,
          topicId,
          partition,
          ...state,
          transactions: [],
        })),
    });
  }
  return items;
}
