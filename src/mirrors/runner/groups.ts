/** Reads the offsets of the source's consumer groups and share groups, and writes them to the target. */

import { inRequests } from '../../backups/runner/restore/target.ts';
import { addTo } from '../../core/client/grouping.ts';
import { canonicalGroupConfig } from '../../core/cluster/metadata/group-config.ts';
import { CONFIG_SOURCE } from '../../core/cluster/metadata/topic-config.ts';
import { asError } from '../../core/platform/as-error.ts';
import { ERROR_CODE, errorFor } from '../../core/protocol/errors/errors.ts';
import { DescribeConfigs } from '../../core/protocol/messages/describe-configs.ts';
import { IncrementalAlterConfigs } from '../../core/protocol/messages/incremental-alter-configs.ts';
import { ListGroups } from '../../core/protocol/messages/list-groups.ts';
import { OffsetFetch } from '../../core/protocol/messages/offset-fetch.ts';
import { DescribeShareGroupOffsets } from '../../queues/protocol/messages/describe-share-group-offsets.ts';
import { type MirroredOffsets, type MirroredTopic, MirrorPositions } from '../protocol/messages/mirror.ts';
import type { Link } from './partition-copy.ts';
import { type RemoteCluster, succeeded } from './remote-cluster.ts';
import { isSelected, matches, type Patterns } from './topics.ts';

/** The offsets of one group in one topic. `topicId` is that of the copy. */
export interface GroupOffsets extends MirroredOffsets {
  /** True if the group has members on the source. */
  readonly isActive: boolean;
  /** The unfinished records of a share group by partition, or -1 if the source does not count them (KIP-1226). */
  readonly lags: ReadonlyMap<number, number>;
}

export type StaleOffsets = Pick<MirroredOffsets, 'groupId' | 'topicId'>;

export interface SourceOffsets {
  readonly offsets: GroupOffsets[];
  /** Describes the groups that could not be read. */
  readonly problems: string[];
}

interface Listed {
  readonly groupId: string;
  readonly isShare: boolean;
  readonly isActive: boolean;
}

const GROUP_RESOURCE = 32;
/** With `inRequests`, this weight puts 50 groups into a request. */
const groupWeight = () => 10;
/** Kafka's AlterConfigOp.OpType. */
const [SET, DELETE] = [0, 1];

/** Reads the offsets in `topics`. With `requireStable`, offsets in an open transaction are a problem (KIP-447). */
export async function readOffsets(
  source: RemoteCluster,
  patterns: Patterns,
  topics: readonly MirroredTopic[],
  requireStable = false,
): Promise<SourceOffsets> {
  const result: SourceOffsets = { offsets: [], problems: [] };
  if (topics.length === 0 || patterns.exclude.includes('*')) return result;
  const current = topics.filter(
    ({ name, sourceTopicId }) => source.topics.get(name)?.topicId === sourceTopicId,
  );
  const byId = new Map(current.map((topic) => [topic.sourceTopicId, topic]));
  const byName = new Map(current.map((topic) => [topic.name, topic]));
  const read = async (nodeId: number, groups: readonly Listed[]) => {
    for (const { groupId, errorCode, topics } of await fetchOffsets(source, nodeId, groups, requireStable)) {
      const listed = groups.find((each) => each.groupId === groupId);
      const codes = errorCode === ERROR_CODE.GROUP_ID_NOT_FOUND ? [] : [errorCode];
      for (const { name = '', topicId, partitions: all } of topics) {
        const topic = byId.get(topicId) ?? byName.get(name);
        if (!topic || !listed) continue;
        codes.push(...all.map((each) => each.errorCode));
        const partitions = all
          .filter((each) => each.errorCode === ERROR_CODE.NONE && each.committedOffset >= 0)
          .map((each) => ({
            partition: each.partitionIndex,
            offset: each.committedOffset,
            metadata: each.metadata ?? '',
          }))
          .sort((a, b) => a.partition - b.partition);
        const lags = new Map(all.map((each) => [each.partitionIndex, 'lag' in each ? each.lag : -1]));
        result.offsets.push({ ...listed, topicId: topic.topicId, partitions, lags });
      }
      const failed = codes.find((code) => code !== ERROR_CODE.NONE);
      if (failed) result.problems.push(`group ${groupId}: ${errorFor(failed).message}`);
    }
  };
  // Each broker lists the groups that it coordinates. In Odradek, only one broker is a coordinator.
  let coordinators = 0;
  let unmatched = patterns.include.filter((pattern) => pattern !== '*');
  const readBroker = async (nodeId: number) => {
    const response = await source.send(nodeId, ListGroups, { statesFilter: [], typesFilter: [] }, 'groups');
    if (response.errorCode === ERROR_CODE.NOT_COORDINATOR) return;
    const kinds = new Map<boolean, Listed[]>();
    for (const { groupId, groupType, groupState } of succeeded(response).groups) {
      const isShare = groupType.toLowerCase() === 'share';
      unmatched = unmatched.filter((pattern) => !matches(pattern, groupId));
      if (isSelected(patterns, groupId))
        addTo(kinds, isShare, { groupId, isShare, isActive: !/^(empty|dead)$/i.test(groupState) });
    }
    coordinators++;
    for (const groups of kinds.values())
      for (const some of inRequests(groups, groupWeight)) await read(nodeId, some);
  };
  await Promise.all(
    source.nodeIds.map((nodeId) =>
      readBroker(nodeId).catch((error: unknown) =>
        result.problems.push(`groups of broker ${nodeId}: ${asError(error).message}`),
      ),
    ),
  );
  const isOffline = source.topics.get('__consumer_offsets')?.partitions.some(({ leaderId }) => leaderId < 0);
  if (isOffline || (coordinators === 0 && result.problems.length === 0))
    result.problems.push('groups: a coordinator of the source is unavailable');
  // MirrorMaker's `.*` matches nothing here, and a promotion without the offsets cannot be undone.
  for (const pattern of result.problems.length === 0 ? unmatched : [])
    result.problems.push(
      `pattern ${pattern}: the source lists no such group; correct --group of mirror run, in which only * is special`,
    );
  result.offsets.sort((a, b) => (`${a.topicId} ${a.groupId}` < `${b.topicId} ${b.groupId}` ? -1 : 1));
  return result;
}

