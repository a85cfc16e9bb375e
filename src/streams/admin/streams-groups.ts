/** Describes and resets stream processing applications, each of which is a streams group (KIP-1071). */

import type { AdminCalls } from '../../core/client/admin/calls.ts';
import { totalLag } from '../../core/client/admin/group-lag.ts';
import type {
  GroupLag,
  PartitionLag,
  StreamsGroupDescription,
  StreamsReset,
  StreamsSubtopology,
  StreamsTask,
} from '../../core/client/admin/operation-types.ts';
import type { AdminRequests } from '../../core/client/admin/requests.ts';
import { check, only } from '../../core/client/admin/retry.ts';
import { addTo } from '../../core/client/grouping.ts';
import { OPERATION } from '../../core/protocol/access/access.ts';
import { ERROR_CODE, KafkaError } from '../../core/protocol/errors/errors.ts';
import {
  type DescribedStreamsGroup,
  StreamsGroupDescribe,
} from '../../core/protocol/messages/streams-group-describe.ts';
import { lastSemanticsOf, rememberSemantics1 } from './streams-semantics.ts';

/** Adds the topology and tasks to a group's consumer lag. */
export async function describeStreamsGroup(
  calls: AdminCalls,
  lag: GroupLag,
): Promise<StreamsGroupDescription> {
  const group = await fetchGroup(calls, lag.groupId);
  const subtopologies = subtopologiesOf(group);
  return {
    ...lag,
    state: group.groupState,
    topologyEpoch: group.topology?.epoch ?? 0,
    subtopologies,
    instances: group.members.map(
      ({ memberId, processId, clientId, clientHost, topologyEpoch, userEndpoint }) => ({
        memberId,
        processId,
        clientId,
        clientHost,
        topologyEpoch,
        endpoint: userEndpoint && `${userEndpoint.host}:${userEndpoint.port}`,
      }),
    ),
    tasks: tasksOf(group, subtopologies, lag.partitions),
  };
}

/**
 * Deletes a stopped application's internal topics and then its group, so that an interrupted reset can be
 * repeated. The topics come from the stored topology, because the prefix of `orders` also matches the topics
 * of `orders-v2` (KAFKA-14922).
 */
export async function resetStreamsGroup(
  admin: AdminRequests,
  calls: AdminCalls,
  groupId: string,
  { dryRun = false },
): Promise<StreamsReset> {
  const group = await fetchGroup(calls, groupId, true);
  if (group.members.length > 0)
    throw new KafkaError('NON_EMPTY_GROUP', `${groupId} is running: stop all of its instances first`);
  const subtopologies = subtopologiesOf(group);
  const internal = new Set(
    subtopologies.flatMap((each) => [...each.repartitionSourceTopics, ...each.changelogTopics]),
  );
  // Kafka Streams can use a table's input topic as its changelog.
  const inputs = new Set(subtopologies.flatMap(({ sourceTopics }) => sourceTopics));
  // Any member can declare any topic as internal, so only names with the application's prefix are trusted.
  const prefixed = (await admin.listTopics())
    .map(({ name }) => name)
    .filter((name) => name.startsWith(`${groupId}-`) && !inputs.has(name));
  const deletedTopics = prefixed.filter((name) => internal.has(name));
  if (!dryRun) {
    await checkDeletable(admin, group, deletedTopics);
    // An application that has only run on an early release has nothing but its commits to show its semantics.
    const commits = (await admin.bestEffort((each) => each.fetchOffsets(groupId))) ?? [];
    const read = commits.filter(({ topic }) => inputs.has(topic) || internal.has(topic));
    if (lastSemanticsOf(read.map(({ metadata }) => metadata)) === 1)
      await rememberSemantics1(admin, groupId, calls.cluster.runtime.warnings);
    if (deletedTopics.length > 0) await admin.deleteTopics(deletedTopics);
    await admin.deleteGroups([groupId]);
  }
  const keptTopics = prefixed.filter((name) => !internal.has(name) && /-(changelog|repartition)$/.test(name));
  return { deletedTopics, keptTopics };
}

