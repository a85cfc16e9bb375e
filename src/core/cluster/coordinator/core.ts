/**
 * The group coordinator's logic, without I/O. Each method takes a request and an image and returns records
 * and a response. The caller commits the records before it sends the response. This class keeps only
 * transient state: member sessions and classic rebalances in progress.
 *
 * Every group has a kind, and `group-kinds.ts` lists the differences:
 * - In a classic group (`classic/`), the group leader assigns the partitions.
 * - In a consumer group (`consumer/`, KIP-848), the coordinator assigns them. Classic members may take part,
 *   and `migration.ts` converts between the two kinds.
 * - A streams group (`streams/`, KIP-1071) builds on a consumer group to assign Kafka Streams tasks.
 * - In a share group (KIP-932), all members read all partitions. A feature serves it, through `GroupSessions`.
 *
 * The image includes uncommitted entries, so a decision can build on the previous one without waiting for it.
 * Responses are sent in log order.
 */

import type { Sample } from '../../platform/ports.ts';
import { ZERO_UUID } from '../../protocol/bytes/uuid.ts';
import { ERROR_CODE, KafkaError } from '../../protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../protocol/feature-levels.ts';
import type {
  ConsumerGroupHeartbeatRequest,
  ConsumerGroupHeartbeatResponse,
} from '../../protocol/messages/consumer-group-heartbeat.ts';
import type { HeartbeatRequest, HeartbeatResponse } from '../../protocol/messages/heartbeat.ts';
import type { JoinGroupRequest } from '../../protocol/messages/join-group.ts';
import type { LeaveGroupRequest, LeaveGroupResponse } from '../../protocol/messages/leave-group.ts';
import type { OffsetCommitRequest } from '../../protocol/messages/offset-commit.ts';
import type {
  StreamsGroupHeartbeatRequest,
  StreamsGroupHeartbeatResponse,
} from '../../protocol/messages/streams-group-heartbeat.ts';
import type { SyncGroupRequest } from '../../protocol/messages/sync-group.ts';
import type { TxnOffsetCommitRequest } from '../../protocol/messages/txn-offset-commit.ts';
import type { GroupImage, MetadataImage } from '../metadata/image.ts';
import type { MetadataRecord } from '../metadata/records.ts';
import type { Phase } from './classic/classic-group.ts';
import { ClassicGroups, type Outcome } from './classic/classic-groups.ts';
import { type JoinContext, JoinRejection } from './classic/joining.ts';
import { type DelayedResponse, rejectedJoin } from './classic/responses.ts';
import { ClassicMembers, namedMember } from './consumer/classic-members.ts';
import { ConsumerGroups, type Eviction, type Removal } from './consumer/consumer-groups.ts';
import type { OrderedRequestKind, Predecessor } from './consumer/sessions.ts';
import type { CanDescribe } from './consumer/topic-patterns.ts';
import { after, type ClientInfo, type Connection, type Decision, type Now } from './decision.ts';
import { checkMemberProtocol, checkNoShareGroup, hasServerAssignedMembers } from './group-kinds.ts';
import type { GroupLimits } from './limits.ts';
import { shouldDowngrade, toClassicGroup, toConsumerGroup } from './migration.ts';
import { checkCommitter, decideCommit } from './offsets.ts';
import { describeStreamsGroup } from './streams/describe.ts';
import { StreamsGroups } from './streams/streams-groups.ts';
import { admitGroup, checkGroupId, checkJoin, checkLevel, JOIN_EPOCH } from './validate.ts';

/** The effects of expired timeouts in one group: evictions, records to append and responses to send. */
export interface Due extends Outcome {
  readonly groupId: string;
  readonly evictions: readonly Eviction[];
}

/**
 * The accepted offset commits of a request, and its response. If the group is new, `created` holds the
 * records that create it, which must be appended before the commits.
 */
type CommitDecision = ReturnType<typeof decideCommit> & { readonly created: readonly MetadataRecord[] };

