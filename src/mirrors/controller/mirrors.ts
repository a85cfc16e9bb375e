/** Handles the metadata of mirrors: their lease, their topics, the offsets of groups, and promotions. */

import { admitGroup, ORIGINS_MAX } from '../../backups/controller/restores.ts';
import type { ControllerConfig } from '../../core/cluster/controller/config.ts';
import { type Decision, Draft } from '../../core/cluster/controller/draft.ts';
import {
  attempt,
  type Outcome,
  unknownPartition,
  unknownTopic,
} from '../../core/cluster/controller/responses.ts';
import { setConfigs } from '../../core/cluster/controller/topics/topic-configs.ts';
import type { Entropy, Topics } from '../../core/cluster/controller/topics/topics.ts';
import type { GroupImage, MetadataImage, TopicImage } from '../../core/cluster/metadata/image.ts';
import { inOrder } from '../../core/cluster/metadata/in-order.ts';
import type { MetadataRecord } from '../../core/cluster/metadata/records.ts';
import { nextProducerIdAt } from '../../core/cluster/metadata/sections/producer-ids.ts';
import type { RequestOf, ResponseOf } from '../../core/protocol/api.ts';
import { ERROR_CODE, KafkaError } from '../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../core/protocol/feature-levels.ts';
import type { TopicLineage } from '../../core/protocol/messages/topic-origins.ts';
import { gapsOf, pastGaps } from '../../core/protocol/recovery/offset-gaps.ts';
import { raiseFloor } from '../../queues/metadata/job-offsets.ts';
import { isDeletedCopy } from '../metadata/sections/mirrors.ts';
import {
  FAILURE_NOTE,
  isLeased,
  type LastCommit,
  MIRROR_NOTES_MAX,
  MIRROR_STATE,
  type MirroredOffsets,
  type MirrorHeartbeat,
  type MirrorPositions,
  type MirrorsDescription,
  type MirrorTopics,
  NO_LEASE,
  type PromoteMirror,
} from '../protocol/messages/mirror.ts';
import { endRedirect } from './freezes.ts';
import { afterPromotion, describeStandbyCuts, noteHeartbeat } from './standbys/cuts.ts';
import { clearProgress } from './standbys/groups.ts';
import { copiesOf } from './standbys/items.ts';
import { freeName, hiddenCopies } from './standbys/topics.ts';

/** An unchanged offset is committed again after this time, so that it does not expire on a standby. */
const RECOMMIT_MS = 3_600_000;
/** Kafka's default. The next producer of a copied transactional id sets its own. */
const TRANSACTION_TIMEOUT_MS = 60_000;

interface Writer {
  readonly mirror: string;
  readonly epoch: number;
}

const invalid = (message: string) => new KafkaError('INVALID_REQUEST', message);

/** @throws KafkaError */
export function checkMirrorName(name: string): void {
  if (!/^[\w.-]{1,100}$/.test(name))
    throw invalid(
      'the name of a mirror must consist of 1 to 100 letters, digits, dots, underscores and hyphens',
    );
}

