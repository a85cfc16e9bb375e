/** Sets read-only topics back to a cut, and turns the topics of a former primary into copies. */

import { type Decision, Draft } from '../../core/cluster/controller/draft.ts';
import { fenceFetches } from '../../core/cluster/controller/partitions/partition-change.ts';
import { unknownTopic } from '../../core/cluster/controller/responses.ts';
import type { MetadataImage, PartitionImage } from '../../core/cluster/metadata/image.ts';
import { inOrder } from '../../core/cluster/metadata/in-order.ts';
import type { MetadataRecord } from '../../core/cluster/metadata/records.ts';
import { storedFreeze } from '../../core/cluster/metadata/sections/freezes.ts';
import { remoteLogIn, rewindOffsetIn } from '../../core/cluster/metadata/sections/remote-logs.ts';
import type { RequestOf, ResponseOf } from '../../core/protocol/api.ts';
import { ZERO_UUID } from '../../core/protocol/bytes/uuid.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../core/protocol/feature-levels.ts';
import { FREEZE_STATE } from '../../core/protocol/messages/freeze.ts';
import { selectsName } from '../metadata/standby-selection.ts';
import { MIRROR_STATE } from '../protocol/messages/mirror.ts';
import { REVERSING, type ReverseMirror, type RewindMirror } from '../protocol/messages/rewind.ts';
import { checkMirrorName } from './mirrors.ts';

/** A replica that has missed more rewinds than this still finds its divergence as a follower. */
const REWINDS_MAX = 8;

const EVERYTHING = { include: ['*'], exclude: [] };

const invalid = (message: string) => new KafkaError('INVALID_REQUEST', message);

/** Handles RewindMirror. All topics are rewound in one entry, or none. */
export function rewindMirror(
  image: MetadataImage,
  { topics }: RequestOf<typeof RewindMirror>,
): Decision<ResponseOf<typeof RewindMirror>> {
  requireLevel(image, FEATURE_LEVEL.standbys, 'a rewind requires');
  const draft = new Draft(image);
  for (const { name, topicId, offsets } of topics) {
    const topic = image.topics.get(topicId);
    const copy = draft.image.mirrorTopics.get(topicId);
    if (topic?.name !== name) throw unknownTopic(name);
    if (!topic.isMirrored || !copy)
      throw new KafkaError('POLICY_VIOLATION', `the topic ${name} is writable, so it cannot be rewound`);
    const isCopied = copy.state === MIRROR_STATE.stopped && copy.problem === REVERSING;
    if (!isCopied && (copy.state !== MIRROR_STATE.promoting || copy.endOffsets.length > 0)) continue;
    if (offsets.length !== topic.partitions.length || offsets.some((offset) => offset < 0))
      throw invalid(`the rewind of ${name} requires an offset for each of its partitions`);
    draft.pushAll([
      ...topic.partitions.flatMap((each) => rewind(image, each, offsets[each.partition] as number, isCopied)),
      isCopied
        ? { type: 'MirrorTopic', ...copy, state: MIRROR_STATE.mirroring, problem: '' }
        : { type: 'MirrorTopic', ...copy, endOffsets: offsets },
    ]);
    draft.note({ topic: name, topicId, offsets }, 'Rewound a read-only topic');
  }
  return { draft, reply: () => ({ throttleTimeMs: 0 }) };
}

function rewind(
  image: MetadataImage,
  before: PartitionImage,
  offset: number,
  isCopied: boolean,
): MetadataRecord[] {
  const { topicId, partition } = before;
  // The rewind voids committed records, which a follower would otherwise keep.
  const uncleanEpoch = image.featureLevel >= FEATURE_LEVEL.outdatedReplicas ? before.leaderEpoch + 1 : -1;
  const fenced = { ...fenceFetches(before), uncleanEpoch };
  const earlier = (image.rewinds.get(topicId)?.get(partition) ?? []).filter((each) => each.offset < offset);
  const rewinds = [...earlier, { offset, leaderEpoch: fenced.leaderEpoch, isCopied }].slice(-REWINDS_MAX);
  const records: MetadataRecord[] = [{ type: 'PartitionRewinds', topicId, partition, rewinds }, fenced];
  const remote = remoteLogIn(image, topicId, partition);
  if (remote.endOffset <= offset) return records;
  if (offset < remote.startOffset || rewindOffsetIn(remote, offset) !== offset)
    throw invalid(
      `offset ${offset} of ${image.topics.get(topicId)?.name}-${partition} has meanwhile moved to tiered storage; run the command again`,
    );
  return [
    ...records,
    {
      type: 'RemoteLog',
      topicId,
      partition,
      version: remote.version + 1,
      // The sweeper deletes the dropped objects, which lie behind the fence.
      fenceIndex: image.index + 1,
      startOffset: remote.startOffset,
      endOffset: offset,
      lastEpoch: -1,
      entries: offset > remote.startOffset ? remote.entries.filter((each) => each.endOffset <= offset) : [],
    },
  ];
}

