/**
 * Sends a member's heartbeats to the coordinator, independently of how the application handles its records.
 */

import { ERROR_CODE, errorFor } from '../../protocol/errors/errors.ts';
import {
  ConsumerGroupHeartbeat,
  type ConsumerGroupHeartbeatRequest,
  type ConsumerGroupHeartbeatResponse,
} from '../../protocol/messages/consumer-group-heartbeat.ts';
import { retryDelayMs } from '../cluster/backoff.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { isRetriable } from '../errors.ts';
import { Alarm } from '../waiting.ts';
import type { MemberStateMachine } from './member-state-machine.ts';
import type { ConsumerSettings } from './options.ts';
import { waitsForCredentials, warnIfStalled } from './position-retry.ts';
import type { ConsumerTelemetry } from './stats.ts';

export class HeartbeatSender {
  readonly #cluster: Cluster;
  readonly #groupId: string;
  readonly #settings: ConsumerSettings;
  readonly #member: MemberStateMachine;
  readonly #telemetry: ConsumerTelemetry;
  /** Returns the time of the application's last poll. */
  readonly #polledAtMs: () => number;
  /** Notifies the consumer that its partition assignment may have changed. */
  readonly #onChange: () => void;
  readonly #alarm: Alarm;
  #failures = 0;
  #inFlight: Promise<void> = Promise.resolve();
  #closed = false;

  constructor(
    cluster: Cluster,
    settings: ConsumerSettings & { readonly group: string },
    member: MemberStateMachine,
    telemetry: ConsumerTelemetry,
    polledAtMs: () => number,
    onChange: () => void,
  ) {
    this.#polledAtMs = polledAtMs;
    this.#telemetry = telemetry;
    this.#cluster = cluster;
    this.#groupId = settings.group;
    this.#settings = settings;
    this.#member = member;
    this.#onChange = onChange;
    this.#alarm = new Alarm(cluster.runtime.realTime, () => this.pump());
  }

  /** Sends a heartbeat if one is due, and schedules the next one. */
  pump(): void {
    if (this.#closed || this.#cluster.page.isLeft) return;
    const { realTime, warnings } = this.#cluster.runtime;
    const nowMs = realTime.clock.monotonicMs();
    if (this.#member.expire(nowMs)) this.#onChange();
    const request = this.#member.heartbeat(nowMs, this.#polledAtMs());
    if (request !== undefined) this.#inFlight = this.#send(request);
    if (request !== undefined && request.memberEpoch < 0)
      warnings.warn({ group: this.#groupId }, 'Leaving the group: no poll within maxPollIntervalMs');
    this.#alarm.set(Math.min(this.#member.nextHeartbeatMs, this.#member.lostAtMs));
  }

  /**
   * Sends the leave request, retrying until the deadline. If that fails, the session timeout removes the
   * member.
   */
  async leave(deadlineMs: number): Promise<void> {
    this.#closed = true;
    this.#alarm.clear();
    const request = this.#member.leave();
    if (request === undefined) return;
    // Wait for the in-flight heartbeat. If it is a join and arrived after the leave request, it would add the
    // member to the group again.
    await this.#inFlight;
    const { logger } = this.#cluster.runtime;
    await this.#cluster
      .retry(deadlineMs, async () => {
        const response = await this.#exchange(request);
        const error = errorFor(response.errorCode, response.errorMessage);
        if (error.retriable) throw error;
      })
      .catch((error: unknown) => {
        logger.info({ group: this.#groupId, err: error }, 'The request to leave the group failed');
      });
  }

  /** Sends the leave request before it returns. The member rejoins if its page returns. */
  withdraw(): void {
    const { coordinators, runtime } = this.#cluster;
    const request = this.#member.withdraw(runtime.realTime.clock.monotonicMs());
    if (request) void coordinators.sendNow(this.#groupId, ConsumerGroupHeartbeat, request);
  }

  async #send(request: ConsumerGroupHeartbeatRequest): Promise<void> {
    const { realTime, random, logger } = this.#cluster.runtime;
    const { clock } = realTime;
    const retryAtMs = () =>
      clock.monotonicMs() + retryDelayMs(this.#cluster.limits, ++this.#failures, random);
    try {
      const response = await this.#exchange(request);
      if (response.errorCode !== ERROR_CODE.NONE) throw errorFor(response.errorCode, response.errorMessage);
      this.#failures = 0;
      this.#member.onResponse(response, clock.monotonicMs());
    } catch (error) {
      logger.info({ group: this.#groupId, err: error }, 'A heartbeat failed and will be retried');
      const mayRetry = isRetriable(error) || waitsForCredentials(this.#cluster, this.#settings, error);
      this.#member.onFailure(error, clock.monotonicMs(), retryAtMs(), mayRetry);
      warnIfStalled(this.#cluster, this.#failures, `the group ${this.#groupId}`, error);
      this.#telemetry.stats.retries++;
      this.#cluster.noteRetry('heartbeat', error, this.#failures, {}, this.#telemetry.events);
    }
    if (this.#closed) return;
    this.pump();
    this.#onChange();
  }

  #exchange(request: ConsumerGroupHeartbeatRequest): Promise<ConsumerGroupHeartbeatResponse> {
    const { coordinators, limits } = this.#cluster;
    return coordinators.send(this.#groupId, ConsumerGroupHeartbeat, request, ({ errorCode }) => errorCode, {
      timeoutMs: Math.min(limits.requestTimeoutMs, this.#member.heartbeatTimeoutMs),
    });
  }
}
