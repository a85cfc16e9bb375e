/**
 * Simulates the environment of the coordinator core: well-behaved members, a network that delays and drops
 * messages, a metadata log that commits late, and coordinator failovers. Every event is a method call, so a
 * property test can choose their order.
 */

import { GroupCoordinatorCore } from '../../../../src/core/cluster/coordinator/core.ts';
import { stateOf } from '../../../../src/core/cluster/coordinator/describe.ts';
import { GROUP_LIMITS, type GroupLimits } from '../../../../src/core/cluster/coordinator/limits.ts';
import { parseKey, toKeys, toTopics } from '../../../../src/core/cluster/coordinator/partitions.ts';
import type { MetadataRecord } from '../../../../src/core/cluster/metadata/records.ts';
import { uuidFromBytes } from '../../../../src/core/protocol/bytes/uuid.ts';
import { KafkaError } from '../../../../src/core/protocol/errors/errors.ts';
import type {
  ConsumerGroupHeartbeatRequest,
  ConsumerGroupHeartbeatResponse,
} from '../../../../src/core/protocol/messages/consumer-group-heartbeat.ts';
import type { OffsetCommitRequest } from '../../../../src/core/protocol/messages/offset-commit.ts';
import { EMPTY_IMAGE } from '../../../../src/node/metadata.ts';

const GROUP = 'g';
const REBALANCE_TIMEOUT_MS = 6_500;
/** The time for which a process retries while its instance id is in use. */
const TAKEOVER_TIMEOUT_MS = 8_000;

export interface WorldMember {
  readonly id: string;
  readonly instanceId: string | null;
  readonly startedMs: number;
  readonly names: string[];
  alive: boolean;
  epoch: number;
  /** The partitions that the member is consuming. */
  readonly owned: Set<string>;
  /** The owned partitions that the member must still revoke. */
  readonly releasing: Set<string>;
  readonly positions: Map<string, number>;
  /** The send time of the last request that got a response. */
  lastContactMs: number;
  inFlight: number | undefined;
  /** A member retries on a new connection after a timeout. */
  connectionId: number;
  committing: boolean;
  sendFull: boolean;
  reported: string;
}

interface Sent<Request> {
  readonly member: WorldMember;
  readonly connectionId: number;
  /** The destination. A request in flight during a failover does not reach the new coordinator. */
  readonly coordinator: GroupCoordinatorCore;
  readonly request: Request;
}

interface Message extends Sent<ConsumerGroupHeartbeatRequest> {
  readonly id: number;
  readonly sentMs: number;
}

interface DelayedResponse extends Message {
  readonly response?: ConsumerGroupHeartbeatResponse;
  readonly error?: KafkaError;
}

interface Pending {
  readonly records: readonly MetadataRecord[];
  readonly then: () => void;
}

export class GroupWorld {
  nowMs = 1_000;
  committed = EMPTY_IMAGE;
  speculative = EMPTY_IMAGE;
  /** The session is short enough for absent static members to expire while the group stabilizes. */
  readonly limits: GroupLimits = { ...GROUP_LIMITS, groupConsumerSessionTimeoutMs: 10_000 };
  readonly members: WorldMember[] = [];
  requests: Message[] = [];
  responses: DelayedResponse[] = [];
  commits: Sent<OffsetCommitRequest>[] = [];
  recordsWritten = 0;
  #pending: Pending[] = [];
  #core = new GroupCoordinatorCore(this.limits);
  #nextId = 1;
  #nextMessage = 1;
  #nextConnection = 1;
  #topicSeq = 0;

  constructor() {
    this.#core.reset(this.committed, this.#now());
  }

  // ---------------------------------------------------------------- time and coordinator

