/** Keeps an instance in its streams group (KIP-1071). Heartbeats continue while tasks restore or commit. */

import { retryDelayMs } from '../../core/client/cluster/backoff.ts';
import type { Cluster } from '../../core/client/cluster/cluster.ts';
import { type CommitIdentity, notMemberError } from '../../core/client/consumer/offset-committer.ts';
import { isRetriable, mustRejoin } from '../../core/client/errors.ts';
import { addTo } from '../../core/client/grouping.ts';
import { Alarm } from '../../core/client/waiting.ts';
import { asError } from '../../core/platform/as-error.ts';
import { uuidFrom } from '../../core/protocol/bytes/uuid.ts';
import { ERROR_CODE, errorFor, KafkaError } from '../../core/protocol/errors/errors.ts';
import {
  type StreamsGroupHeartbeatRequest as Request,
  type StreamsGroupHeartbeatResponse as Response,
  STREAMS_STATUS,
  StreamsGroupHeartbeat,
  type Tasks,
} from '../../core/protocol/messages/streams-group-heartbeat.ts';

const MEMBER_EPOCH = { join: 0, leave: -1 } as const;
const HEARTBEAT_TIMEOUT_MS = 3_000;
const REBALANCE_TIMEOUT_MS = 60_000;
/** The brokers' default session timeout. After this long without a response, the tasks may have moved. */
const LEASE_MS = 6_000;
/** A rejected topology is retried for this long, because a killed predecessor may still be in the group. */
const PREDECESSOR_WAIT_MS = 10_000;

export type Role = 'active' | 'standby' | 'warmup';

export interface AssignedTask {
  readonly subtopologyId: string;
  readonly partition: number;
  readonly role: Role;
}

/** Tasks by id, such as `flights_3`. */
export type Assignment = ReadonlyMap<string, AssignedTask>;

interface MemberHost {
  readonly groupId: string;
  readonly joining: Pick<Request, 'topology' | 'userEndpoint' | 'clientTags'>;
  offsets(): Pick<Request, 'taskOffsets' | 'taskEndOffsets'>;
  onStatus(status: NonNullable<Response['status']>): void;
  /** Called when `target` or `isLost` has changed. */
  onChange(): void;
  /** Returns whether to retry after an error that is not retriable by itself. */
  awaitsRepair(error: Error): boolean;
  onRetry(error: Error, failures: number): void;
  onFatal(error: Error): void;
}

export class Member {
  readonly id: string;
  /** The tasks that the coordinator wants this member to have, or undefined before it has joined. */
  target: Assignment | undefined;
  /** True from the member's removal until `rejoin`. */
  isLost = false;
  endpoints: NonNullable<Response['partitionsByUserEndpoint']> = [];
  readonly #cluster: Cluster;
  readonly #host: MemberHost;
  readonly #alarm: Alarm;
  #held: Assignment = new Map();
  #epoch: number = MEMBER_EPOCH.join;
  #endpointEpoch = -1;
  #failures = 0;
  #offsetsAtMs = 0;
  #confirmedAtMs = 0;
  #rejectedSinceMs: number | undefined;
  #inFlight: Promise<void> | undefined;
  #isStopped = false;

  constructor(cluster: Cluster, host: MemberHost) {
    this.id = uuidFrom(cluster.runtime.random.bytes(16));
    this.#cluster = cluster;
    this.#host = host;
    this.#alarm = new Alarm(cluster.runtime.realTime, () => this.heartbeat());
  }

