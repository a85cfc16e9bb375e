/**
 * Handles the metadata of restores. A restore writes to staged topics, which are replicated like any other but
 * cannot be found by name. An interrupted restore therefore never exposes a part of its data.
 */

import { checkCredential, credentialRecord } from '../../core/cluster/controller/access/scram-users.ts';
import { copySessionEnd } from '../../core/cluster/controller/access/session-ends.ts';
import type { ControllerConfig } from '../../core/cluster/controller/config.ts';
import { type Decision, Draft } from '../../core/cluster/controller/draft.ts';
import { unknownPartition } from '../../core/cluster/controller/responses.ts';
import type { Entropy, Topics } from '../../core/cluster/controller/topics/topics.ts';
import type { MetadataImage, TopicImage } from '../../core/cluster/metadata/image.ts';
import { credentialKey } from '../../core/cluster/metadata/sections/scram-credentials.ts';
import { publishedNameOf } from '../../core/cluster/metadata/sections/topics.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../core/protocol/feature-levels.ts';
import { hasValidBits } from '../../queues/metadata/packed-ranges.ts';
import { areAscending, RANGE_STATE } from '../../queues/metadata/share-ranges.ts';
import type {
  BeginRestoreRequest,
  EndRestoreRequest,
  EndRestoreResponse,
  RestoreStateRequest,
  StagedTopics,
} from '../protocol/messages/restore.ts';

const RESTORE_ID_CHARS_MAX = 512;
/** A sink that has not run during this many restores of a topic resumes at its group's offsets. */
export const ORIGINS_MAX = 16;
const DONE = { throttleTimeMs: 0 };
const STATES: ReadonlySet<number> = new Set(Object.values(RANGE_STATE));

const invalid = (message: string) => new KafkaError('INVALID_REQUEST', message);

/** Handles BeginRestore. */
export function beginRestore(
  image: MetadataImage,
  { topics, overwrite, validateOnly }: BeginRestoreRequest,
  entropy: Entropy,
  creator: Topics,
): Decision<StagedTopics> {
  checkLevel(image);
  const names = topics.map(({ name }) => name);
  if (new Set(names).size < names.length) throw invalid('the request names a topic twice');
  const draft = new Draft(image);
  const stage = creator.stager(draft, entropy);
  for (const [index, topic] of topics.entries()) {
    const { name, restoreId } = topic;
    if (restoreId === '' || restoreId.length > RESTORE_ID_CHARS_MAX)
      throw invalid(`a restore id must have 1 to ${RESTORE_ID_CHARS_MAX} characters`);
    if (!overwrite && image.topicIds.has(name))
      throw new KafkaError('TOPIC_ALREADY_EXISTS', `the topic ${name} exists already`);
    const staged = stagedByName(image, name);
    if (staged && (staged.restoreId !== restoreId || staged.partitions.length !== topic.numPartitions))
      throw new KafkaError(
        'TOPIC_ALREADY_EXISTS',
        `another restore of ${name} is unfinished (${staged.restoreId}); resume it with the --id of that backup and the same options, or run "odradek restore --cancel --topic ${name}"`,
      );
    try {
      if (image.topicIds.has(name)) creator.checkDeletionAllowed();
      stage({ ...topic, assignments: [] }, index, staged);
    } catch (error) {
      throw error instanceof KafkaError
        ? new KafkaError(error.code, `cannot restore ${name}: ${error.message}`)
        : error;
    }
  }
  const result = validateOnly ? new Draft(image) : draft;
  return { draft: result, reply: () => describe(result.image, names) };
}

/** Handles DescribeRestores. */
export function describeRestores(
  image: MetadataImage,
  { name }: { readonly name: string | null },
): Decision<StagedTopics> {
  const names = name === null ? [...image.stagedTopicIds.keys()].sort() : [name];
  return { draft: new Draft(image), reply: () => describe(image, names) };
}

/** Handles EndRestore. A topic that has already been published or discarded, as requested, is skipped. */
export function endRestore(
  image: MetadataImage,
  { topics }: EndRestoreRequest,
): Decision<EndRestoreResponse> {
  const draft = new Draft(image);
  const ended = new Set<string>();
  for (const { name, topicId, publish } of topics) {
    const replacedId = draft.image.topicIds.get(name);
    if (publish ? replacedId === topicId : !draft.image.topics.has(topicId)) continue;
    if (publishedNameOf(stagedById(draft.image, topicId)) !== name)
      throw invalid(`the topic ${topicId} is not being restored as ${name}`);
    // A staged name cannot be created, so BeginRestore has already been given permission to overwrite this topic.
    if (publish && replacedId !== undefined) draft.push({ type: 'RemoveTopic', topicId: replacedId });
    draft.push({ type: publish ? 'PublishTopic' : 'RemoveTopic', topicId });
    ended.add(topicId);
    if (publish) draft.note({ topic: name, topicId, replacedId }, 'Restored a topic');
    else draft.note({ topic: name, topicId }, 'Cancelled the restore of a topic');
  }
  const results = topics.map(({ name, topicId }) => ({
    name,
    ended: ended.has(topicId) ? [{ topicId }] : [],
  }));
  return { draft, reply: () => ({ ...DONE, topics: results }) };
}