/** The member sessions of a kind of group that a feature serves. */
export interface GroupSessions {
  /** Starts a session for every stored member when this node becomes the active controller. */
  reset(image: MetadataImage, now: Now): void;
  /** Removes the members whose sessions have expired. */
  tick(image: MetadataImage, now: Now): Removal[];
  disconnected(groupId: string, memberId: string, connectionId: number, now: Now): void;
  newestConnectionId(groupId: string, memberId: string, kind: OrderedRequestKind): number;
  /** Reports gauges while this node is the coordinator. */
  sample(image: MetadataImage, sample: Sample): void;
}

const NO_RESPONSES: readonly DelayedResponse[] = [];

export class GroupCoordinatorCore {
  readonly #limits: GroupLimits;
  readonly #consumer: ConsumerGroups;
  readonly #classicMembers: ClassicMembers;
  readonly #classic: ClassicGroups;
  readonly #streams: StreamsGroups;
  readonly #others: GroupSessions[] = [];

  constructor(limits: GroupLimits, canDescribeTopic?: CanDescribe) {
    this.#limits = limits;
    this.#consumer = new ConsumerGroups(limits, canDescribeTopic);
    this.#classicMembers = new ClassicMembers(this.#consumer);
    this.#classic = new ClassicGroups(limits);
    this.#streams = new StreamsGroups(limits, this.#consumer);
  }

  /** Adds a kind of group that a feature serves. */
  addKind(sessions: GroupSessions): void {
    this.#others.push(sessions);
  }

