import { asError } from '../../platform/as-error.ts';
import type { Clock, Logger, Timer, Timers } from '../../platform/ports.ts';
import { type ErrorName, errorFor, KafkaError } from '../../protocol/errors/errors.ts';
import {
  BrokerHeartbeat,
  type BrokerHeartbeatRequest,
  type BrokerHeartbeatResponse,
  type HealthReport,
  type LogEnd,
} from '../../protocol/messages/broker-heartbeat.ts';
import {
  BrokerRegistration,
  type BrokerRegistrationRequest,
} from '../../protocol/messages/broker-registration.ts';
import type { ControllerLink } from '../peers/controller-link.ts';

export interface BrokerLifecycleOptions {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly logger: Logger;
  readonly brokerId: number;
  readonly controller: ControllerLink;
  readonly catalogueVersion: number;
  readonly heartbeatMs: number;
  /** After this long without a response from a controller, the broker assumes that it has been fenced. */
  readonly isolationTimeoutMs: number;
  /** The registration to send; undefined until the node knows its cluster. */
  registration(): BrokerRegistrationRequest | undefined;
  /** Returns the index of the last metadata log entry that this node has applied. */
  metadataIndex(): number;
  /**
   * If this node is the controller, confirms that with the quorum. A deposed controller still accepts its own
   * heartbeats, which must not reset `sessionAgeMs`. Returns undefined if no confirmation is needed.
   */
  readonly confirmOwnController?: () => Promise<void> | undefined;
  /** Returns the local replicas that are corrupt. */
  corruptReplicas(): BrokerHeartbeatRequest['offlineReplicas'];
  readonly runId: string | null;
  logEnds(): LogEnd[];
  health(): HealthReport;
  /** Returns the compared settings of this node, or none if the metadata has them. */
  unreportedSettings(): NonNullable<BrokerHeartbeatRequest['settings']>;
  /** The `machine` config: the name of the host that this broker shares with other nodes. */
  readonly machine: string | null;
  /**
   * Called with true when this broker is fenced or isolated from the controller, and with false when it
   * recovers.
   */
  onFenced(fenced: boolean): void;
  /** Called when the cluster's feature level is too new for this broker, which must then exit. */
  onTooOld(): void;
}

const RETRY_MS = 50;
/**
 * The retry delay after DUPLICATE_BROKER_REGISTRATION. It is longer than `RETRY_MS`, because the conflict
 * clears quickly only if the other process is already exiting.
 */
const DUPLICATE_RETRY_MS = 500;
/**
 * A controlled shutdown gives up after this long without a controller, since the whole cluster is probably
 * stopping.
 */
const CONTROLLER_LOST_MS = 2000;

/**
 * Keeps this broker registered with the controller: registers it, keeps its session alive, and asks for a
 * controlled shutdown (KIP-631). One request is in flight at a time; `poke` sends the next one at once
 * instead of waiting.
 */
export class BrokerLifecycle {
  readonly #options: BrokerLifecycleOptions;
  #brokerEpoch = -1;
  #fenced = true;
  #rejection: string | undefined;
  #wantShutDown = false;
  #wantFence = false;
  #lastHeardMs: number;
  #renewedAtMs = Number.NEGATIVE_INFINITY;
  #timer: Timer | undefined;
  #inFlight = false;
  #pokedInFlight = false;
  #stopped = false;
  #mayStop: (() => void) | undefined;

  constructor(options: BrokerLifecycleOptions) {
    this.#options = options;
    this.#lastHeardMs = options.clock.monotonicMs();
  }

  get brokerEpoch(): number {
    return this.#brokerEpoch;
  }

  get fenced(): boolean {
    return this.#fenced;
  }

  /** The reason why the controller rejects this broker's registration, if it does. */
  get rejection(): string | undefined {
    return this.#rejection;
  }

  /**
   * The time since the last successful heartbeat was sent. The controller measures the session timeout from the
   * later moment at which it received that heartbeat.
   */
  get sessionAgeMs(): number {
    return this.#options.clock.monotonicMs() - this.#renewedAtMs;
  }

  start(): void {
    this.poke();
  }