/** Handles MirrorHeartbeat. The clock only decides when a standby takes over; the epoch makes that safe. */
export function mirrorHeartbeat(
  image: MetadataImage,
  { mirror: name, epoch, holder, release, topics, standby, ...report }: RequestOf<typeof MirrorHeartbeat>,
  wallMs: number,
  deleteDelayMsMax = Number.POSITIVE_INFINITY,
): Decision<MirrorsDescription> {
  requireLevel(image, FEATURE_LEVEL.mirrors, 'a mirror requires');
  checkMirrorName(name);
  if (holder === '') throw invalid('a mirror process must identify itself');
  const draft = new Draft(image);
  const decision = { draft, reply: () => describe(draft.image, name, wallMs) };
  const stored = image.mirrors.get(name);
  const [failure] = report.notes;
  // A process that fails at its start has no lease, and must change nothing but the notes.
  if (release && failure?.startsWith(FAILURE_NOTE)) {
    if (!stored || isLeased(stored, wallMs)) return decision;
    const notes = [failure, ...stored.notes.filter((note) => !note.startsWith(FAILURE_NOTE))];
    draft.push({ type: 'Mirror', ...stored, notes: notes.slice(0, MIRROR_NOTES_MAX) });
    return decision;
  }
  if (stored && stored.sourceClusterId !== report.sourceClusterId && copiesOf(image, name).size > 0)
    throw new KafkaError(
      'INCONSISTENT_CLUSTER_ID',
      `the mirror ${name} copies the cluster ${stored.sourceClusterId}, but the source is ${report.sourceClusterId}; correct --from, use another --name, or promote or delete its topics`,
    );
  const isHolder = stored?.holder === holder;
  if (!isHolder && (release || (stored && isLeased(stored, wallMs)))) return decision;
  const records: MetadataRecord[] = [
    {
      type: 'Mirror',
      name,
      epoch: (stored?.epoch ?? 0) + (isHolder ? 0 : 1),
      holder: release ? '' : holder,
      renewedMs: Math.floor(wallMs),
      ...report,
    },
  ];
  if (!isHolder)
    draft.note({ mirror: name, holder, source: report.source }, 'A mirror process became active');
  for (const { isStopped, ...progress } of isHolder && stored.epoch === epoch ? topics : []) {
    const topic = image.mirrorTopics.get(progress.topicId);
    if (topic?.mirror !== name || topic.state !== MIRROR_STATE.mirroring) continue;
    records.push({
      type: 'MirrorTopic',
      ...topic,
      ...progress,
      state: isStopped ? MIRROR_STATE.stopped : topic.state,
    });
    if (isStopped)
      draft.note(
        { topic: image.topics.get(topic.topicId)?.name, cause: progress.problem },
        'Stopped mirroring a topic',
        'warn',
      );
  }
  draft.pushAll(records);
  noteHeartbeat(
    draft,
    name,
    standby && { deleteDelayMs: Math.min(standby.deleteDelayMs, deleteDelayMsMax) },
    wallMs,
  );
  return decision;
}

/** Handles DescribeMirrors. */
export function describeMirrors(
  image: MetadataImage,
  name: string | null,
  wallMs: number,
): Decision<MirrorsDescription> {
  return { draft: new Draft(image), reply: () => describe(image, name, wallMs) };
}

/** Handles MirrorTopics. A topic is created and made read-only in one entry, so no client can write to it. */
export function mirrorTopics(
  image: MetadataImage,
  request: RequestOf<typeof MirrorTopics>,
  entropy: Entropy,
  creator: Topics,
  config: ControllerConfig,
): Decision<ResponseOf<typeof MirrorTopics>> {
  const { replicationFactor } = checkWriter(image, request);
  const draft = new Draft(image);
  const create = (wanted: (typeof request.topics)[number], topicId: string) => {
    const configs = wanted.configs.filter(({ value }) => value !== null);
    const topic = { ...wanted, configs, replicationFactor, assignments: [], isMirrored: true };
    creator.add(draft, topic, topicId, entropy.start);
    draft.push(
      { type: 'TopicMirrored', topicId, isMirrored: true },
      {
        type: 'MirrorTopic',
        topicId,
        mirror: request.mirror,
        sourceTopicId: wanted.sourceTopicId,
        lineage: wanted.lineage,
        state: MIRROR_STATE.mirroring,
        createdMs: Math.floor(entropy.wallMs),
        syncedMs: -1,
        lagRecords: 0,
        problem: '',
        warnings: [],
        endOffsets: [],
      },
    );
  };
  const deleted = new Set(
    [...image.mirrorTopics.values()]
      .filter((each) => each.mirror === request.mirror && isDeletedCopy(each))
      .map(({ sourceTopicId }) => sourceTopicId),
  );
  const topics = request.topics.map((wanted, index) => {
    const { name, sourceTopicId, numPartitions, configs } = wanted;
    if (deleted.has(sourceTopicId))
      return {
        name,
        errorCode: ERROR_CODE.NONE,
        errorMessage: `${name} was promoted and then deleted; to copy it again, run a mirror with another --name`,
      };
    const outcome = attempt(() => {
      freeName(draft, request.mirror, wanted, entropy.wallMs);
      const topic = draft.image.topicByName(name);
      if (!topic) return create(wanted, entropy.topicIds[index] as string);
      const copy = image.mirrorTopics.get(topic.id);
      if (!mayWrite(image, request, topic.id) || copy?.sourceTopicId !== sourceTopicId)
        throw new KafkaError(
          'TOPIC_ALREADY_EXISTS',
          'the target has another topic of this name; check which cluster is the source, and then exclude or delete it',
        );
      // The original was itself a copy, and has been promoted. A reversal pairs topics by the time of that promotion.
      if (wanted.lineage.restoredMs > copy.lineage.restoredMs)
        draft.push({ type: 'MirrorTopic', ...copy, lineage: wanted.lineage });
      if (numPartitions > topic.partitions.length) creator.grow(draft, name, numPartitions, entropy.start);
      setConfigs(draft, name, configs, config);
    });
    return { name, ...outcome };
  });
  return { draft, reply: () => ({ topics }) };
}