/** Returns the offsets of groups that are all of one kind. A share group's is that of its oldest unfinished record. */
async function fetchOffsets(
  source: RemoteCluster,
  nodeId: number,
  listed: readonly Listed[],
  requireStable: boolean,
) {
  const groups = listed.map(({ groupId }) => ({ groupId, memberId: null, memberEpoch: -1, topics: null }));
  if (!listed[0]?.isShare)
    return (await source.send(nodeId, OffsetFetch, { groups, requireStable }, 'groups')).groups;
  const response = await source.send(nodeId, DescribeShareGroupOffsets, { groups }, 'groups');
  return response.groups.map((group) => ({
    ...group,
    topics: group.topics.map(({ topicName: name, topicId, partitions }) => ({
      name,
      topicId,
      partitions: partitions.map((each) => ({ ...each, committedOffset: each.startOffset, metadata: '' })),
    })),
  }));
}

/**
 * Kafka moves the start offset of a share group late, so even a drained group would run finished records again. This
 * moves a group without lag to the end, and describes the repeats that remain.
 * @param endOf returns the source's end offset from before the offsets were read. No transaction may be open.
 */
export function skipFinished(
  all: readonly GroupOffsets[],
  endOf: (topicId: string, partition: number) => number,
  names: ReadonlyMap<string, string>,
): { offsets: GroupOffsets[]; notes: string[] } {
  const notes: string[] = [];
  const offsets = all.map(({ groupId, topicId, lags, ...group }) => {
    const partitions = group.partitions.map((each) => {
      const [lag = -1, end] = [lags.get(each.partition), endOf(topicId, each.partition)];
      const finished = end - each.offset - lag;
      if (lag > 0 && finished > 0)
        notes.push(
          `group ${groupId}: it runs up to ${finished} finished records of ${names.get(topicId)}-${each.partition} again, because it was not drained`,
        );
      return lag === 0 ? { ...each, offset: Math.max(each.offset, end) } : each;
    });
    return { ...group, groupId, topicId, lags, partitions };
  });
  return { offsets, notes };
}

/**
 * Commits offsets on the target, none past the end of its copy, and describes the groups that still differ.
 * @param endOf returns the end of a partition's copy, or -1 if it is unknown
 */
export async function writeOffsets(
  { target, mirror, epoch }: Link,
  all: readonly GroupOffsets[],
  endOf: (topicId: string, partition: number) => number,
): Promise<{ notes: string[]; rejections: string[] }> {
  const clamped = all
    .map(({ groupId, isShare, topicId, partitions }) => ({
      groupId,
      isShare,
      topicId,
      partitions: partitions
        .map((each) => ({ ...each, offset: Math.min(each.offset, endOf(topicId, each.partition)) }))
        .filter(({ offset }) => offset >= 0),
    }))
    .filter(({ partitions }) => partitions.length > 0);
  const [notes, rejections] = [new Set<string>(), new Set<string>()];
  const weightOf = ({ partitions }: MirroredOffsets) =>
    partitions.reduce((sum, { metadata }) => sum + 1 + metadata.length / 512, 0);
  for (const offsets of inRequests(clamped, weightOf)) {
    const { groups } = await target.sendAny(MirrorPositions, { mirror, epoch, sourceEpochs: [], offsets });
    for (const { name, errorCode, errorMessage } of groups)
      (errorCode === ERROR_CODE.NONE ? notes : rejections).add(`group ${name}: ${errorMessage}`);
  }
  return { notes: [...rejections, ...notes], rejections: [...rejections] };
}

