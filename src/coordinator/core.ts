/**
 * All rules of groups, pure and synchronous. A request and an image yield records and a reply; the caller makes
 * the records durable before it sends the reply. This object keeps only state that can be lost with the
 * coordinator: when each member was last heard, and classic members that wait for each other.
 *
 * A group is of one of two kinds. The coordinator assigns the partitions of most groups (`consumer/`, KIP-848);
 * members of the classic protocol may take part in them. `streams/` makes such a group of the tasks of Kafka Streams.
 * A group of classic members alone assigns for itself (`classic/`). `migration.ts` leads from one kind to the other.
 *
 * The caller passes the image with everything appended, committed or not. So decisions can build on each
 * other at once, and their replies leave in the order of the log.
 */

import type { MetadataImage } from '../metadata/image.ts';
import type { MetadataRecord } from '../metadata/records.ts';
import { codeOf, ERROR_CODE, KafkaError } from '../protocol/errors.ts';
import { FEATURE_LEVEL } from '../protocol/feature-levels.ts';
import type {
  ConsumerGroupHeartbeatRequest,
  ConsumerGroupHeartbeatResponse,
} from '../protocol/messages/consumer-group-heartbeat.ts';
import type { HeartbeatRequest, HeartbeatResponse } from '../protocol/messages/heartbeat.ts';
import type { JoinGroupRequest } from '../protocol/messages/join-group.ts';
import type { LeaveGroupRequest, LeaveGroupResponse } from '../protocol/messages/leave-group.ts';
import type { OffsetCommitRequest } from '../protocol/messages/offset-commit.ts';
import type {
  StreamsGroupHeartbeatRequest,
  StreamsGroupHeartbeatResponse,
} from '../protocol/messages/streams-group-heartbeat.ts';
import type { SyncGroupRequest } from '../protocol/messages/sync-group.ts';
import type { TxnOffsetCommitRequest } from '../protocol/messages/txn-offset-commit.ts';
import { ZERO_UUID } from '../protocol/uuid.ts';
import { type Answer, refusedJoin } from './classic/answers.ts';
import type { Phase } from './classic/classic-group.ts';
import { ClassicGroups, type Outcome } from './classic/classic-groups.ts';
import { type Joining, JoinRefusal } from './classic/joining.ts';
import { ClassicMembers, memberOf } from './consumer/classic-members.ts';
import { ConsumerGroups, type Eviction } from './consumer/consumer-groups.ts';
import type { Predecessor } from './consumer/sessions.ts';
import type { MayKnow } from './consumer/topic-patterns.ts';
import type { ClientInfo, Decision, Now } from './decision.ts';
import type { GroupLimits } from './limits.ts';
import { isClassicAgain, toClassicGroup, toConsumerGroup } from './migration.ts';
import { checkCommitter, decideCommit } from './offsets.ts';
import { StreamsGroups } from './streams/streams-groups.ts';
import { admitGroup, checkGroupId, checkJoin, JOIN_EPOCH } from './validate.ts';

/** Time has passed, and this became due in one group: members are removed, records written, waiting members answered. */
export interface Due extends Outcome {
  readonly groupId: string;
  readonly evictions: readonly Eviction[];
}

/** The accepted commits and the response. The records in `created` go before the commits, if there are any. */
type CommitDecision = ReturnType<typeof decideCommit> & { readonly created: readonly MetadataRecord[] };

const NOTHING: readonly Answer[] = [];

export class GroupCoordinatorCore {
  readonly #limits: GroupLimits;
  readonly #consumer: ConsumerGroups;
  readonly #classicMembers: ClassicMembers;
  readonly #classic: ClassicGroups;
  readonly #streams: StreamsGroups;

  constructor(limits: GroupLimits, mayKnow?: MayKnow) {
    this.#limits = limits;
    this.#consumer = new ConsumerGroups(limits, mayKnow);
    this.#classicMembers = new ClassicMembers(this.#consumer);
    this.#classic = new ClassicGroups(limits);
    this.#streams = new StreamsGroups(limits, this.#consumer);
  }