  /** The identity with which the coordinator fences the offset commits of a removed member (KIP-447). */
  get identity(): CommitIdentity {
    if (this.#epoch === MEMBER_EPOCH.join) throw notMemberError(this.#host.groupId);
    return { memberId: this.id, epoch: this.#epoch, instanceId: null, membership: this };
  }

  /** False if the member may have been removed without knowing it. */
  get isConfirmed(): boolean {
    return this.target !== undefined && this.#nowMs() < this.#confirmedAtMs + LEASE_MS;
  }

  /** Sends a heartbeat now, and then periodically. */
  heartbeat(): void {
    if (!this.#isStopped && !this.isLost) this.#inFlight ??= this.#heartbeat();
  }

  /** Reports that the instance has released every task outside `target`, which it holds until the next call. */
  acknowledge(): void {
    this.#held = this.target ?? new Map();
    this.heartbeat();
  }

  /** Joins again after a removal. The caller must have discarded all uncommitted work. */
  rejoin(): void {
    this.isLost = false;
    this.acknowledge();
  }

  /** Leaves the group. If that fails, the coordinator removes the member after its session timeout. */
  async leave(): Promise<void> {
    this.#isStopped = true;
    this.#alarm.clear();
    // A join that arrived after the leave request would add the member again.
    await this.#inFlight;
    if (this.#epoch !== MEMBER_EPOCH.join) await this.#send(MEMBER_EPOCH.leave, false).catch(() => {});
  }

  async #heartbeat(): Promise<void> {
    const sentAtMs = this.#nowMs();
    const isWarmingUp = [...this.#held.values()].some(({ role }) => role === 'warmup');
    const hasOffsets =
      isWarmingUp || this.#epoch === MEMBER_EPOCH.join || this.#failures > 0 || sentAtMs >= this.#offsetsAtMs;
    let pauseMs: number;
    try {
      const response = await this.#send(this.#epoch, hasOffsets);
      this.#confirmedAtMs = sentAtMs;
      if (hasOffsets) this.#offsetsAtMs = sentAtMs + response.taskOffsetIntervalMs;
      this.#onResponse(response);
      pauseMs = response.heartbeatIntervalMs;
    } catch (error) {
      pauseMs = retryDelayMs(this.#cluster.limits, ++this.#failures, this.#cluster.runtime.random);
      if (!this.#isStopped) this.#onFailure(asError(error));
    }
    this.#inFlight = undefined;
    if (!this.#isStopped) this.#alarm.set(this.#nowMs() + pauseMs);
  }

  #onResponse(response: Response): void {
    this.#failures = 0;
    this.#epoch = response.memberEpoch;
    this.#endpointEpoch = response.endpointInformationEpoch;
    this.endpoints = response.partitionsByUserEndpoint ?? this.endpoints;
    if (response.status) this.#host.onStatus(response.status);
    const isCreatingTopics = response.status?.some(
      ({ statusCode }) => statusCode === STREAMS_STATUS.missingInternalTopics,
    );
    if (this.target ? response.activeTasks === null : isCreatingTopics && !response.activeTasks?.length)
      return;
    const target = assignmentOf(response);
    const isSame =
      target.size === this.target?.size &&
      [...target].every(([id, { role }]) => this.target?.get(id)?.role === role);
    if (isSame) return;
    this.target = target;
    this.#host.onChange();
  }

  #onFailure(error: Error): void {
    this.#cluster.noteRetry('heartbeat', error, this.#failures);
    const code = error instanceof KafkaError ? error.code : '';
    if (mustRejoin(error) || (code === 'GROUP_ID_NOT_FOUND' && this.#epoch !== MEMBER_EPOCH.join)) {
      this.#epoch = MEMBER_EPOCH.join;
      this.#endpointEpoch = -1;
      this.target = undefined;
      this.isLost = true;
      this.#host.onChange();
      return;
    }
    this.#rejectedSinceMs = code.startsWith('STREAMS_')
      ? (this.#rejectedSinceMs ?? this.#nowMs())
      : undefined;
    const mayBePredecessor =
      this.#rejectedSinceMs !== undefined && this.#nowMs() < this.#rejectedSinceMs + PREDECESSOR_WAIT_MS;
    if (isRetriable(error) || mayBePredecessor || this.#host.awaitsRepair(error))
      this.#host.onRetry(error, this.#failures);
    else this.#host.onFatal(error);
  }

  async #send(memberEpoch: number, hasOffsets: boolean): Promise<Response> {
    const { groupId, joining } = this.#host;
    const isJoin = memberEpoch === MEMBER_EPOCH.join;
    // A task counts as owned from the moment it is assigned. Otherwise the coordinator could take a heartbeat
    // as its release, and give it to another member, just as this instance starts it.
    const active = [...this.#held].filter(([, { role }]) => role === 'active');
    const owned = new Map([...this.#held, ...(this.target ?? []), ...active]);
    const request: Request = {
      groupId,
      memberId: this.id,
      memberEpoch,
      endpointInformationEpoch: this.#endpointEpoch,
      instanceId: null,
      rackId: null,
      rebalanceTimeoutMs: isJoin ? REBALANCE_TIMEOUT_MS : -1,
      processId: this.id,
      activeTasks: tasksOf(owned, 'active'),
      standbyTasks: tasksOf(owned, 'standby'),
      warmupTasks: tasksOf(owned, 'warmup'),
      shutdownApplication: false,
      ...(isJoin ? joining : { topology: null, userEndpoint: null, clientTags: null }),
      ...(hasOffsets ? this.#host.offsets() : { taskOffsets: null, taskEndOffsets: null }),
    };
    const response = await this.#cluster.coordinators.send(
      groupId,
      StreamsGroupHeartbeat,
      request,
      ({ errorCode }) => errorCode,
      { timeoutMs: HEARTBEAT_TIMEOUT_MS },
    );
    if (response.errorCode !== ERROR_CODE.NONE) throw errorFor(response.errorCode, response.errorMessage);
    return response;
  }

  #nowMs(): number {
    return this.#cluster.runtime.realTime.clock.monotonicMs();
  }
}

export const taskIdOf = (subtopologyId: string, partition: number): string => `${subtopologyId}_${partition}`;

function assignmentOf(response: Response): Assignment {
  const tasks = new Map<string, AssignedTask>();
  for (const role of ['warmup', 'standby', 'active'] as const)
    for (const { subtopologyId, partitions } of response[`${role}Tasks`] ?? [])
      for (const partition of partitions)
        tasks.set(taskIdOf(subtopologyId, partition), { subtopologyId, partition, role });
  return tasks;
}

function tasksOf(assignment: Assignment, role: Role): Tasks {
  const tasks = new Map<string, number[]>();
  for (const task of assignment.values())
    if (task.role === role) addTo(tasks, task.subtopologyId, task.partition);
  return [...tasks].map(([subtopologyId, partitions]) => ({ subtopologyId, partitions }));
}