/** An application that has lost only a part of its state cannot start, so a reset must not stop halfway. */
async function checkDeletable(
  admin: AdminRequests,
  { groupId, authorizedOperations = -1 }: DescribedStreamsGroup,
  names: readonly string[],
): Promise<void> {
  const topics =
    names.length > 0 ? await admin.describeTopics(names, { includeAuthorizedOperations: true }) : [];
  const denied = topics
    .filter((topic) => topic.authorizedOperations?.includes('delete') === false)
    .map(({ name }) => `--topic ${name}`);
  const isGroupDenied = authorizedOperations >= 0 && (authorizedOperations & (1 << OPERATION.delete)) === 0;
  if (isGroupDenied) denied.unshift(`--group ${groupId}`);
  if (denied.length === 0) return;
  const commands = denied.map((each) => `odradek acls allow PRINCIPAL delete ${each}`);
  throw new KafkaError(
    isGroupDenied ? 'GROUP_AUTHORIZATION_FAILED' : 'TOPIC_AUTHORIZATION_FAILED',
    `nothing was deleted, because a reset of ${groupId} requires delete on its group and internal topics; reset it as an administrator, or run: ${commands.join('; ')}`,
  );
}

function fetchGroup(
  calls: AdminCalls,
  groupId: string,
  includeAuthorizedOperations = false,
): Promise<DescribedStreamsGroup> {
  return calls.retry(async () => {
    const response = await calls.cluster.coordinators.send(
      groupId,
      StreamsGroupDescribe,
      { groupIds: [groupId], ...(includeAuthorizedOperations && { includeAuthorizedOperations }) },
      ({ groups }) => groups[0]?.errorCode ?? ERROR_CODE.NONE,
    );
    const group = only(response.groups);
    check(group);
    return group;
  });
}

const subtopologiesOf = ({ topology }: DescribedStreamsGroup): StreamsSubtopology[] =>
  (topology?.subtopologies ?? []).map((each) => ({
    id: each.subtopologyId,
    sourceTopics: each.sourceTopics,
    repartitionSourceTopics: each.repartitionSourceTopics.map(({ name }) => name),
    repartitionSinkTopics: each.repartitionSinkTopics,
    changelogTopics: each.stateChangelogTopics.map(({ name }) => name),
  }));

const idOf = (subtopologyId: string, partition: number): string => `${subtopologyId}_${partition}`;

function tasksOf(
  { members }: DescribedStreamsGroup,
  subtopologies: readonly StreamsSubtopology[],
  partitions: readonly PartitionLag[],
): StreamsTask[] {
  const readers = new Map(
    subtopologies.flatMap(({ id, sourceTopics, repartitionSourceTopics }) =>
      [...sourceTopics, ...repartitionSourceTopics].map((topic) => [topic, id] as const),
    ),
  );
  const inputs = new Map<string, PartitionLag[]>();
  for (const input of partitions) {
    const reader = readers.get(input.topic);
    if (reader !== undefined && input.lag !== null) addTo(inputs, idOf(reader, input.partition), input);
  }
  const assigned = members.flatMap(tasksOfMember);
  const active = new Set(assigned.filter(({ role }) => role === 'active').map(({ id }) => id));
  const unassigned = [...inputs.keys()]
    .filter((id) => !active.has(id))
    .map((id): StreamsTask => ({ id, role: 'active', memberId: null, lag: null, restoreLag: null }));
  const { compare } = new Intl.Collator('en', { numeric: true });
  return [...assigned, ...unassigned]
    .map((task) => {
      const read = task.role === 'active' && inputs.get(task.id);
      return read ? { ...task, lag: totalLag(read) } : task;
    })
    .sort((a, b) => compare(a.id, b.id) || compare(a.role, b.role));
}

function tasksOfMember(member: DescribedStreamsGroup['members'][number]): StreamsTask[] {
  const byTask = (list: typeof member.taskOffsets) =>
    new Map(list.map(({ subtopologyId, partition, offset }) => [idOf(subtopologyId, partition), offset]));
  const offsets = byTask(member.taskOffsets);
  const ends = byTask(member.taskEndOffsets);
  return (['active', 'standby', 'warmup'] as const).flatMap((role) =>
    member.assignment[`${role}Tasks`].flatMap(({ subtopologyId, partitions }) =>
      partitions.map((partition) => {
        const id = idOf(subtopologyId, partition);
        const end = ends.get(id);
        const restoreLag = end === undefined ? null : Math.max(0, end - (offsets.get(id) ?? 0));
        return { id, role, memberId: member.memberId, lag: null, restoreLag };
      }),
    ),
  );
}