  advance(ms: number): void {
    for (let left = ms; left > 0; left -= 100) {
      this.nowMs += Math.min(100, left);
      for (const { records } of this.#core.tick(this.speculative, this.#now()))
        this.#propose(records, () => {});
      for (const member of this.members) this.#rejoinIfSessionExpired(member);
    }
  }

  commit(count: number): void {
    for (const { records, then } of this.#pending.splice(0, count)) {
      if (records.length > 0) this.committed = this.committed.apply(records, this.committed.index + 1);
      this.#checkOffsets();
      then();
    }
  }

  /** Replaces the coordinator. The old one can no longer confirm its leadership, so it stops responding. */
  failover(): void {
    this.#pending = [];
    this.speculative = this.committed;
    this.#core = new GroupCoordinatorCore(this.limits);
    this.#core.reset(this.committed, this.#now());
  }

  // ---------------------------------------------------------------- topics

  setTopic(name: string, partitions: number): void {
    const topic = this.speculative.topicByName(name);
    const records: MetadataRecord[] = [];
    const id = topic?.id ?? uuidFromBytes(new Uint8Array(16).fill(++this.#topicSeq));
    if (!topic) records.push({ type: 'Topic', name, topicId: id });
    for (let partition = topic?.partitions.length ?? 0; partition < partitions; partition++) {
      const epochs = { leader: 1, leaderEpoch: 0, partitionEpoch: 0, reassignment: null };
      records.push({
        type: 'Partition',
        topicId: id,
        partition,
        replicas: [1],
        isr: [1],
        elr: [],
        ...epochs,
      });
    }
    this.#propose(records, () => {});
  }

  deleteTopic(name: string): void {
    const topic = this.speculative.topicByName(name);
    if (topic) this.#propose([{ type: 'RemoveTopic', topicId: topic.id }], () => {});
  }

  // ---------------------------------------------------------------- members

  /** Starts a member process. Several processes may have the same instance id. */
  addMember(names: string[], instanceId: string | null = null): WorldMember {
    const member: WorldMember = {
      id: `m${this.#nextId++}`,
      instanceId,
      startedMs: this.nowMs,
      names: [...names],
      alive: true,
      epoch: 0,
      owned: new Set(),
      releasing: new Set(),
      positions: new Map(),
      lastContactMs: this.nowMs,
      inFlight: undefined,
      connectionId: this.#nextConnection++,
      committing: false,
      sendFull: true,
      reported: '',
    };
    this.members.push(member);
    return member;
  }

  subscribe(member: WorldMember, names: string[]): void {
    member.names.splice(0, member.names.length, ...names);
    member.sendFull = true;
  }

  crash(member: WorldMember): void {
    member.alive = false;
    this.#abandon(member);
  }

  /** Reports the member's closed connection to the coordinator. */
  disconnect(member: WorldMember): void {
    this.#core.disconnected(GROUP, member.id, member.connectionId, this.#now());
  }

  /** Leaves the group. A static member leaves only temporarily. */
  leave(member: WorldMember): void {
    if (!member.alive) return;
    this.crash(member);
    const memberEpoch = member.instanceId === null ? -1 : -2;
    if (member.epoch > 0) this.#send(member, { ...this.#request(member), memberEpoch });
  }

  heartbeat(member: WorldMember): void {
    if (!member.alive || member.inFlight !== undefined) return;
    member.inFlight = this.#send(member, this.#request(member));
    member.sendFull = false;
  }

  /** Times out the member's requests. They may still arrive, but their responses are ignored. */
  timeOut(member: WorldMember): void {
    member.inFlight = undefined;
    member.committing = false;
    member.sendFull = true;
    member.connectionId = this.#nextConnection++;
  }

  finishRelease(member: WorldMember): void {
    for (const key of member.releasing) member.owned.delete(key);
    member.releasing.clear();
  }

  sendCommit(member: WorldMember): void {
    const topics = this.#consume(member);
    if (!member.alive || topics.length === 0 || member.committing) return;
    member.committing = true;
    const ids = { groupId: GROUP, memberId: member.id, groupInstanceId: member.instanceId };
    this.commits.push(this.#sent(member, { ...ids, generationIdOrMemberEpoch: member.epoch, topics }));
  }

  // ---------------------------------------------------------------- network

  deliverRequest(index: number): void {
    const [message] = this.requests.splice(index % Math.max(1, this.requests.length), 1);
    if (!message) return;
    const client = {
      clientId: 'test',
      clientHost: 'here',
      connectionId: message.connectionId,
      usesServerTimeouts: true,
    };
    if (message.coordinator !== this.#core) return;
    try {
      const { records, reply } = this.#core.heartbeat(this.speculative, message.request, client, this.#now());
      this.#propose(records, () => this.responses.push({ ...message, response: reply }));
    } catch (error) {
      if (!(error instanceof KafkaError)) throw error;
      this.responses.push({ ...message, error });
    }
  }

  deliverResponse(index: number): void {
    const [delayed] = this.responses.splice(index % Math.max(1, this.responses.length), 1);
    if (!delayed) return;
    const { member, id, sentMs, response, error } = delayed;
    if (!member.alive || member.inFlight !== id) return;
    member.inFlight = undefined;
    if (!response) {
      const isTooLate = this.nowMs >= member.startedMs + TAKEOVER_TIMEOUT_MS;
      const isReplaced = error?.code === 'FENCED_INSTANCE_ID';
      if (isReplaced || (error?.code === 'UNRELEASED_INSTANCE_ID' && isTooLate)) this.crash(member);
      else this.#rejoin(member);
      return;
    }
    member.lastContactMs = sentMs;
    member.epoch = response.memberEpoch;
    const { topicPartitions } = delayed.request;
    if (topicPartitions) member.reported = JSON.stringify(topicPartitions);
    if (response.assignment) this.#take(member, toKeys(response.assignment.topicPartitions));
  }

  deliverCommit(index: number): void {
    const [commit] = this.commits.splice(index % Math.max(1, this.commits.length), 1);
    if (!commit) return;
    const { member, connectionId, coordinator, request } = commit;
    if (member.connectionId === connectionId) member.committing = false;
    if (coordinator !== this.#core) return;
    try {
      const { commits } = this.#core.commit(this.speculative, request, { connectionId }, this.#now());
      if (commits.length > 0) this.#propose([{ type: 'GroupOffsets', groupId: GROUP, commits }], () => {});
    } catch (error) {
      if (!(error instanceof KafkaError)) throw error;
    }
  }

  // ---------------------------------------------------------------- invariants

  checkOwnership(): void {
    const owners = new Map<string, string>();
    for (const member of this.members) {
      for (const key of member.owned) {
        const other = owners.get(key);
        if (other) throw new Error(`${key} is consumed by ${other} and ${member.id} at ${this.nowMs}`);
        owners.set(key, member.id);
      }
    }
  }

  /** Runs without faults for `ms` milliseconds. */
  settle(ms: number): void {
    for (const end = this.nowMs + ms; this.nowMs < end;) {
      for (const member of this.members) this.finishRelease(member);
      for (const member of this.members) this.heartbeat(member);
      while (this.requests.length > 0) this.deliverRequest(0);
      this.commit(Number.POSITIVE_INFINITY);
      while (this.responses.length > 0) this.deliverResponse(0);
      for (const member of this.members) if (member.inFlight !== undefined) this.timeOut(member);
      this.checkOwnership();
      this.advance(200);
      this.commit(Number.POSITIVE_INFINITY);
    }
  }

  /**
   * Returns why the group is not stable, or undefined if every partition has one owner and the assignment is
   * balanced.
   */
  unsettled(): string | undefined {
    const alive = this.members.filter(({ alive }) => alive);
    const group = this.committed.groups.get(GROUP);
    if (alive.length === 0)
      return group && group.members.size > 0 ? 'dead processes are still members' : undefined;
    if (!group || stateOf(group) !== 'Stable') return `state ${group && stateOf(group)}`;
    const wanted = new Set<string>();
    for (const { names } of alive) {
      for (const topic of names.map((name) => this.committed.topicByName(name))) {
        for (const { partition } of topic?.partitions ?? []) wanted.add(`${topic?.id}:${partition}`);
      }
    }
    const owned = alive.flatMap((member) => [...member.owned]);
    if (owned.length !== wanted.size || !owned.every((key) => wanted.has(key)))
      return `owned ${owned.join()} of ${[...wanted].join()}`;
    const equal = new Set(alive.map(({ names }) => [...names].sort().join())).size === 1;
    const loads = alive.map((member) => member.owned.size);
    if (equal && Math.max(...loads) - Math.min(...loads) > 1) return `uneven: ${loads.join()}`;
    return undefined;
  }

  // ---------------------------------------------------------------- internals

  #now() {
    return { monotonicMs: this.nowMs, wallMs: this.nowMs };
  }

  #propose(records: readonly MetadataRecord[], then: () => void): void {
    if (records.length > 0) {
      this.speculative = this.speculative.apply(records, this.speculative.index + 1);
      this.recordsWritten += records.length;
    }
    if (records.length === 0 && this.#pending.length === 0) then();
    else this.#pending.push({ records, then });
  }

  #request(member: WorldMember): ConsumerGroupHeartbeatRequest {
    const joining = member.epoch === 0;
    const full = joining || member.sendFull;
    const owned = joining ? [] : toTopics(member.owned);
    return {
      groupId: GROUP,
      memberId: member.id,
      memberEpoch: member.epoch,
      instanceId: member.instanceId,
      rackId: null,
      rebalanceTimeoutMs: full ? REBALANCE_TIMEOUT_MS : -1,
      subscribedTopicNames: full ? [...member.names] : null,
      serverAssignor: null,
      topicPartitions: full || JSON.stringify(owned) !== member.reported ? owned : null,
    };
  }

  #send(member: WorldMember, request: ConsumerGroupHeartbeatRequest): number {
    const id = this.#nextMessage++;
    this.requests.push({ id, sentMs: this.nowMs, ...this.#sent(member, request) });
    return id;
  }

  #sent<Request>(member: WorldMember, request: Request): Sent<Request> {
    return { member, connectionId: member.connectionId, coordinator: this.#core, request };
  }

  #take(member: WorldMember, assigned: Set<string>): void {
    for (const key of assigned) {
      member.releasing.delete(key);
      if (member.owned.has(key)) continue;
      member.owned.add(key);
      const { topicId, partition } = parseKey(key);
      const committed = this.committed.groups.get(GROUP)?.offsets.get(topicId)?.get(partition)?.offset ?? 0;
      member.positions.set(key, committed);
    }
    for (const key of member.owned) if (!assigned.has(key)) member.releasing.add(key);
  }

  #consume(member: WorldMember): OffsetCommitRequest['topics'] {
    for (const key of member.owned) member.positions.set(key, (member.positions.get(key) ?? 0) + 1);
    return toTopics(member.owned).map(({ topicId, partitions }) => ({
      topicId,
      partitions: partitions.map((partitionIndex) => ({
        partitionIndex,
        committedOffset: member.positions.get(`${topicId}:${partitionIndex}`) ?? 0,
        committedLeaderEpoch: -1,
        committedMetadata: null,
      })),
    }));
  }

  /** A member that gets no response for a whole session must assume that its partitions were reassigned. */
  #rejoinIfSessionExpired(member: WorldMember): void {
    const isExpired = this.nowMs >= member.lastContactMs + this.limits.groupSessionTimeoutMs;
    if (member.alive && isExpired) this.#rejoin(member);
  }

  #rejoin(member: WorldMember): void {
    this.#abandon(member);
    member.epoch = 0;
    if (member.inFlight !== undefined) this.timeOut(member);
    member.sendFull = true;
    member.lastContactMs = this.nowMs;
  }

  #abandon(member: WorldMember): void {
    member.owned.clear();
    member.releasing.clear();
  }

  readonly #highest = new Map<string, number>();

  #checkOffsets(): void {
    for (const [topicId, partitions] of this.committed.groups.get(GROUP)?.offsets ?? []) {
      for (const [partition, { offset }] of partitions) {
        const key = `${topicId}:${partition}`;
        if (offset < (this.#highest.get(key) ?? 0))
          throw new Error(`the offset of ${key} went back to ${offset}`);
        this.#highest.set(key, offset);
      }
    }
  }
}