  /** Starts afresh as the active controller. Every member of the image gets time to send a heartbeat. */
  reset(image: MetadataImage, now: Now, predecessor: Predecessor = 'unknown'): void {
    this.#consumer.reset(image, now, predecessor);
    this.#classic.reset(image, now);
  }

  /** A heartbeat of the consumer protocol. The answers are to classic members that now have to join anew. */
  heartbeat(
    image: MetadataImage,
    request: ConsumerGroupHeartbeatRequest,
    client: ClientInfo,
    now: Now,
  ): Decision<ConsumerGroupHeartbeatResponse> & { readonly answers: readonly Answer[] } {
    const { groupId } = request;
    if (!client.heedsTimeouts) checkLevel(image);
    if (image.groups.get(groupId)?.topology) throw new KafkaError('GROUP_ID_NOT_FOUND', ofStreams(groupId));
    const classic = this.#classic.get(groupId);
    if (!classic || classic.phase === 'Empty') {
      const created = request.memberEpoch === JOIN_EPOCH ? this.#admit(image, groupId, client.owner) : [];
      this.#classic.drop(groupId);
      const decision = this.#consumer.heartbeat(image, request, client, now);
      const records = this.#settle(image, groupId, decision.records, now);
      return { ...decision, records: [...created, ...records], answers: NOTHING };
    }
    checkGroupId(groupId, this.#limits);
    if (request.memberEpoch !== JOIN_EPOCH) throw new KafkaError('UNKNOWN_MEMBER_ID');
    const takeover = toConsumerGroup(image, groupId, classic.state, now);
    const taken = after(image, takeover);
    const { records, reply } = this.#consumer.heartbeat(taken, request, client, now);
    this.#consumer.expect(taken, groupId, now);
    this.#classic.drop(groupId);
    return { records: [...takeover, ...records], reply, answers: classic.dissolve('REBALANCE_IN_PROGRESS') };
  }

  /** A heartbeat of Kafka Streams (KIP-1071). */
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
    const begun = [...created, ...this.#streams.begin(image, request)];
    const { records, reply } = this.#streams.heartbeat(after(image, begun), request, client, now);
    return { records: [...begun, ...records], reply };
  }

  join(image: MetadataImage, joining: Joining, now: Now): Outcome {
    const { request } = joining;
    const { groupId } = request;
    checkJoin(request, this.#limits);
    checkLevel(image);
    if (image.groups.get(groupId)?.topology)
      throw new KafkaError('INCONSISTENT_GROUP_PROTOCOL', ofStreams(groupId));
    if (this.#isAssignedHere(image, groupId)) return this.#joinAssigned(image, joining, now);
    const created = this.#admit(image, groupId, joining.client.owner);
    const outcome = this.#classic.act(image, groupId, now, (group) => group.join(joining, now.monotonicMs));
    // The group is stored at its first join, so that the limits also count those that never complete a generation.
    const isKept = this.#classic.get(groupId) !== undefined;
    return isKept ? { ...outcome, records: [...created, ...outcome.records] } : outcome;
  }

  #joinAssigned(image: MetadataImage, joining: Joining, now: Now): Outcome {
    const { request } = joining;
    try {
      const { records, reply } = this.#classicMembers.join(image, joining, now);
      return { records, answers: [{ to: request, response: reply }] };
    } catch (error) {
      if (!(error instanceof JoinRefusal)) throw error;
      return { records: [], answers: [refusedJoin(request, error)] };
    }
  }

  sync(image: MetadataImage, request: SyncGroupRequest, now: Now): Outcome {
    const { groupId } = request;
    if (this.#isAssignedHere(image, groupId))
      return { records: [], answers: [{ to: request, response: this.#classicMembers.sync(image, request) }] };
    return this.#classic.act(image, groupId, now, (group) => group.sync(request, now.monotonicMs));
  }

  /** A heartbeat of the classic protocol. */
  classicHeartbeat(
    image: MetadataImage,
    request: HeartbeatRequest,
    client: ClientInfo,
    now: Now,
  ): Decision<HeartbeatResponse> {
    const { groupId } = request;
    const group = this.#classic.get(groupId);
    if (!group) return this.#classicMembers.heartbeat(image, request, client, now);
    group.heartbeat(request, now.monotonicMs);
    return { records: [], reply: { throttleTimeMs: 0, errorCode: ERROR_CODE.NONE } };
  }

  /** Removes members of the classic protocol, each with an answer of its own. */
  leave(image: MetadataImage, request: LeaveGroupRequest, now: Now): Outcome & { reply: LeaveGroupResponse } {
    const { groupId, members } = request;
    checkGroupId(groupId, this.#limits);
    const isAssignedHere = this.#isAssignedHere(image, groupId);
    const outcomes: Outcome[] = [];
    const left: string[] = [];
    const answers = members.map(({ memberId, groupInstanceId }) => {
      const named = { groupId, memberId, groupInstanceId };
      try {
        if (isAssignedHere) left.push(memberOf(image, named).memberId);
        else
          outcomes.push(
            this.#classic.act(image, groupId, now, (group) => group.leave(named, now.monotonicMs)),
          );
        return { memberId, groupInstanceId, errorCode: ERROR_CODE.NONE };
      } catch (error) {
        return { memberId, groupInstanceId, errorCode: codeOf(error) };
      }
    });
    if (left.length > 0) {
      const records = this.#consumer.leave(image, groupId, left, now);
      outcomes.push({ records: this.#settle(image, groupId, records, now), answers: NOTHING });
    }
    return {
      // The last records describe the whole group.
      records: outcomes.findLast(({ records }) => records.length > 0)?.records ?? [],
      answers: outcomes.flatMap((outcome) => outcome.answers),
      reply: { throttleTimeMs: 0, errorCode: ERROR_CODE.NONE, members: answers },
    };
  }

  /** Notes that the connection on which a member of the consumer protocol sent its heartbeats has ended. */
  disconnected(groupId: string, memberId: string, connectionId: number, now: Now): void {
    this.#consumer.disconnected(groupId, memberId, connectionId, now);
  }

  /** Notes that nobody waits for the answer to a request any more. */
  abandoned(image: MetadataImage, request: JoinGroupRequest | SyncGroupRequest, now: Now): Outcome {
    const { groupId } = request;
    if (!this.#classic.get(groupId)) return { records: [], answers: NOTHING };
    return this.#classic.act(image, groupId, now, (group) => group.abandoned(request, now.monotonicMs));
  }

  /** Decides which commits of a request to accept. Throws a `KafkaError` when it refuses all of them. */
  commit(
    image: MetadataImage,
    request: OffsetCommitRequest,
    connectionId: number,
    now: Now,
    owner: string | null = null,
  ): CommitDecision {
    this.#consumer.checkOrder(request, connectionId);
    this.#classic.checkOrder(request, connectionId);
    const classic = this.#classic.get(request.groupId);
    if (classic) classic.checkCommit(request);
    else checkCommitter(image, request);
    const created = this.#admit(image, request.groupId, owner);
    return { ...decideCommit(image, request, now.wallMs, this.#limits), created };
  }

  /** The same for offsets of a transaction. Its producer may name no member, and is not checked then (KIP-447). */
  commitInTransaction(
    image: MetadataImage,
    request: TxnOffsetCommitRequest,
    now: Now,
    owner: string | null,
  ): CommitDecision {
    const { groupId, generationId, memberId, groupInstanceId } = request;
    const commit = {
      ...request,
      generationIdOrMemberEpoch: generationId,
      topics: request.topics.map(byName),
    };
    if (generationId >= 0 || memberId !== '' || groupInstanceId !== null) {
      const classic = this.#classic.get(groupId);
      try {
        if (classic) classic.checkCommit(commit);
        else checkCommitter(image, commit);
      } catch (error) {
        // Producers do not know the epochs of the consumer protocol.
        if (error instanceof KafkaError && error.code === 'STALE_MEMBER_EPOCH')
          throw new KafkaError('ILLEGAL_GENERATION', error.message);
        throw error;
      }
    }
    const created = this.#admit(image, groupId, owner);
    return { ...decideCommit(image, commit, now.wallMs, this.#limits), created };
  }

  /** Does what has become due, group by group. Call it often; it costs a comparison per member. */
  tick(image: MetadataImage, now: Now): Due[] {
    const due: Due[] = [];
    const stalledMs = this.#consumer.forgiveStall(now.monotonicMs);
    for (const removal of this.#consumer.tick(image, now)) {
      const records = this.#settle(image, removal.groupId, removal.records, now);
      due.push({ ...removal, records, answers: NOTHING });
    }
    // After a stall, all groups grant their members more time.
    for (const groupId of this.#classic.due(stalledMs > 0 ? Number.POSITIVE_INFINITY : now.monotonicMs)) {
      let silent: string[] = [];
      const outcome = this.#classic.act(image, groupId, now, (group) => {
        group.extend(stalledMs);
        silent = group.tick(now.monotonicMs);
      });
      const evictions = silent.map((memberId) => ({ groupId, memberId, reason: 'session expired' as const }));
      const isQuiet = outcome.records.length + outcome.answers.length + evictions.length === 0;
      if (!isQuiet) due.push({ groupId, evictions, ...outcome });
    }
    return due;
  }

  /** Forgets what could not be stored: the group goes on from what is. */
  reload(image: MetadataImage, groupId: string, now: Now): readonly Answer[] {
    const group = this.#classic.get(groupId);
    if (!group) return NOTHING;
    this.#classic.drop(groupId);
    const stored = image.groups.get(groupId);
    if (stored?.classic && stored.members.size > 0) this.#classic.load(groupId, stored, now, group);
    return group.dissolve('COORDINATOR_NOT_AVAILABLE');
  }

  /** Tells what the members of a group that assigns for itself are doing. */
  phaseOf(groupId: string): Phase | undefined {
    return this.#classic.get(groupId)?.phase;
  }

  #admit(image: MetadataImage, groupId: string, owner: string | null = null): MetadataRecord[] {
    return admitGroup(image, groupId, owner, this.#limits);
  }

  #isAssignedHere(image: MetadataImage, groupId: string): boolean {
    const group = image.groups.get(groupId);
    return !this.#classic.get(groupId) && !!group && group.classic === null && group.members.size > 0;
  }

  /** Lets classic members assign for themselves again when the last other one has left with these records. */
  #settle(image: MetadataImage, groupId: string, records: MetadataRecord[], now: Now): MetadataRecord[] {
    const left = records.some(({ type }) => type === 'RemoveGroupMember') ? after(image, records) : undefined;
    const group = left?.groups.get(groupId);
    if (!left || !isClassicAgain(group)) return records;
    const generation = image.groups.get(groupId)?.assignmentEpoch ?? group.assignmentEpoch;
    const handover = toClassicGroup(left, group, generation);
    this.#classic.load(groupId, after(left, handover).groups.get(groupId), now);
    this.#consumer.forget(groupId);
    return [...records, ...handover];
  }
}

/** Members of Kafka's own clients cannot be stored while nodes of an older release take part. They ask again. */
function checkLevel({ catalogueLevel }: MetadataImage, since = FEATURE_LEVEL.classicGroups): void {
  if (catalogueLevel >= since) return;
  const message = `such clients join groups once all nodes are upgraded (catalogue level ${since})`;
  throw new KafkaError('COORDINATOR_NOT_AVAILABLE', message);
}

const ofStreams = (groupId: string) =>
  `the members of ${groupId} are Kafka Streams with group.protocol=streams: stop them first`;

const byName = <Topic extends object>(topic: Topic) => ({ ...topic, topicId: ZERO_UUID });

/** The image as it will be with these records. */
const after = (image: MetadataImage, records: readonly MetadataRecord[]): MetadataImage =>
  image.apply(records, image.index + 1);