/** Handles MirrorPositions. It skips the topics that the writer has lost to a promotion or a deletion. */
export function mirrorPositions(
  image: MetadataImage,
  request: RequestOf<typeof MirrorPositions>,
  wallMs: number,
  config: ControllerConfig,
): Decision<ResponseOf<typeof MirrorPositions>> {
  checkWriter(image, request);
  const draft = new Draft(image);
  draft.pushAll(
    request.sourceEpochs
      .filter(
        ({ topicId, partition }) =>
          mayWrite(image, request, topicId) && image.topics.get(topicId)?.partitions[partition],
      )
      // A request that timed out can arrive after later ones. Its epoch would look like a truncation of the source.
      .filter(
        ({ topicId, partition, startOffset }) =>
          startOffset >= (image.mirrorEpochs.get(topicId)?.get(partition)?.startOffset ?? 0),
      )
      .map((epoch) => ({ type: 'MirrorEpoch', ...epoch })),
  );
  const groups: ({ name: string } & Outcome)[] = [];
  for (const offsets of request.offsets) {
    const topic = image.topics.get(offsets.topicId);
    if (!topic || !mayWrite(image, request, topic.id)) continue;
    if (offsets.partitions.length === 0) {
      if (dropOffsets(draft, topic, offsets.groupId))
        groups.push({ name: offsets.groupId, errorCode: ERROR_CODE.NONE, errorMessage: null });
      continue;
    }
    const outcome = attempt(() => {
      const wrong = offsets.partitions.find(
        ({ partition, offset }) => !topic.partitions[partition] || offset < 0,
      );
      if (wrong) throw unknownPartition(topic.name, wrong.partition);
      admitGroup(draft, offsets.groupId, null, offsets.isShare, config, 'the source');
      if (offsets.isShare) copyShareOffsets(draft, topic, offsets);
      else if (!copyOffsets(draft, topic, offsets, Math.floor(wallMs)))
        groups.push({
          name: offsets.groupId,
          errorCode: ERROR_CODE.NONE,
          errorMessage: `it keeps the offsets in ${topic.name} that were committed on the target`,
        });
    });
    if (outcome.errorCode !== ERROR_CODE.NONE) groups.push({ name: offsets.groupId, ...outcome });
  }
  return { draft, reply: () => ({ groups }) };
}

/** Returns false if the group keeps an offset that was committed in this cluster. */
function copyOffsets(
  draft: Draft,
  topic: TopicImage,
  { groupId, topicId, partitions }: MirroredOffsets,
  wallMs: number,
): boolean {
  const group = draft.image.groups.get(groupId);
  const before = draft.image.mirrorOffsets.get(topicId)?.get(groupId) ?? [];
  const changed = partitions.filter(({ partition, offset, metadata }) => {
    const own = group?.offsets.get(topicId)?.get(partition);
    if (!own) return true;
    // A group that has moved here, or was reset here, follows the source only if it overtakes that offset there.
    if (own.offset !== before[partition]) return offset !== before[partition] && offset > own.offset;
    return (
      offset !== own.offset ||
      (!isReading(group, topic) &&
        (metadata !== own.metadata || wallMs - own.commitTimestampMs > RECOMMIT_MS))
    );
  });
  if (changed.length > 0) {
    if (isReading(group, topic))
      throw new KafkaError('NON_EMPTY_GROUP', `its members on the target read ${topic.name}; stop them`);
    // With the source's leader epoch, the Java consumer would wait for this cluster to reach that epoch (KIP-320).
    const commits = changed.map((each) => ({ ...each, topicId, leaderEpoch: -1, commitTimestampMs: wallMs }));
    draft.push({ type: 'GroupOffsets', groupId, commits });
  }
  if (partitions.some(({ partition, offset }) => offset !== before[partition])) {
    const offsets = topic.partitions.map((_, partition) => before[partition] ?? -1);
    for (const { partition, offset } of partitions) offsets[partition] = offset;
    draft.push({ type: 'MirrorOffsets', groupId, topicId, offsets });
  }
  const committed = draft.image.groups.get(groupId)?.offsets.get(topicId);
  return partitions.every(({ partition, offset }) => committed?.get(partition)?.offset === offset);
}

