/** Makes a standby follow the groups of its source, and their progress in the copied topics. */

import { admitGroup } from '../../../backups/controller/restores.ts';
import type { ControllerConfig } from '../../../core/cluster/controller/config.ts';
import type { Draft } from '../../../core/cluster/controller/draft.ts';
import { unknownPartition } from '../../../core/cluster/controller/responses.ts';
import type { MetadataImage, TopicImage } from '../../../core/cluster/metadata/image.ts';
import type { MetadataRecord, RecordOf } from '../../../core/cluster/metadata/records.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../../core/protocol/feature-levels.ts';
import { hasValidBits } from '../../../queues/metadata/packed-ranges.ts';
import { areAscending, RANGE_STATE } from '../../../queues/metadata/share-ranges.ts';

/** An unchanged offset is committed again after this time, so that it does not expire on the standby. */
const RECOMMIT_MS = 3_600_000;
const STATES: readonly number[] = Object.values(RANGE_STATE);

/** Creates a group, in place of one of the other kind that a client has created here. @throws KafkaError */
export function ensureGroup(
  draft: Draft,
  { groupId, owner }: Pick<RecordOf<'CreateGroup'>, 'groupId' | 'owner'>,
  isShare: boolean,
  config: ControllerConfig,
): void {
  const group = draft.image.groups.get(groupId);
  if (group && (group.kind === 'share') !== isShare) {
    if (group.members.size > 0)
      draft.note(
        { groupId, kind: group.kind, members: group.members.size },
        'Removed a group with members, because the source has one of another kind',
        'warn',
      );
    draft.push({ type: 'RemoveGroup', groupId });
  }
  admitGroup(draft, groupId, owner, isShare, config, 'the source');
}

/** A group with members keeps the topology that they have brought. */
export function followTopology(draft: Draft, { groupId, topology }: RecordOf<'GroupTopology'>): void {
  const group = draft.image.groups.get(groupId);
  if (group?.members.size === 0 && JSON.stringify(group.topology) !== JSON.stringify(topology))
    draft.push({ type: 'GroupTopology', groupId, topology });
}

/** Removes a group, unless it has members here or reads a topic that is writable here. */
export function removeGroup(draft: Draft, groupId: string): void {
  const { groups, shareStates, topics } = draft.image;
  const group = groups.get(groupId);
  if (group?.members.size !== 0) return;
  const read = [...group.offsets.keys(), ...(shareStates.get(groupId)?.keys() ?? [])];
  if (read.every((topicId) => topics.get(topicId)?.isMirrored)) draft.push({ type: 'RemoveGroup', groupId });
}

/** Makes `commits` the only offsets of a group in a copy. @throws KafkaError */
export function followOffsets(
  draft: Draft,
  { id: topicId, name, partitions }: TopicImage,
  { groupId, commits: wanted }: Pick<RecordOf<'GroupOffsets'>, 'groupId' | 'commits'>,
  wallMs: number,
): void {
  const wrong = wanted.find(({ partition }) => !partitions[partition]);
  if (wrong) throw unknownPartition(name, wrong.partition);
  const stored = draft.image.groups.get(groupId)?.offsets.get(topicId);
  const kept = new Set(wanted.map(({ partition }) => partition));
  const records = [...(stored?.keys() ?? [])]
    .filter((partition) => !kept.has(partition))
    .map((partition): MetadataRecord => ({ type: 'RemoveGroupOffsets', groupId, topicId, partition }));
  const commits = wanted
    .filter(({ partition, offset, metadata }) => {
      const own = stored?.get(partition);
      return (
        own?.offset !== offset ||
        own.metadata !== metadata ||
        own.leaderEpoch !== -1 ||
        wallMs - own.commitTimestampMs > RECOMMIT_MS
      );
    })
    // With the source's leader epoch, the Java consumer would wait for this cluster to reach that epoch (KIP-320).
    .map((commit) => ({ ...commit, topicId, leaderEpoch: -1, commitTimestampMs: wallMs }));
  if (commits.length > 0) records.push({ type: 'GroupOffsets', groupId, commits });
  draft.pushAll(records);
}

/** Sets the state of a share group in a copy. The other partitions that have a state start again. @throws KafkaError */
export function followShares(
  draft: Draft,
  { id: topicId, name, partitions }: TopicImage,
  groupId: string,
  wanted: readonly RecordOf<'SharePartition'>[],
): void {
  const wrong = wanted.find(({ partition }) => !partitions[partition]);
  if (wrong) throw unknownPartition(name, wrong.partition);
  const stored = draft.image.shareStates.get(groupId)?.get(topicId);
  const byPartition = new Map(wanted.map((state) => [state.partition, state]));
  const count = Math.max(stored?.size ?? 0, ...wanted.map(({ partition }) => partition + 1));
  const records: MetadataRecord[] = [];
  for (let partition = 0; partition < count; partition++) {
    // Leases are kept, so that a worker that follows a promotion in time can finish its jobs.
    const { startOffset = -1, ranges = [] } = byPartition.get(partition) ?? {};
    const isValid = ranges.every(
      ({ firstOffset, state, deliveryCount }) =>
        firstOffset >= startOffset && STATES.includes(state) && deliveryCount >= 0,
    );
    if (!isValid || startOffset < -1 || !areAscending(ranges) || !ranges.every(hasValidBits))
      throw new KafkaError(
        'INVALID_REQUEST',
        `group ${groupId}: its state in ${name}-${partition} is invalid`,
      );
    if (ranges.some(({ finishedBits }) => finishedBits))
      requireLevel(draft.image, FEATURE_LEVEL.keyFairness, `the state of the group ${groupId} requires`);
    const own = stored?.get(partition);
    if (
      own?.startOffset === startOffset &&
      own.pending.length === 0 &&
      JSON.stringify(own.ranges) === JSON.stringify(ranges)
    )
      continue;
    records.push({
      type: 'SharePartition',
      groupId,
      topicId,
      partition,
      startOffset,
      ranges,
      stateEpoch: draft.base.index + 1,
      leaderEpoch: -1,
      sequence: 0,
      transactions: [],
    });
  }
  draft.pushAll(records);
}

/** Returns the groups that have offsets or share partitions in a topic. */
export const readersOf = ({ groupIdsByTopic, shareStates }: MetadataImage, topicId: string): string[] =>
  [
    ...(groupIdsByTopic.get(topicId)?.keys() ?? []),
    ...shareStates.filter((ofGroup) => ofGroup.has(topicId)).keys(),
  ].sort();

/** Removes the progress of a group in a copy. Workers that wait here keep their share partitions, which start again. */
export function clearProgress(draft: Draft, topic: TopicImage, groupId: string): void {
  followOffsets(draft, topic, { groupId, commits: [] }, 0);
  if (!draft.image.shareStates.get(groupId)?.has(topic.id)) return;
  if (topic.deleteAtMs === undefined && draft.image.groups.get(groupId)?.members.size)
    followShares(draft, topic, groupId, []);
  else draft.push({ type: 'RemoveSharePartitions', groupId, topicId: topic.id });
}