/** Handles RestoreState. */
export function restoreState(
  image: MetadataImage,
  { credentials, offsets, sharePartitions, lineages = [], sessionEnds = [] }: RestoreStateRequest,
  wallMs: number,
  config: ControllerConfig,
): Decision<typeof DONE> {
  checkLevel(image);
  const draft = new Draft(image);
  for (const end of sessionEnds) copySessionEnd(draft, end, wallMs);
  for (const credential of credentials) {
    checkCredential(credential);
    if (!draft.image.scramCredentials.has(credentialKey(credential)))
      draft.push(credentialRecord(image, credential));
  }
  for (const { groupId, owner, topicId, partitions } of offsets) {
    for (const { partition } of partitions) checkPartition(image, topicId, partition);
    admitGroup(draft, groupId, owner, false, config);
    // The old leader epochs mean nothing in the new log, and the old commit times could expire the offsets at once.
    const commits = partitions.map((each) => ({
      ...each,
      topicId,
      leaderEpoch: -1,
      commitTimestampMs: wallMs,
    }));
    draft.push({ type: 'GroupOffsets', groupId, commits });
  }
  for (const { owner, ...state } of sharePartitions) {
    const { groupId, topicId, partition, startOffset, ranges } = state;
    checkPartition(image, topicId, partition);
    const isValid =
      partition <= (draft.image.shareStates.get(groupId)?.get(topicId)?.size ?? 0) &&
      startOffset >= -1 &&
      areAscending(ranges) &&
      ranges.every(hasValidBits) &&
      ranges.every(
        (range) => range.firstOffset >= startOffset && STATES.has(range.state) && range.deliveryCount >= 0,
      );
    if (!isValid)
      throw invalid(`the state of the share group ${groupId} in partition ${partition} is invalid`);
    if (ranges.some(({ finishedBits }) => finishedBits)) checkLevel(image, FEATURE_LEVEL.keyFairness);
    admitGroup(draft, groupId, owner, true, config);
    draft.push({
      type: 'SharePartition',
      ...state,
      // The workers of the original cluster hold nothing here.
      ranges: ranges.map((range) => ({ ...range, holder: null })),
      stateEpoch: image.index + 1,
      leaderEpoch: -1,
      sequence: 0,
      transactions: [],
    });
  }
  for (const { topicId, origins } of lineages) {
    checkLevel(image, FEATURE_LEVEL.topicOrigins);
    const { partitions } = stagedById(image, topicId);
    if (origins.some(({ endOffsets }) => endOffsets.length > partitions.length))
      throw invalid(`an origin of the topic ${topicId} has more partitions than the topic`);
    // Sinks order the generations of a topic by this time, so it must grow even if the clock is behind.
    const restoredMs = Math.max(Math.floor(wallMs), (origins.at(-1)?.restoredMs ?? 0) + 1);
    draft.push({ type: 'TopicOrigins', topicId, restoredMs, origins: origins.slice(-ORIGINS_MAX) });
  }
  return { draft, reply: () => DONE };
}

/** Returns a staged topic. @throws KafkaError */
export function stagedById(image: MetadataImage, topicId: string): TopicImage {
  const topic = image.topics.get(topicId);
  if (topic?.restoreId !== undefined) return topic;
  throw invalid(
    `the topic ${topic?.name ?? topicId} is not being restored; its restore was completed or cancelled`,
  );
}

/** Creates a group unless it exists. `origin` names the place that it is copied from. @throws KafkaError */
export function admitGroup(
  draft: Draft,
  groupId: string,
  owner: string | null,
  isShare: boolean,
  { groupsMax, groupIdBytesMax }: ControllerConfig,
  origin = 'the backup',
): void {
  const group = draft.image.groups.get(groupId);
  if (group && (group.kind === 'share') !== isShare)
    throw invalid(
      `the group ${groupId} is a ${group.kind} group here, but not in ${origin}; delete the group first`,
    );
  if (group) return;
  if (groupId.length > groupIdBytesMax)
    throw invalid(
      `a group id may have ${groupIdBytesMax} characters; raise the limit (limits.groupIdBytesMax)`,
    );
  if (draft.image.groups.size >= groupsMax)
    throw new KafkaError(
      'POLICY_VIOLATION',
      `the cluster may have ${groupsMax} groups; raise the limit (limits.groupsMax)`,
    );
  draft.push({ type: 'CreateGroup', groupId, owner });
  if (isShare) draft.push({ type: 'ShareGroup', groupId });
}

function checkPartition(image: MetadataImage, topicId: string, partition: number): void {
  const topic = stagedById(image, topicId);
  if (!topic.partitions[partition]) throw unknownPartition(publishedNameOf(topic), partition);
}

function checkLevel(image: MetadataImage, level = FEATURE_LEVEL.backups): void {
  requireLevel(image, level, 'a restore requires');
}

const stagedByName = (image: MetadataImage, name: string): TopicImage | undefined =>
  image.topics.get(image.stagedTopicIds.get(name) ?? '');

function describe(image: MetadataImage, names: readonly string[]): StagedTopics {
  const topics = names.flatMap((name) => {
    const topic = stagedByName(image, name);
    if (topic?.restoreId === undefined) return [];
    return {
      name,
      topicId: topic.id,
      restoreId: topic.restoreId,
      leaders: topic.partitions.map(({ leader }) => leader),
    };
  });
  return { topics };
}
