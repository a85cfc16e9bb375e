/**
 * A model of a KIP-848 group coordinator. It assigns round-robin, grants a partition only when it has no
 * owner, and advances a member's epoch once the member has released its revoked partitions.
 */

import { ERROR_CODE } from '../../../../src/core/protocol/errors/errors.ts';
import type {
  ConsumerGroupHeartbeatRequest,
  ConsumerGroupHeartbeatResponse,
} from '../../../../src/core/protocol/messages/consumer-group-heartbeat.ts';

interface Member {
  readonly id: string;
  epoch: number;
  topics: readonly string[];
  /** The partitions that the member may use until it reports them as released. */
  granted: Set<string>;
  lastHeartbeatMs: number;
  /** The assignment last sent to the member. */
  sentAssignment: string | undefined;
}

const ERROR_RESPONSE: ConsumerGroupHeartbeatResponse = {
  throttleTimeMs: 0,
  errorCode: 0,
  errorMessage: null,
  memberId: null,
  memberEpoch: 0,
  heartbeatIntervalMs: 0,
  assignment: null,
  sessionTimeoutMs: -1,
  disconnectGraceMs: -1,
};

export class FakeCoordinator {
  readonly members = new Map<string, Member>();
  readonly committed = new Map<string, { offset: number; leaderEpoch: number; metadata: string | null }>();
  heartbeatIntervalMs = 100;
  sessionTimeoutMs = 1_000;
  disconnectGraceMs = 300;
  #epoch = 0;

  /** Returns the partitions of a topic, as `topicId:partition`. */
  readonly #partitionsOf: (topic: string) => readonly string[];

  constructor(partitionsOf: (topic: string) => readonly string[]) {
    this.#partitionsOf = partitionsOf;
  }

  heartbeat(request: ConsumerGroupHeartbeatRequest, nowMs: number): ConsumerGroupHeartbeatResponse {
    this.expire(nowMs);
    const { memberId, memberEpoch, subscribedTopicNames, topicPartitions } = request;
    let member = this.members.get(memberId);
    if (memberEpoch < 0) {
      if (this.members.delete(memberId)) this.#epoch++;
      return { ...ERROR_RESPONSE, memberId, memberEpoch };
    }
    if (memberEpoch === 0) {
      member = {
        id: memberId,
        epoch: 0,
        topics: subscribedTopicNames ?? [],
        granted: new Set(),
        lastHeartbeatMs: nowMs,
        sentAssignment: '?',
      };
      this.members.set(memberId, member);
      this.#epoch++;
    }
    if (member === undefined) return { ...ERROR_RESPONSE, errorCode: ERROR_CODE.UNKNOWN_MEMBER_ID };
    if (memberEpoch > member.epoch) return { ...ERROR_RESPONSE, errorCode: ERROR_CODE.FENCED_MEMBER_EPOCH };
    member.lastHeartbeatMs = nowMs;
    if (subscribedTopicNames !== null && subscribedTopicNames.join() !== member.topics.join()) {
      member.topics = subscribedTopicNames;
      this.#epoch++;
    }
    if (topicPartitions !== null) this.#report(member, topicPartitions);
    return this.#respond(member, subscribedTopicNames !== null);
  }

  expire(nowMs: number): void {
    for (const member of this.members.values()) {
      if (nowMs - member.lastHeartbeatMs <= this.sessionTimeoutMs) continue;
      this.members.delete(member.id);
      this.#epoch++;
    }
  }

  /**
   * Validates a commit. Epoch -1 is allowed only for an empty group; otherwise the member id and epoch must
   * be current.
   */
  checkCommit(memberId: string, epoch: number): number {
    if (epoch < 0) return this.members.size === 0 ? 0 : ERROR_CODE.UNKNOWN_MEMBER_ID;
    return this.#checkMember(memberId, epoch);
  }

  /** Validates an OffsetFetch request. Membership is checked only if the request has a member id. */
  checkFetch(memberId: string | null | undefined, epoch: number): number {
    return memberId ? this.#checkMember(memberId, epoch) : 0;
  }

  #checkMember(memberId: string, epoch: number): number {
    const member = this.members.get(memberId);
    if (member === undefined) return ERROR_CODE.UNKNOWN_MEMBER_ID;
    return epoch === member.epoch ? 0 : ERROR_CODE.STALE_MEMBER_EPOCH;
  }

  #report(member: Member, owned: readonly { topicId: string; partitions: number[] }[]): void {
    const reported = new Set(owned.flatMap((t) => t.partitions.map((p) => `${t.topicId}:${p}`)));
    const target = this.#target(member);
    // Release partitions that the member neither reports as owned nor has in its target assignment.
    for (const id of member.granted) if (!reported.has(id) && !target.has(id)) member.granted.delete(id);
    // Resend the assignment until the member reports all granted partitions as owned.
    if ([...member.granted].some((id) => !reported.has(id))) member.sentAssignment = undefined;
  }

  #target(member: Member): Set<string> {
    const members = [...this.members.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
    const target = new Set<string>();
    const topics = [...new Set(members.flatMap(({ topics }) => topics))].sort();
    for (const topic of topics) {
      const subscribed = members.filter(({ topics }) => topics.includes(topic));
      this.#partitionsOf(topic).forEach((id, i) => {
        if (subscribed[i % subscribed.length] === member) target.add(id);
      });
    }
    return target;
  }

  #respond(member: Member, full: boolean): ConsumerGroupHeartbeatResponse {
    const target = this.#target(member);
    const mustGiveUp = [...member.granted].some((id) => !target.has(id));
    if (!mustGiveUp) {
      member.epoch = this.#epoch;
      for (const id of target) {
        const taken = [...this.members.values()].some((other) => other !== member && other.granted.has(id));
        if (!taken) member.granted.add(id);
      }
    }
    const assigned = [...member.granted].filter((id) => target.has(id)).sort();
    const text = assigned.join();
    const changed = text !== member.sentAssignment || full;
    member.sentAssignment = text;
    return {
      ...ERROR_RESPONSE,
      memberId: member.id,
      memberEpoch: member.epoch,
      heartbeatIntervalMs: this.heartbeatIntervalMs,
      sessionTimeoutMs: this.sessionTimeoutMs,
      disconnectGraceMs: this.disconnectGraceMs,
      assignment: changed ? { topicPartitions: byTopic(assigned) } : null,
    };
  }
}

function byTopic(ids: readonly string[]): { topicId: string; partitions: number[] }[] {
  const topics = new Map<string, number[]>();
  for (const id of ids) {
    const [topicId = '', partition] = id.split(':');
    topics.set(topicId, [...(topics.get(topicId) ?? []), Number(partition)]);
  }
  return [...topics].map(([topicId, partitions]) => ({ topicId, partitions }));
}