/** Removes offsets that only the mirror has written. A group that has moved here may be deleted on the source. */
function dropOffsets(draft: Draft, topic: TopicImage, groupId: string): boolean {
  const group = draft.image.groups.get(groupId);
  const own = group?.offsets.get(topic.id);
  if (!group || !own || group.members.size > 0 || group.emptySinceMs >= 0 || group.pendingOffsets.size > 0)
    return false;
  const copied = draft.image.mirrorOffsets.get(topic.id)?.get(groupId) ?? [];
  if (
    [...own].some(([partition, { offset, leaderEpoch }]) => offset !== copied[partition] || leaderEpoch >= 0)
  )
    return false;
  clearProgress(draft, topic, groupId);
  if (group.offsets.size === 1) draft.push({ type: 'RemoveGroup', groupId });
  draft.note({ groupId, topic: topic.name }, 'Removed offsets that the source of a mirror has deleted');
  return true;
}

/** A member whose subscription is not a list of names may read any topic. */
const isReading = (group: GroupImage | undefined, { name }: TopicImage): boolean =>
  group?.members.find(
    ({ subscribedTopicNames: names, subscribedTopicRegex: pattern }) =>
      Boolean(pattern) || names.length === 0 || names.includes(name),
  ) !== undefined;

/** A mirrored topic delivers nothing to share groups, so there is no progress of their members to protect. */
function copyShareOffsets(
  draft: Draft,
  topic: TopicImage,
  { groupId, topicId, partitions }: MirroredOffsets,
): void {
  const stored = draft.image.shareStates.get(groupId)?.get(topicId);
  const wanted = new Map(partitions.map(({ partition, offset }) => [partition, offset]));
  draft.pushAll(
    topic.partitions.flatMap(({ partition }): MetadataRecord[] => {
      const own = stored?.get(partition)?.startOffset;
      const startOffset = wanted.get(partition) ?? own ?? -1;
      if (startOffset === own) return [];
      return [
        {
          type: 'SharePartition',
          groupId,
          topicId,
          partition,
          startOffset,
          stateEpoch: draft.base.index + 1,
          leaderEpoch: -1,
          sequence: 0,
          ranges: [],
          transactions: [],
        },
      ];
    }),
  );
}

/** Handles PromoteMirror. A topic that has already taken the requested step is skipped. */
export function promoteMirror(
  image: MetadataImage,
  { topics, lastCommits = [] }: RequestOf<typeof PromoteMirror>,
  wallMs: number,
): Decision<ResponseOf<typeof PromoteMirror>> {
  const draft = new Draft(image);
  for (const { name, topicId, endOffsets, resumeOffsets = [] } of topics) {
    const topic = draft.image.mirrorTopics.get(topicId);
    if (image.topicIds.get(name) !== topicId) throw unknownTopic(name);
    if (!topic) throw invalid(`the topic ${name} is not mirrored`);
    const state = endOffsets ? MIRROR_STATE.promoted : MIRROR_STATE.promoting;
    if (topic.state >= state) continue;
    draft.push({ type: 'MirrorTopic', ...topic, state, endOffsets: endOffsets ?? [] });
    if (!endOffsets) continue;
    if (
      topic.state !== MIRROR_STATE.promoting ||
      endOffsets.length !== image.topics.get(topicId)?.partitions.length
    )
      throw invalid(`the promotion of ${name} has not closed all of its partitions; promote it again`);
    // A rewound log may have open transactions that must commit, which only the rewinding command knows.
    if (resumeOffsets.length !== topic.endOffsets.length)
      throw invalid(
        `a forced promotion has rewound ${name}; complete it with "odradek mirror promote --force"`,
      );
    const { restoredMs, origins } = topic.lineage;
    const origin = { topicId: topic.sourceTopicId, restoredMs, endOffsets, resumeOffsets };
    movePastGaps(draft, topicId, origin);
    // A former source has the config, but its mirrored records were not checked.
    if (draft.image.topics.get(topicId)?.config.placesKeys)
      draft.push({ type: 'Config', topicId, name: 'key.partitioner', value: null });
    draft.push(
      { type: 'TopicMirrored', topicId, isMirrored: false },
      // Sinks identify the records that they have written by the source's topic id.
      {
        type: 'TopicOrigins',
        topicId,
        restoredMs: Math.max(Math.floor(wallMs), restoredMs + 1),
        origins: [...origins, origin].slice(-ORIGINS_MAX),
      },
    );
    draft.note({ topic: name, topicId, mirror: topic.mirror }, 'Promoted a mirrored topic');
  }
  const ofStandbys = topics.flatMap(({ topicId, endOffsets, resumeOffsets }) => {
    const isStandby = image.standbyCuts.has(image.mirrorTopics.get(topicId)?.mirror ?? '');
    return endOffsets && (isStandby || resumeOffsets?.length) ? topicId : [];
  });
  draft.pushAll(raiseFloor(draft.image, ofStandbys));
  const promoted = topics.flatMap(
    ({ topicId, endOffsets }) => (endOffsets && image.mirrorTopics.get(topicId)?.mirror) ?? [],
  );
  for (const mirror of new Set(draft.records.length > 0 ? promoted : [])) {
    endRedirect(draft, mirror);
    afterPromotion(draft, mirror);
  }
  for (const commit of lastCommits) addCommit(draft, commit, Math.floor(wallMs));
  return { draft, reply: () => ({ throttleTimeMs: 0 }) };
}