/** Handles ReverseMirror. The topics keep their ids, so the positions of their readers stay valid. */
export function reverseMirror(
  image: MetadataImage,
  { mirror: name, source, sourceClusterId, topics }: RequestOf<typeof ReverseMirror>,
  wallMs: number,
): Decision<ResponseOf<typeof ReverseMirror>> {
  requireLevel(image, FEATURE_LEVEL.standbys, 'a reversal requires');
  checkMirrorName(name);
  const draft = new Draft(image);
  const nowMs = Math.floor(wallMs);
  const stored = image.mirrors.get(name);
  const isCopying = image.mirrorTopics.find(
    ({ mirror, state }) => mirror === name && state !== MIRROR_STATE.promoted,
  );
  if (isCopying && stored?.sourceClusterId !== sourceClusterId)
    throw new KafkaError(
      'INCONSISTENT_CLUSTER_ID',
      `the mirror ${name} copies the cluster ${stored?.sourceClusterId}, not ${sourceClusterId}`,
    );
  if (!isCopying)
    draft.push({
      type: 'Mirror',
      name,
      topicPatterns: EVERYTHING,
      groupPatterns: EVERYTHING,
      replicationFactor: -1,
      ...stored,
      epoch: (stored?.epoch ?? 0) + 1,
      holder: '',
      renewedMs: nowMs,
      source,
      sourceClusterId,
      notes: [],
    });
  for (const { name: topicName, topicId, restoredMs, sourceTopicId, lineage } of topics) {
    if (image.topicIds.get(topicName) !== topicId) throw unknownTopic(topicName);
    const copy = draft.image.mirrorTopics.get(topicId);
    if (copy && copy.state !== MIRROR_STATE.promoted) {
      if (copy.mirror === name) continue;
      throw invalid(`the topic ${topicName} is a copy of the mirror ${copy.mirror}`);
    }
    if (restoredMs !== (image.topicOrigins.get(topicId)?.restoredMs ?? 0))
      throw invalid(`the topic ${topicName} has meanwhile been promoted`);
    draft.push(
      { type: 'TopicMirrored', topicId, isMirrored: true },
      {
        type: 'MirrorTopic',
        topicId,
        mirror: name,
        sourceTopicId,
        lineage,
        state: MIRROR_STATE.stopped,
        // The copy has lagged since the promotion, which decides whether it may have missed tombstones.
        createdMs: Math.min(nowMs, lineage.restoredMs || nowMs),
        syncedMs: -1,
        lagRecords: 0,
        problem: REVERSING,
        warnings: [],
        endOffsets: [],
      },
    );
    draft.note(
      { topic: topicName, topicId, mirror: name, hasSource: sourceTopicId !== ZERO_UUID },
      'Turned a topic into a read-only copy',
    );
  }
  thawLeftovers(draft, sourceClusterId);
  return { draft, reply: () => ({ throttleTimeMs: 0 }) };
}

/**
 * A switch of the whole cluster also freezes the internal topics that no standby selects, such as saved tails. They
 * never become copies, so they would stay frozen and block the next switch.
 */
function thawLeftovers(draft: Draft, clusterId: string): void {
  const { freezes, topics } = draft.image;
  for (const [, freeze] of inOrder(freezes)) {
    if (!freeze.isWhole || freeze.state !== FREEZE_STATE.moved || freeze.clusterId !== clusterId) continue;
    const stored = storedFreeze(freeze);
    const topicIds = stored.topicIds.filter((id) => selectsName(EVERYTHING, topics.get(id)?.name ?? ''));
    if (topicIds.length < stored.topicIds.length) draft.push({ type: 'Freeze', ...stored, topicIds });
  }
}
