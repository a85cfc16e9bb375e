/**
 * Streams groups (KIP-1071). Each is implemented as a consumer group whose members subscribe to all source
 * topics of their topology, so active tasks are reconciled and fenced as partitions. Standby and warm-up
 * tasks, together called copies, write nothing and need no fencing.
 */

import { KafkaError } from '../../../protocol/errors/errors.ts';
import type { ConsumerGroupHeartbeatRequest } from '../../../protocol/messages/consumer-group-heartbeat.ts';
import {
  STREAMS_STATUS,
  type StreamsGroupHeartbeatRequest,
  type StreamsGroupHeartbeatResponse,
  type Tasks,
  UNCHANGED_RESPONSE,
} from '../../../protocol/messages/streams-group-heartbeat.ts';
import { parseStreamsConfig } from '../../metadata/group-config.ts';
import { settingsOf } from '../../metadata/group-settings.ts';
import type { MetadataImage } from '../../metadata/image.ts';
import type { MetadataRecord } from '../../metadata/records.ts';
import type { GroupImage } from '../../metadata/sections/groups.ts';
import { INT_MAX } from '../../metadata/topic-config-definition.ts';
import type { ConsumerGroups } from '../consumer/consumer-groups.ts';
import { after, type ClientInfo, type Decision, type Now } from '../decision.ts';
import type { GroupLimits } from '../limits.ts';
import { sameKeys, toKeys, toTopics } from '../partitions.ts';
import { JOIN_EPOCH } from '../validate.ts';
import { endpointsOf } from './endpoints.ts';
import {
  isEquivalent,
  memberRecords,
  sourcesOfMember,
  streamsMemberOf,
  toleratesGrowth,
  topologyOf,
  topologyRecords,
} from './members.ts';
import type { Report, TaskPlanner } from './planner.ts';
import { partitionsOf, type TaskId, taskCountOf, taskId, tasksOf, toTaskIds, toTasks } from './tasks.ts';
import { type ResolvedTopology, resolveTopology, type TaskSource } from './topology.ts';

/** A warm-up task without a known end offset counts as caught up after this long without progress. */
const WARMUP_IDLE_MS = 5_000;

type Request = StreamsGroupHeartbeatRequest;
type Response = StreamsGroupHeartbeatResponse;

export class StreamsGroups {
  readonly #limits: GroupLimits;
  readonly #consumer: ConsumerGroups;
  readonly #planner: TaskPlanner;
  /** The groups in which a member has requested the shutdown of the whole application. */
  readonly #stopping = new Set<string>();

  constructor(limits: GroupLimits, consumer: ConsumerGroups) {
    this.#limits = limits;
    this.#consumer = consumer;
    this.#planner = consumer.planner;
  }

