/**
 * Keeps a member in its share group. Unlike in a consumer group, an assignment is not exclusive, so the member
 * revokes nothing and keeps fetching while the coordinator is unavailable.
 */

import { retryDelayMs } from '../../../core/client/cluster/backoff.ts';
import { mustRejoin } from '../../../core/client/errors.ts';
import { Alarm } from '../../../core/client/waiting.ts';
import { asError } from '../../../core/platform/as-error.ts';
import type { RequestOf } from '../../../core/protocol/api.ts';
import { ERROR_CODE, errorFor } from '../../../core/protocol/errors/errors.ts';
import {
  ShareGroupHeartbeat,
  type ShareGroupHeartbeatResponse,
} from '../../protocol/messages/share-group-heartbeat.ts';
import { workerLimitIn } from '../../protocol/messages/worker-limits.ts';
import { isWorthReporting, type SessionHost } from './session.ts';

const MEMBER_EPOCH = { join: 0, leave: -1 } as const;
/** Bounds the heartbeats that `heartbeatSoon` adds. */
const HEARTBEAT_PAUSE_MS_MIN = 100;

export class Membership {
  assignment: readonly { readonly topicId: string; readonly partitions: readonly number[] }[] = [];
  /** The connection of the heartbeats, or undefined for the client's main connection. */
  channel: string | undefined;
  readonly #host: SessionHost;
  readonly #topics: readonly string[];
  readonly #onAssignment: () => void;
  readonly #alarm: Alarm;
  #epoch: number = MEMBER_EPOCH.join;
  #failures = 0;
  /** The number of cluster resets that the client had seen when it sent its last successful heartbeat. */
  #resets = 0;
  #inFlight: Promise<void> | undefined;
  #sentAtMs = Number.NEGATIVE_INFINITY;
  #isWanted = false;
  #isStopped = false;

  constructor(host: SessionHost, topics: readonly string[], onAssignment: () => void) {
    this.#host = host;
    this.#topics = topics;
    this.#onAssignment = onAssignment;
    this.#alarm = new Alarm(host.cluster.runtime.realTime, () => this.heartbeat());
  }

  /** Sends a heartbeat now, and then periodically. */
  heartbeat(): void {
    if (!this.#isStopped && !this.#host.cluster.page.isLeft) this.#inFlight ??= this.#heartbeat();
  }

  /** Brings the next heartbeat forward, because the assignment may have changed or the connection may be lost. */
  heartbeatSoon(): void {
    if (this.#isStopped || this.#failures > 0 || this.#sentAtMs === Number.NEGATIVE_INFINITY) return;
    this.#isWanted = true;
    if (this.#inFlight === undefined) this.#alarm.set(this.#sentAtMs + HEARTBEAT_PAUSE_MS_MIN);
  }

  /** Leaves the group. If that fails, the coordinator removes the member after its session timeout. */
  async leave(): Promise<void> {
    this.#isStopped = true;
    this.#alarm.clear();
    // A join that arrived after the leave request would add the member again.
    await this.#inFlight;
    if (this.#epoch !== MEMBER_EPOCH.join) await this.#send(MEMBER_EPOCH.leave).catch(() => {});
  }

  /** Sends the leave request before it returns, for a page that is being left. */
  withdraw(): void {
    const { cluster, groupId } = this.#host;
    this.assignment = [];
    void cluster.coordinators.sendNow(
      groupId,
      ShareGroupHeartbeat,
      this.#request(MEMBER_EPOCH.leave),
      this.channel,
    );
  }

  /** Joins again after `withdraw`. If an earlier heartbeat restores the old epoch, the coordinator rejects the next one. */
  rejoin(): void {
    this.#epoch = MEMBER_EPOCH.join;
    this.#isWanted = true;
    this.heartbeat();
  }

  async #heartbeat(): Promise<void> {
    const { cluster } = this.#host;
    let pauseMs: number;
    this.#sentAtMs = cluster.runtime.realTime.clock.monotonicMs();
    this.#isWanted = false;
    try {
      const { resets } = cluster.metadata.history;
      const response = await this.#send(this.#epoch);
      this.#resets = resets;
      this.#failures = 0;
      this.#epoch = response.memberEpoch;
      const hadLeases = this.#host.hasLeases;
      this.#host.hasLeases = response.hasLeases === true;
      if ((response.assignment !== null || hadLeases !== this.#host.hasLeases) && !this.#isStopped) {
        this.assignment = response.assignment?.topicPartitions ?? this.assignment;
        this.#onAssignment();
      }
      if (!this.#isStopped) this.#host.onMayClaim?.(response.mayClaim === true);
      const { heartbeatIntervalMs } = response;
      if (this.#isWanted) pauseMs = HEARTBEAT_PAUSE_MS_MIN;
      else pauseMs = this.#host.hasLeases ? this.#host.align(heartbeatIntervalMs) : heartbeatIntervalMs;
    } catch (error) {
      if (this.#isStopped) return;
      // Only the main connection can then report the limit. There is no way back, because the coordinator rejects
      // heartbeats from a connection that is older than the last one.
      if (workerLimitIn(asError(error).message)?.startsWith('connections')) this.channel = undefined;
      const factor = this.#host.backoffFactor();
      pauseMs = factor * retryDelayMs(cluster.limits, ++this.#failures, cluster.runtime.random);
      cluster.noteRetry('heartbeat', error, this.#failures);
      if (mustRejoin(error)) this.#epoch = MEMBER_EPOCH.join;
      else if (isWorthReporting(asError(error), this.#failures, factor)) this.#host.onError(asError(error));
    }
    this.#inFlight = undefined;
    if (!this.#isStopped) this.#alarm.set(cluster.runtime.realTime.clock.monotonicMs() + pauseMs);
  }

  async #send(memberEpoch: number): Promise<ShareGroupHeartbeatResponse> {
    const { cluster, groupId } = this.#host;
    const response = await cluster.coordinators.send(
      groupId,
      ShareGroupHeartbeat,
      this.#request(memberEpoch),
      ({ errorCode }) => errorCode,
      { channel: this.channel },
    );
    if (response.errorCode !== ERROR_CODE.NONE) throw errorFor(response.errorCode, response.errorMessage);
    return response;
  }

  #request(memberEpoch: number): RequestOf<typeof ShareGroupHeartbeat> {
    const { cluster, groupId, memberId, renewsLocks: wantsLeases } = this.#host;
    // Repeating the topics requests the assignment, which a lost response may have contained. After a restore or a
    // switch back, the cluster may know this member in the same epoch, but with other topic ids.
    const mayBeOutdated = this.#failures > 0 || this.#resets !== cluster.metadata.history.resets;
    const subscribedTopicNames =
      memberEpoch === MEMBER_EPOCH.join || mayBeOutdated ? [...this.#topics] : null;
    const exceededLimit = this.#host.exceededLimit?.();
    return {
      groupId,
      memberId,
      memberEpoch,
      rackId: null,
      subscribedTopicNames,
      wantsLeases,
      ...(exceededLimit && { exceededLimit }),
    };
  }
}