/**
 * Stores the source's producer as the predecessor of a new one, as after a commit that has exhausted the epochs
 * (KIP-890). It can repeat that commit, but cannot write. An id that is in use here stays as it is.
 */
function addCommit(draft: Draft, { transactionalId, ...previous }: LastCommit, wallMs: number): void {
  if (draft.image.transactions.has(transactionalId)) return;
  const producerId = nextProducerIdAt(draft.image, wallMs);
  draft.push(
    { type: 'ProducerIds', nextProducerId: producerId + 1 },
    {
      type: 'Transaction',
      transactionalId,
      producerId,
      producerEpoch: 0,
      previous,
      timeoutMs: TRANSACTION_TIMEOUT_MS,
      state: 'CompleteCommit',
      startedMs: -1,
      changedMs: wallMs,
      partitions: [],
      groupIds: [],
      transactionVersion: 2,
      marker: null,
    },
  );
}

/** A group that had read everything continues after the gap, so that Kafka's tools do not count it as lag. */
function movePastGaps(draft: Draft, topicId: string, origin: TopicLineage['origins'][number]): void {
  if (!origin.resumeOffsets?.length) return;
  draft.pushAll(
    inOrder(draft.image.groups).flatMap(([groupId, group]): MetadataRecord[] => {
      const ofTopic = group.offsets.get(topicId);
      const commits = (ofTopic ? inOrder(ofTopic) : []).flatMap(([partition, committed]) => {
        const offset = pastGaps(gapsOf([origin], partition), committed.offset);
        return offset === committed.offset
          ? []
          : { ...committed, topicId, partition, offset, leaderEpoch: -1 };
      });
      return commits.length > 0 ? [{ type: 'GroupOffsets', groupId, commits }] : [];
    }),
  );
}

function checkWriter(image: MetadataImage, { mirror: name, epoch }: Writer) {
  const mirror = image.mirrors.get(name);
  if (!mirror) throw invalid(`there is no mirror ${name}`);
  if (epoch !== NO_LEASE && epoch !== mirror.epoch)
    throw new KafkaError('PRODUCER_FENCED', `another process has taken over the mirror ${name}`);
  return mirror;
}

/** Once a promotion has begun, only the promoting command may write, so that its offsets are the final ones. */
function mayWrite(image: MetadataImage, { mirror, epoch }: Writer, topicId: string): boolean {
  const topic = image.mirrorTopics.get(topicId);
  if (topic?.mirror !== mirror) return false;
  return (
    topic.state === MIRROR_STATE.mirroring || (topic.state === MIRROR_STATE.promoting && epoch === NO_LEASE)
  );
}

function describe(image: MetadataImage, name: string | null, wallMs: number): MirrorsDescription {
  const topics = image.sortedTopics().flatMap((topic) => {
    const state = image.mirrorTopics.get(topic.id);
    if (!state || topic.deleteAtMs !== undefined || (name !== null && state.mirror !== name)) return [];
    const sourceEpochs = [...(image.mirrorEpochs.get(topic.id)?.values() ?? [])];
    return { ...state, name: topic.name, partitions: topic.partitions.length, sourceEpochs };
  });
  const mirrors = inOrder(image.mirrors).flatMap(([key, mirror]) =>
    name === null || key === name ? mirror : [],
  );
  const isListed = ({ mirror }: { readonly mirror: string }) => name === null || mirror === name;
  const standbys = describeStandbyCuts(image).filter(isListed);
  const deletedTopics = hiddenCopies(image).filter(isListed);
  return {
    ...({ nowMs: Math.floor(wallMs), mirrors, topics } as MirrorsDescription),
    standbys,
    deletedTopics,
  };
}