  /** Handles StreamsGroupHeartbeat. */
  heartbeat(before: MetadataImage, request: Request, client: ClientInfo, now: Now): Decision<Response> {
    const { groupId, memberId } = request;
    const updates = [...topologyRecords(before, request), ...memberRecords(before, request, this.#limits)];
    const image = after(before, updates);
    const group = image.groups.get(groupId);
    if (!group?.topology) throw new KafkaError('UNKNOWN_MEMBER_ID', `${groupId} has no members`);
    if (updates.length > 0) this.#planner.invalidate(group.topology);
    const topology = topologyOf(group, memberId);
    const resolved = resolveTopology(topology, image, toleratesGrowth(group, memberId));
    const settings = settingsOf(image, groupId);
    if (group.members.size === 0) this.#planner.startDelay(groupId, now.monotonicMs);
    const configuredMs = Number(settings.get('streams.initial.rebalance.delay.ms') ?? 0);
    const delayMs = this.#planner.remainingDelayMs(groupId, configuredMs, now.monotonicMs);
    const { records, reply } = this.#reconcileActive(image, group, request, resolved, client, now);
    if (group.members.size === 0) this.#stopping.delete(groupId);
    if (request.shutdownApplication) this.#stopping.add(groupId);
    const assigned = this.#assign(after(image, records), request, reply.assignment !== null);
    const { acceptableRecoveryLag, taskOffsetIntervalMs } = parseStreamsConfig(settings);
    return {
      records: [...updates, ...records, ...assigned.records],
      reply: {
        ...UNCHANGED_RESPONSE,
        ...assigned.reply,
        memberId,
        memberEpoch: reply.memberEpoch,
        // Missing internal topics are about to be created, so have the member send its next heartbeat soon.
        heartbeatIntervalMs:
          resolved.missing.length > 0
            ? this.#limits.groupRebalanceHeartbeatIntervalMs
            : Math.min(reply.heartbeatIntervalMs, delayMs || Number.POSITIVE_INFINITY),
        acceptableRecoveryLag,
        acceptableRecoveryLagLegacy: Math.min(acceptableRecoveryLag, INT_MAX),
        taskOffsetIntervalMs,
        status: [
          ...(topology === group.topology ? [] : [STALE]),
          ...resolved.status,
          // Odradek's client logs this status as a problem.
          ...(delayMs > 0 && !client.usesServerTimeouts ? [DELAYED] : []),
          ...(this.#stopping.has(groupId) ? [STOPPING] : []),
        ],
      },
    };
  }

  /** Runs the consumer protocol. The member's report is kept only if its heartbeat is accepted. */
  #reconcileActive(
    image: MetadataImage,
    group: GroupImage,
    request: Request,
    resolved: ResolvedTopology,
    client: ClientInfo,
    now: Now,
  ): ReturnType<ConsumerGroups['heartbeat']> {
    const { groupId, memberId, memberEpoch } = request;
    const { sources } = resolved;
    const known = this.#planner.reportOf(groupId, memberId);
    const blocked = partitionsOf(toTasks(this.#heldInProcess(group, memberId, sources)), sources);
    const report = reportOf(request, client, memberEpoch > JOIN_EPOCH ? known : undefined, sources);
    this.#planner.setReport(
      groupId,
      memberId,
      memberEpoch < JOIN_EPOCH ? undefined : withIdleWarmups(report, known, now),
    );
    try {
      return this.#consumer.heartbeat(
        image,
        asConsumer(request, group, resolved),
        client,
        now,
        null,
        blocked,
      );
    } catch (error) {
      this.#planner.setReport(groupId, memberId, known);
      if (group.members.size === 0) this.#planner.endDelay(groupId);
      throw error;
    }
  }

  /** Updates a member's copies, and returns the tasks and endpoints that it has not yet confirmed. */
  #assign(image: MetadataImage, request: Request, sendsActive: boolean): Decision<Partial<Response>> {
    const { groupId, memberId, memberEpoch } = request;
    const group = image.groups.get(groupId);
    const partitions = group?.members.get(memberId)?.assignedPartitions;
    if (!group || !partitions) return { records: [], reply: {} };
    const member = streamsMemberOf(group, memberId);
    const sources = sourcesOfMember(image, group, memberId);
    const activeTasks = tasksOf(toKeys(partitions), sources);
    const taken = new Set([...toTaskIds(activeTasks), ...this.#heldInProcess(group, memberId, sources)]);
    const target = toTaskIds(tasksOf(toKeys(group.targets.get(memberId) ?? []), sources));
    const granted = (role: keyof typeof member.copies) => {
      if (memberEpoch < JOIN_EPOCH) return [];
      // A copy that is being promoted stays until the task's owner has released it, or its state would be lost.
      const promoted = [...toTaskIds(member.copies[role])].filter((id) => target.has(id));
      return toTasks([...toTaskIds(member.targetCopies[role]), ...promoted].filter((id) => !taken.has(id)));
    };
    const copies = { standbyTasks: granted('standbyTasks'), warmupTasks: granted('warmupTasks') };
    const isChanged = !isEquivalent(copies, member.copies);
    const records: MetadataRecord[] = isChanged
      ? [{ type: 'StreamsMember', groupId, ...member, copies }]
      : [];
    if (memberEpoch < JOIN_EPOCH) return { records, reply: {} };
    const report = this.#planner.reportOf(groupId, memberId);
    const isConfirmed =
      sameKeys(report?.standby ?? new Set(), toTaskIds(copies.standbyTasks)) &&
      sameKeys(report?.warmup ?? new Set(), toTaskIds(copies.warmupTasks));
    const { epoch, list } = endpointsOf(image, after(image, records).groups.get(groupId) ?? group);
    const hasEndpoints = memberEpoch !== JOIN_EPOCH && epoch === request.endpointInformationEpoch;
    return {
      records,
      reply: {
        ...((sendsActive || isChanged || !isConfirmed) && { activeTasks, ...copies }),
        endpointInformationEpoch: epoch,
        partitionsByUserEndpoint: hasEndpoints ? null : list,
      },
    };
  }

  /** Returns the tasks of the other members in a member's process. Only one of them can open a task's state. */
  #heldInProcess(group: GroupImage, memberId: string, sources: readonly TaskSource[]): TaskId[] {
    const { processId } = streamsMemberOf(group, memberId);
    return [...group.streamsMembers.values()].flatMap((other) => {
      const member =
        other.processId === processId && other.memberId !== memberId && group.members.get(other.memberId);
      if (!member) return [];
      const active = tasksOf(
        toKeys([...member.assignedPartitions, ...member.partitionsPendingRevocation]),
        sources,
      );
      const { standby = [], warmup = [] } = this.#planner.reportOf(group.id, other.memberId) ?? {};
      return [
        ...toTaskIds([...active, ...other.copies.standbyTasks, ...other.copies.warmupTasks]),
        ...standby,
        ...warmup,
      ];
    });
  }
}

/** Applies a heartbeat to a member's report. Tasks that do not exist are ignored, which bounds its size. */
function reportOf(
  request: Request,
  client: ClientInfo,
  known: Report | undefined,
  sources: readonly TaskSource[],
): Report {
  const counts = new Map(sources.map((source) => [source.subtopologyId, taskCountOf(source)]));
  const owned = (tasks: Tasks | null) => tasks && toTaskIds(tasksOf(partitionsOf(tasks, sources), sources));
  const offsets = (list: Request['taskOffsets']) =>
    list &&
    new Map(
      list
        .filter(
          ({ subtopologyId, partition }) => partition >= 0 && partition < (counts.get(subtopologyId) ?? 0),
        )
        // Negative and maximal values stand for offsets that the member does not know.
        .filter(({ offset }) => offset >= 0 && offset < Number.MAX_SAFE_INTEGER)
        .map(({ subtopologyId, partition, offset }) => [taskId(subtopologyId, partition), offset]),
    );
  const reporting = client.usesServerTimeouts ? 'all' : 'restoring';
  return {
    reporting: request.taskOffsets ? reporting : (known?.reporting ?? 'none'),
    standby: owned(request.standbyTasks) ?? known?.standby,
    warmup: owned(request.warmupTasks) ?? known?.warmup,
    offsets: offsets(request.taskOffsets) ?? known?.offsets ?? new Map(),
    endOffsets: offsets(request.taskEndOffsets) ?? known?.endOffsets ?? new Map(),
  };
}

/**
 * Takes the offsets of idle warm-up tasks as their end offsets. Kafka Streams reports no end offset for a task
 * with an empty changelog, whose warm-up would otherwise never finish.
 */
function withIdleWarmups(report: Report, known: Report | undefined, { monotonicMs }: Now): Report {
  const endOffsets = new Map(report.endOffsets);
  const progress = new Map<TaskId, { offset: number; sinceMs: number }>();
  for (const id of report.warmup ?? []) {
    if (endOffsets.has(id)) continue;
    const offset = report.offsets.get(id) ?? 0;
    const last = known?.progress?.get(id);
    const sinceMs = last?.offset === offset ? last.sinceMs : monotonicMs;
    progress.set(id, { offset, sinceMs });
    if (monotonicMs - sinceMs >= WARMUP_IDLE_MS) endOffsets.set(id, offset);
  }
  return { ...report, endOffsets, progress };
}

const STALE = {
  statusCode: STREAMS_STATUS.staleTopology,
  statusDetail: 'other members run a newer topology, so this member gets no new tasks',
};

const DELAYED = {
  statusCode: STREAMS_STATUS.assignmentDelayed,
  statusDetail: 'the group waits for more members (streams.initial.rebalance.delay.ms)',
};

const STOPPING = {
  statusCode: STREAMS_STATUS.shutdownApplication,
  statusDetail: 'a member has requested the shutdown of the whole application',
};

/** Translates a streams heartbeat into the equivalent consumer heartbeat. */
function asConsumer(
  request: Request,
  group: GroupImage,
  { topicNames, sources }: ResolvedTopology,
): ConsumerGroupHeartbeatRequest {
  const { groupId, memberId, memberEpoch, instanceId, rackId, rebalanceTimeoutMs, activeTasks } = request;
  const known = memberEpoch !== JOIN_EPOCH && group.members.get(memberId);
  const isUnchanged = known && known.subscribedTopicNames.join() === topicNames.join();
  return {
    groupId,
    memberId,
    memberEpoch,
    instanceId,
    rackId,
    rebalanceTimeoutMs,
    subscribedTopicNames: isUnchanged ? null : [...topicNames],
    serverAssignor: null,
    topicPartitions: activeTasks && toTopics(partitionsOf(activeTasks, sources)),
  };
}