  sample(image: MetadataImage, sample: Sample): void {
    for (const other of this.#others) other.sample(image, sample);
  }

  /** Starts a new session for every stored member when this node becomes the active controller. */
  reset(image: MetadataImage, now: Now, predecessor: Predecessor = 'unknown'): void {
    this.#consumer.reset(image, now, predecessor);
    this.#classic.reset(image, now);
    for (const other of this.#others) other.reset(image, now);
  }

  /**
   * Handles ConsumerGroupHeartbeat. A member that joins a classic group this way upgrades it to a consumer
   * group. `responses` then holds REBALANCE_IN_PROGRESS errors for the pending JoinGroup and SyncGroup
   * requests, which make the classic members rejoin.
   */
  heartbeat(
    image: MetadataImage,
    request: ConsumerGroupHeartbeatRequest,
    client: ClientInfo,
    now: Now,
  ): Decision<ConsumerGroupHeartbeatResponse> & { readonly responses: readonly DelayedResponse[] } {
    const { groupId } = request;
    if (!client.usesServerTimeouts) checkLevel(image);
    checkMemberProtocol(image.groups.get(groupId), 'consumer');
    const classic = this.#classic.get(groupId);
    if (!classic || classic.phase === 'Empty') {
      const created = request.memberEpoch === JOIN_EPOCH ? this.#admit(image, groupId, client.owner) : [];
      this.#classic.drop(groupId);
      const cleared = withoutTopology(image, groupId);
      const decision = this.#consumer.heartbeat(after(image, cleared), request, client, now);
      const records = this.#withDowngrade(image, groupId, decision.records, now);
      return { ...decision, records: [...created, ...cleared, ...records], responses: NO_RESPONSES };
    }
    checkGroupId(groupId, this.#limits);
    if (request.memberEpoch !== JOIN_EPOCH) throw new KafkaError('UNKNOWN_MEMBER_ID');
    const upgrade = toConsumerGroup(image, groupId, classic.state, now);
    const upgraded = after(image, upgrade);
    const { records, reply } = this.#consumer.heartbeat(upgraded, request, client, now);
    this.#consumer.startSessions(upgraded, groupId, now);
    this.#classic.drop(groupId);
    return {
      records: [...upgrade, ...records],
      reply,
      responses: classic.rejectPending('REBALANCE_IN_PROGRESS'),
    };
  }

  /** Handles StreamsGroupHeartbeat (KIP-1071). */
  streamsHeartbeat(
    image: MetadataImage,
    request: StreamsGroupHeartbeatRequest,
    client: ClientInfo,
    now: Now,
  ): Decision<StreamsGroupHeartbeatResponse> {
    const { groupId } = request;
    checkLevel(image, FEATURE_LEVEL.streamsGroups);
    const classic = this.#classic.get(groupId);
    if (classic && classic.phase !== 'Empty')
      throw new KafkaError(
        'GROUP_ID_NOT_FOUND',
        `stop the members of ${groupId} that have group.protocol=classic`,
      );
    this.#classic.drop(groupId);
    const created = request.memberEpoch === JOIN_EPOCH ? this.#admit(image, groupId, client.owner) : [];
    checkMemberProtocol(image.groups.get(groupId), 'streams');
    const { records, reply } = this.#streams.heartbeat(after(image, created), request, client, now);
    return { records: [...created, ...records], reply };
  }

  /** Describes a streams group, including the changelog offsets that its members have reported. */
  describeStreams(image: MetadataImage, groupId: string): ReturnType<typeof describeStreamsGroup> {
    return describeStreamsGroup(image, groupId, this.#consumer.planner);
  }

  join(image: MetadataImage, joining: JoinContext, now: Now): Outcome {
    const { request } = joining;
    const { groupId } = request;
    checkJoin(request, this.#limits);
    checkLevel(image);
    checkMemberProtocol(image.groups.get(groupId), 'classic');
    if (this.#isServerAssigned(image, groupId)) return this.#joinAssigned(image, joining, now);
    const created = [
      ...this.#admit(image, groupId, joining.client.owner),
      ...withoutTopology(image, groupId),
    ];
    const outcome = this.#classic.act(image, groupId, now, (group) => group.join(joining, now.monotonicMs));
    // Write a new group to the metadata log at its first JoinGroup. Otherwise a group that never completes a
    // rebalance would use memory without counting towards the maximum number of groups.
    const isKept = this.#classic.get(groupId) !== undefined;
    return isKept ? { ...outcome, records: [...created, ...outcome.records] } : outcome;
  }

  #joinAssigned(image: MetadataImage, joining: JoinContext, now: Now): Outcome {
    const { request } = joining;
    try {
      const { records, reply } = this.#classicMembers.join(image, joining, now);
      return { records, responses: [{ to: request, response: reply }] };
    } catch (error) {
      if (!(error instanceof JoinRejection)) throw error;
      return { records: [], responses: [rejectedJoin(request, error)] };
    }
  }

  sync(image: MetadataImage, request: SyncGroupRequest, now: Now): Outcome {
    const { groupId } = request;
    checkNoShareGroup(image, groupId);
    if (this.#isServerAssigned(image, groupId))
      return {
        records: [],
        responses: [{ to: request, response: this.#classicMembers.sync(image, request) }],
      };
    return this.#classic.act(image, groupId, now, (group) => group.sync(request, now.monotonicMs));
  }

  /** Handles a classic-protocol Heartbeat. */
  classicHeartbeat(
    image: MetadataImage,
    request: HeartbeatRequest,
    client: ClientInfo,
    now: Now,
  ): Decision<HeartbeatResponse> {
    const { groupId } = request;
    checkNoShareGroup(image, groupId);
    const group = this.#classic.get(groupId);
    if (!group) return this.#classicMembers.heartbeat(image, request, client, now);
    group.heartbeat(request, now.monotonicMs);
    return { records: [], reply: { throttleTimeMs: 0, errorCode: ERROR_CODE.NONE } };
  }

  /** Handles LeaveGroup, which also removes members of the other protocols. Each member gets its own error code. */
  leave(image: MetadataImage, request: LeaveGroupRequest, now: Now): Outcome & { reply: LeaveGroupResponse } {
    const { groupId, members } = request;
    checkGroupId(groupId, this.#limits);
    checkNoShareGroup(image, groupId);
    const isServerAssigned = this.#isServerAssigned(image, groupId);
    const outcomes: Outcome[] = [];
    const left: string[] = [];
    const responses = members.map(({ memberId, groupInstanceId }) => {
      const named = { groupId, memberId, groupInstanceId };
      try {
        if (isServerAssigned) left.push(namedMember(image, named).memberId);
        else
          outcomes.push(
            this.#classic.act(image, groupId, now, (group) => group.leave(named, now.monotonicMs)),
          );
        return { memberId, groupInstanceId, errorCode: ERROR_CODE.NONE };
      } catch (error) {
        if (!(error instanceof KafkaError)) throw error;
        return { memberId, groupInstanceId, errorCode: error.errorCode };
      }
    });
    if (left.length > 0) {
      const records = this.#consumer.leave(image, groupId, left, now);
      outcomes.push({ records: this.#withDowngrade(image, groupId, records, now), responses: NO_RESPONSES });
    }
    return {
      // `outcomes` can have one element per leaving member. Each one that has records describes the group's
      // whole state at that point, so only the last of them is written.
      records: outcomes.findLast(({ records }) => records.length > 0)?.records ?? [],
      responses: outcomes.flatMap((outcome) => outcome.responses),
      reply: { throttleTimeMs: 0, errorCode: ERROR_CODE.NONE, members: responses },
    };
  }

  /** Called when the heartbeat connection of a consumer-protocol or share member closes. */
  disconnected(groupId: string, memberId: string, connectionId: number, now: Now): void {
    this.#consumer.disconnected(groupId, memberId, connectionId, now);
    for (const other of this.#others) other.disconnected(groupId, memberId, connectionId, now);
  }

  /** Returns the id of the newest connection on which a member has sent a kind of request, or -1. */
  newestConnectionId(groupId: string, memberId: string, kind: OrderedRequestKind): number {
    return Math.max(
      this.#consumer.newestConnectionId(groupId, memberId, kind),
      ...this.#others.map((other) => other.newestConnectionId(groupId, memberId, kind)),
      kind === 'commit' ? (this.#classic.get(groupId)?.lastCommitConnectionId(memberId) ?? -1) : -1,
    );
  }

  /** Drops a pending JoinGroup or SyncGroup request whose client has disconnected. */
  abandoned(image: MetadataImage, request: JoinGroupRequest | SyncGroupRequest, now: Now): Outcome {
    const { groupId } = request;
    if (!this.#classic.get(groupId)) return { records: [], responses: NO_RESPONSES };
    return this.#classic.act(image, groupId, now, (group) => group.abandoned(request, now.monotonicMs));
  }

  /** Validates an OffsetCommit request. Throws a `KafkaError` if the request fails as a whole. */
  commit(
    image: MetadataImage,
    request: OffsetCommitRequest,
    connection: Connection,
    now: Now,
    owner: string | null = null,
  ): CommitDecision {
    checkNoShareGroup(image, request.groupId);
    this.#consumer.checkOrder(request, connection);
    this.#classic.checkOrder(request, connection);
    const classic = this.#classic.get(request.groupId);
    if (classic) classic.checkCommit(request);
    else checkCommitter(image, request);
    const created = this.#admit(image, request.groupId, owner);
    return { ...decideCommit(image, request, now.wallMs, this.#limits), created };
  }

  /**
   * Validates a TxnOffsetCommit request. Membership is checked only if the producer identifies a member
   * (KIP-447).
   */
  commitInTransaction(
    image: MetadataImage,
    request: TxnOffsetCommitRequest,
    now: Now,
    owner: string | null,
  ): CommitDecision {
    const { groupId, generationIdOrMemberEpoch: generationId, memberId, groupInstanceId } = request;
    checkGroupId(groupId, this.#limits);
    checkNoShareGroup(image, groupId);
    const commit = {
      ...request,
      topics: request.topics.map((topic) => ({ topicId: ZERO_UUID, ...topic })),
    };
    if (generationId >= 0 || memberId !== '' || groupInstanceId !== null) {
      const classic = this.#classic.get(groupId);
      try {
        if (classic) classic.checkCommit(commit);
        else checkCommitter(image, commit);
      } catch (error) {
        // Producers do not understand STALE_MEMBER_EPOCH, so return the classic protocol's equivalent.
        if (error instanceof KafkaError && error.code === 'STALE_MEMBER_EPOCH')
          throw new KafkaError('ILLEGAL_GENERATION', error.message);
        throw error;
      }
    }
    const created = this.#admit(image, groupId, owner);
    return { ...decideCommit(image, commit, now.wallMs, this.#limits), created };
  }

  /** Processes the expired timeouts of all groups. It costs one comparison per member, so it can run often. */
  tick(image: MetadataImage, now: Now): Due[] {
    const due: Due[] = [];
    const stalledMs = this.#consumer.extendAfterStall(now.monotonicMs);
    for (const removal of this.#consumer.tick(image, now)) {
      const records = this.#withDowngrade(image, removal.groupId, removal.records, now);
      due.push({ ...removal, records, responses: NO_RESPONSES });
    }
    for (const other of this.#others)
      for (const removal of other.tick(image, now)) due.push({ ...removal, responses: NO_RESPONSES });
    // Normally only classic groups with an expired deadline are visited. If this node was paused or
    // overloaded, visit all of them and extend their deadlines by the length of the pause.
    for (const groupId of this.#classic.due(stalledMs > 0 ? Number.POSITIVE_INFINITY : now.monotonicMs)) {
      // A standby has replaced the group by a share group of its source.
      if (image.groups.get(groupId)?.kind === 'share') {
        due.push({ groupId, evictions: [], records: [], responses: this.reload(image, groupId, now) });
        continue;
      }
      let silent: string[] = [];
      const outcome = this.#classic.act(image, groupId, now, (group) => {
        group.extend(stalledMs);
        silent = group.tick(now.monotonicMs);
      });
      const evictions = silent.map((memberId) => ({ groupId, memberId, reason: 'session expired' as const }));
      const isQuiet = outcome.records.length + outcome.responses.length + evictions.length === 0;
      if (!isQuiet) due.push({ groupId, evictions, ...outcome });
    }
    return due;
  }

  /** Resets a classic group to its stored state after a failed append, and fails its pending requests. */
  reload(image: MetadataImage, groupId: string, now: Now): readonly DelayedResponse[] {
    const group = this.#classic.get(groupId);
    if (!group) return NO_RESPONSES;
    this.#classic.drop(groupId);
    const stored = image.groups.get(groupId);
    if (stored?.kind === 'classic' && stored.members.size > 0)
      this.#classic.load(groupId, stored, now, group);
    return group.rejectPending('COORDINATOR_NOT_AVAILABLE');
  }

  /** Returns the state of a classic group, or undefined if no such group is in memory. */
  phaseOf(groupId: string): Phase | undefined {
    return this.#classic.get(groupId)?.phase;
  }

  /** True while a streams group is in its initial rebalance delay. */
  isDelayed(groupId: string): boolean {
    return this.#consumer.planner.isDelayed(groupId);
  }

  /** Returns a group with its present members, which differ from the stored ones during a classic rebalance. */
  presentGroup(image: MetadataImage, groupId: string, now: Now): GroupImage | undefined {
    return this.#classic.present(image, groupId, now);
  }

  #admit(image: MetadataImage, groupId: string, owner: string | null = null): MetadataRecord[] {
    return admitGroup(image, groupId, owner, this.#limits);
  }

  #isServerAssigned(image: MetadataImage, groupId: string): boolean {
    return !this.#classic.get(groupId) && hasServerAssignedMembers(image.groups.get(groupId));
  }

  /**
   * Returns `records`. If they remove the last consumer-protocol member and classic members remain, adds the
   * records that convert the group to a classic group.
   */
  #withDowngrade(
    image: MetadataImage,
    groupId: string,
    records: MetadataRecord[],
    now: Now,
  ): MetadataRecord[] {
    const left = records.some(({ type }) => type === 'RemoveGroupMember') ? after(image, records) : undefined;
    const group = left?.groups.get(groupId);
    if (!left || !shouldDowngrade(group)) return records;
    const generation = image.groups.get(groupId)?.assignmentEpoch ?? group.assignmentEpoch;
    const downgrade = toClassicGroup(left, group, generation);
    this.#classic.load(groupId, after(left, downgrade).groups.get(groupId), now);
    this.#consumer.forget(groupId);
    return [...records, ...downgrade];
  }
}

/** Returns the record that removes the topology of an empty streams group, so that consumers can join it. */
const withoutTopology = (image: MetadataImage, groupId: string): MetadataRecord[] =>
  image.groups.get(groupId)?.topology ? [{ type: 'GroupTopology', groupId, topology: null }] : [];