  /**
   * Sends the next registration or heartbeat without waiting for the timer. Call it when this broker has
   * caught up with the metadata or the controller has changed.
   */
  poke(): void {
    if (this.#stopped) return;
    if (this.#inFlight) this.#pokedInFlight = true;
    else void this.#beat();
  }

  /**
   * Requests a controlled shutdown, which moves this broker's partition leaderships to other brokers.
   * Resolves when the controller approves the shutdown or after `timeoutMs`.
   */
  shutDown(timeoutMs: number): Promise<void> {
    const { timers, logger } = this.#options;
    if (this.#brokerEpoch < 0) return Promise.resolve();
    return new Promise((resolve) => {
      const limit = timers.set(timeoutMs, () => {
        logger.warn(
          { timeoutMs },
          'Controlled shutdown timed out; stopping without transferring partition leadership',
        );
        resolve();
      });
      this.#mayStop = () => {
        timers.clear(limit);
        resolve();
      };
      this.#wantShutDown = true;
      this.poke();
    });
  }

  /**
   * Asks the controller to fence and then unfence this broker, so that other brokers take over its
   * leaderships. Used for a full disk, and for a corrupt replica while the feature level is too low to report
   * individual offline replicas.
   */
  goOffline(): void {
    this.#wantFence = true;
    this.poke();
  }

  close(): void {
    this.#stopped = true;
    if (this.#timer) this.#options.timers.clear(this.#timer);
  }

  async #beat(): Promise<void> {
    if (this.#timer) this.#options.timers.clear(this.#timer);
    this.#inFlight = true;
    let nextMs: number;
    try {
      nextMs = this.#brokerEpoch < 0 ? await this.#register() : await this.#heartbeat();
    } catch (error) {
      nextMs = this.#failed(error);
    }
    this.#inFlight = false;
    this.#checkIsolation();
    if (this.#stopped) return;
    if (this.#pokedInFlight) {
      this.#pokedInFlight = false;
      nextMs = 0;
    }
    this.#timer = this.#options.timers.set(nextMs, () => void this.#beat());
  }

  async #register(): Promise<number> {
    const request = this.#options.registration();
    if (!request) return RETRY_MS;
    const response = await this.#options.controller.send(BrokerRegistration, request);
    if (response.errorCode !== 0) throw errorFor(response.errorCode, response.errorMessage ?? undefined);
    this.#brokerEpoch = response.brokerEpoch;
    this.#rejection = undefined;
    this.#heard();
    this.#options.logger.info({ brokerEpoch: response.brokerEpoch }, 'Registered with the controller');
    return 0;
  }

  async #heartbeat(): Promise<number> {
    const sentAtMs = this.#options.clock.monotonicMs();
    const confirmation = this.#options.confirmOwnController?.()?.then(
      () => true,
      () => false,
    );
    const reported = this.#options.metadataIndex();
    const response = await this.#options.controller.send(BrokerHeartbeat, {
      brokerId: this.#options.brokerId,
      brokerEpoch: this.#brokerEpoch,
      currentMetadataOffset: reported,
      wantFence: this.#wantFence,
      wantShutDown: this.#wantShutDown,
      catalogueVersion: this.#options.catalogueVersion,
      offlineReplicas: this.#options.corruptReplicas(),
      runId: this.#options.runId,
      logEnds: this.#options.logEnds(),
      machine: this.#options.machine,
      health: this.#options.health(),
      settings: this.#options.unreportedSettings(),
    });
    if (response.errorCode !== 0) throw errorFor(response.errorCode);
    this.#heard();
    const renew = (isConfirmed: boolean) => {
      if (isConfirmed) this.#renewedAtMs = Math.max(this.#renewedAtMs, sentAtMs);
    };
    if (confirmation) void confirmation.then(renew);
    else renew(true);
    return this.#applyHeartbeatResponse(response, reported);
  }

  #applyHeartbeatResponse(response: BrokerHeartbeatResponse, reported: number): number {
    this.#setFenced(response.isFenced);
    if (response.isFenced) this.#wantFence = false;
    if (response.shouldShutDown) this.#completeShutdown();
    // The broker learns only from a heartbeat response that it is unfenced or may shut down. While it waits
    // for either, it sends heartbeats at a shorter interval.
    if (this.#wantShutDown) return RETRY_MS;
    if (response.isFenced) return this.#options.metadataIndex() > reported ? 0 : RETRY_MS;
    return this.#options.heartbeatMs;
  }

  #failed(error: unknown): number {
    const code = error instanceof KafkaError ? error.code : 'UNKNOWN';
    const message = asError(error).message;
    // The controller has no current registration for this broker process, so the broker registers again.
    if (code === 'STALE_BROKER_EPOCH' || code === 'BROKER_ID_NOT_REGISTERED') {
      this.#brokerEpoch = -1;
      this.#setFenced(true);
    }
    if (code === 'UNSUPPORTED_VERSION') this.#options.onTooOld();
    if (this.#silentMs() > CONTROLLER_LOST_MS) this.#completeShutdown();
    if (code === 'DUPLICATE_BROKER_REGISTRATION' || code === 'INVALID_REGISTRATION')
      return this.#rejected(code, message);
    this.#options.logger.debug({ code, message }, 'A request to the controller failed; retrying');
    return RETRY_MS;
  }

  #rejected(code: ErrorName, reason: string): number {
    const { logger, brokerId } = this.#options;
    const isDuplicate = code === 'DUPLICATE_BROKER_REGISTRATION';
    if (reason !== this.#rejection)
      logger.warn(
        { brokerId, reason },
        isDuplicate
          ? 'The controller rejected the registration because the node id is in use; waiting for the other process to exit'
          : 'The controller rejected the registration',
      );
    this.#rejection = reason;
    return DUPLICATE_RETRY_MS;
  }

  #completeShutdown(): void {
    this.#mayStop?.();
    this.#mayStop = undefined;
  }

  #silentMs(): number {
    return this.#options.clock.monotonicMs() - this.#lastHeardMs;
  }

  #heard(): void {
    this.#lastHeardMs = this.#options.clock.monotonicMs();
  }

  /** A broker that has not heard from a controller for long must assume that it is fenced (KAFKA-14296). */
  #checkIsolation(): void {
    if (this.#silentMs() > this.#options.isolationTimeoutMs) this.#setFenced(true);
  }

  #setFenced(fenced: boolean): void {
    if (fenced === this.#fenced) return;
    this.#fenced = fenced;
    const { logger } = this.#options;
    const level = this.#wantShutDown ? 'info' : 'warn';
    if (fenced) logger[level]({ brokerEpoch: this.#brokerEpoch }, 'Fenced: this broker serves no partition');
    else logger.info({ brokerEpoch: this.#brokerEpoch }, 'Unfenced: this broker serves its partitions');
    this.#options.onFenced(fenced);
  }
}