/**
 * Has the target remove copied offsets that the source no longer has, and returns the groups that it has changed. An
 * ACL or a moving coordinator also hides a group from listings, so its coordinator must confirm the absence.
 */
export async function dropOffsets(
  { source, target, mirror, epoch }: Link,
  stale: readonly StaleOffsets[],
  topics: readonly MirroredTopic[],
): Promise<string[]> {
  const groups = [...new Set(stale.map(({ groupId }) => groupId))].map((groupId) => ({
    groupId,
    isShare: false,
    isActive: false,
  }));
  /** The names or ids of the topics in which each group has offsets on the source. */
  const kept = new Map<string, Set<string | undefined>>();
  const unknown = new Set<string>();
  for (const nodeId of source.nodeIds)
    for (const some of inRequests(groups, groupWeight))
      for (const { groupId, errorCode, topics } of await fetchOffsets(source, nodeId, some, true))
        if (errorCode === ERROR_CODE.NONE || errorCode === ERROR_CODE.GROUP_ID_NOT_FOUND) {
          // A former coordinator can respond too, with outdated offsets.
          const names = topics.flatMap(({ name, topicId }) => [name, topicId]);
          kept.set(groupId, new Set([...(kept.get(groupId) ?? []), ...names]));
        } else if (errorCode !== ERROR_CODE.NOT_COORDINATOR) unknown.add(groupId);
  for (const groupId of unknown) kept.delete(groupId);
  const byId = new Map(topics.map((topic) => [topic.topicId, topic]));
  const absent = stale.flatMap(({ groupId, topicId }) => {
    const [topic, ofGroup] = [byId.get(topicId), kept.get(groupId)];
    const isAbsent = topic && ofGroup && !ofGroup.has(topic.name) && !ofGroup.has(topic.sourceTopicId);
    return isAbsent ? { groupId, topicId, isShare: false, partitions: [] } : [];
  });
  const changed = new Set<string>();
  for (const offsets of inRequests(absent)) {
    const response = await target.sendAny(MirrorPositions, { mirror, epoch, sourceEpochs: [], offsets });
    for (const { name, errorCode } of response.groups) if (errorCode === ERROR_CODE.NONE) changed.add(name);
  }
  return [...changed].sort();
}

/**
 * Copies the configs of share groups, such as the retry policies of queues, and describes the failures.
 * @param queues the queues of the copied topics, which have configs before their first worker creates the group
 */
export async function copyGroupConfigs(
  { source, target }: Link,
  patterns: Patterns,
  offsets: readonly GroupOffsets[],
  queues: readonly string[],
): Promise<string[]> {
  const problems: string[] = [];
  const note = ({
    resourceName,
    errorCode,
    errorMessage,
  }: {
    resourceName: string;
    errorCode: number;
    errorMessage: string | null;
  }) => {
    if (errorCode !== ERROR_CODE.NONE)
      problems.push(`configs of group ${resourceName}: ${errorFor(errorCode, errorMessage).message}`);
    return errorCode === ERROR_CODE.NONE;
  };
  const describe = async (cluster: RemoteCluster, groupIds: readonly string[]) => {
    const resources = groupIds.map((resourceName) => ({
      resourceType: GROUP_RESOURCE,
      resourceName,
      configurationKeys: null,
    }));
    const { results } = await cluster.sendAny(DescribeConfigs, {
      resources,
      includeSynonyms: false,
      includeDocumentation: false,
    });
    return new Map(
      results
        .filter(note)
        .map(({ resourceName, configs }) => [
          resourceName,
          new Map(
            configs.map(({ name, value, configSource }) => [
              name,
              configSource === CONFIG_SOURCE.group ? value && canonicalGroupConfig(name, value) : null,
            ]),
          ),
        ]),
    );
  };
  const shareGroups = new Set([
    ...offsets.filter(({ isShare }) => isShare).map(({ groupId }) => groupId),
    ...queues.filter((name) => isSelected(patterns, name)),
  ]);
  for (const groupIds of inRequests(shareGroups, groupWeight)) {
    const [wanted, present] = await Promise.all([describe(source, groupIds), describe(target, groupIds)]);
    const resources = [...present].flatMap(([resourceName, own]) => {
      const configs = [...(wanted.get(resourceName) ?? [])]
        .filter(([name, value]) => value !== (own.get(name) ?? null))
        .map(([name, value]) => ({ name, value, configOperation: value === null ? DELETE : SET }));
      return configs.length > 0 ? { resourceType: GROUP_RESOURCE, resourceName, configs } : [];
    });
    if (resources.length > 0)
      (await target.sendAny(IncrementalAlterConfigs, { resources, validateOnly: false })).responses.forEach(
        note,
      );
  }
  return problems;
}
