/**
 * The controller's I/O shell. It keeps the speculative image, proposes the core's decisions as Raft entries,
 * and responds once they are committed. Every node has a controller, but only the Raft leader's is active.
 * The others reject every request with NOT_CONTROLLER.
 */

import type { MetadataImage } from '../metadata/image.ts';
import { encodeRecords, type MetadataRecord } from '../metadata/records.ts';
import { asError } from '../platform/as-error.ts';
import type { Clock, Logger, Meter, Random, Timer, Timers } from '../platform/ports.ts';
import type { Api } from '../protocol/api.ts';
import { KafkaError } from '../protocol/errors.ts';
import { CreateTopics, type CreateTopicsRequest } from '../protocol/messages/create-topics.ts';
import { ProtocolError } from '../protocol/protocol-error.ts';
import { uuidFrom } from '../protocol/uuid.ts';
import { CONTROLLER_DEFAULTS, type ControllerConfig } from './config.ts';
import { ControllerEvents, sampleCluster } from './controller-events.ts';
import { ControllerCore } from './core.ts';
import { type Decision, Draft } from './draft.ts';
import { CONTROLLER_METRICS } from './metrics.ts';
import { PendingReplies, UndecidedChange } from './pending-replies.ts';
import type { Entropy } from './topics.ts';

const TOPIC_ID_BYTES = 16;

export interface ControllerShellOptions {
  /** Appends an entry to the Raft log and returns its index. Throws if this node is not the leader. */
  readonly propose: (payload: Uint8Array) => number;
  /** Resolves if this node was still the Raft leader at the time of the call, and rejects otherwise. */
  readonly confirmLeadership: () => Promise<void>;
  /** The id of the cluster; known once there is a leader. */
  readonly clusterId: () => string;
  /** The ids of the quorum's voters. The feature level is raised only when they support it too. */
  readonly voterIds?: () => readonly number[];
  readonly clock: Clock;
  readonly timers: Timers;
  readonly random: Random;
  readonly logger: Logger;
  readonly meter?: Meter | undefined;
  /** Exits the process when an invariant is violated, so that a wrong decision never reaches the log. */
  readonly crash: (error: Error) => never;
  readonly config?: Partial<ControllerConfig>;
}

/** The sender of a request. */
export interface ControllerRequestContext {
  /** The broker that sent the request, if known. A broker may not send requests on behalf of another. */
  readonly brokerId?: number;
}

/** The controller's state for one Raft term. It is discarded when leadership is lost. */
interface Leadership {
  readonly epoch: number;
  readonly core: ControllerCore;
  readonly pending: PendingReplies;
  /** The committed image plus all entries that are appended but not yet committed. */
  speculative: MetadataImage;
  applied: MetadataImage;
  timer: Timer | undefined;
}

export class Controller {
  readonly #options: ControllerShellOptions;
  readonly #config: ControllerConfig;
  readonly #events: ControllerEvents;
  #leadership: Leadership | undefined;

  constructor(options: ControllerShellOptions) {
    this.#options = options;
    const config = { ...CONTROLLER_DEFAULTS, ...options.config };
    // Sessions are checked tick by tick, so several ticks have to fit into one session.
    this.#config = { ...config, tickMs: Math.min(config.tickMs, config.brokerSessionTimeoutMs / 4) };
    this.#events = new ControllerEvents(options.logger, options.meter);
    options.meter?.onScrape((sample) => {
      const leadership = this.#leadership;
      sample(CONTROLLER_METRICS.active, leadership ? 1 : 0);
      if (leadership) sampleCluster(leadership.applied, leadership.pending.size, sample);
    });
  }

  /** True when this node is the active controller. */
  get active(): boolean {
    return this.#leadership !== undefined;
  }

  /**
   * Activates the controller for `epoch`. `image` contains all entries of earlier epochs. `before` identifies
   * the previous leader and the time of the last contact with it.
   */
  onLeader(epoch: number, image: MetadataImage, before?: { id: number; contactMs: number }): void {
    this.onNotLeader();
    const { clock, clusterId, logger, voterIds = () => [] } = this.#options;
    const core = new ControllerCore({
      config: this.#config,
      clusterId: clusterId(),
      voterIds,
      image,
      nowMs: clock.monotonicMs(),
      before,
    });
    const pending = new PendingReplies();
    const leadership = { epoch, core, pending, speculative: image, applied: image, timer: undefined };
    this.#leadership = leadership;
    this.#setTimer(leadership);
    logger.info({ epoch, index: image.index }, 'Became the active controller');
  }

  /** Deactivates the controller, if it is active, and discards uncommitted changes. */
  onNotLeader(): void {
    const lost = this.#leadership;
    if (!lost) return;
    this.#leadership = undefined;
    if (lost.timer) this.#options.timers.clear(lost.timer);
    this.#options.logger.info(
      { epoch: lost.epoch, pending: lost.pending.size },
      'No longer the active controller',
    );
    lost.pending.rejectAll();
  }

  /** Called with the new image after committed entries have been applied. */
  onApplied(image: MetadataImage): void {
    const leadership = this.#leadership;
    if (!leadership) return;
    leadership.applied = image;
    // All appended entries are committed, so the two images are equal and can share one object.
    if (image.index >= leadership.speculative.index) leadership.speculative = image;
    leadership.pending.applied(image.index);
  }

  /** Handles a controller request. Rejects with a `KafkaError` if the request fails as a whole. */
  handle<Request, Response>(
    api: Api<Request, Response>,
    request: Request,
    context: ControllerRequestContext = {},
  ): Promise<Response> {
    return this.#attempt((leadership) => {
      checkSpeaksForItself(request, context);
      const entropy = this.#entropyFor(api, request);
      const decision = leadership.core.decide(api, leadership.speculative, request, entropy);
      return this.#carryOut(leadership, decision);
    });
  }

  /** Appends records that a coordinator derived from `speculativeImage()`. Resolves once they are applied. */
  propose(records: readonly MetadataRecord[]): Promise<MetadataImage> {
    return this.#attempt((leadership) => {
      const draft = new Draft(leadership.speculative);
      draft.pushAll(records);
      return this.#carryOut(leadership, { draft, reply: () => leadership.applied });
    });
  }

  /**
   * Confirms with the quorum that this controller is still active.
   * @throws KafkaError NOT_CONTROLLER
   */
  confirm(): Promise<void> {
    return this.#attempt(() => this.#options.confirmLeadership());
  }

  /** A linearizable read: resolves with everything that was committed before this call. */
  async read(): Promise<MetadataImage> {
    await this.confirm();
    if (!this.#leadership) throw notController();
    return this.#leadership.applied;
  }

  /**
   * Returns the image including uncommitted entries.
   * @throws KafkaError NOT_CONTROLLER
   */
  speculativeImage(): MetadataImage {
    if (!this.#leadership) throw notController();
    return this.#leadership.speculative;
  }

  /**
   * Fences a broker whose port refuses connections, since its process is probably dead. A false report is
   * harmless.
   */
  brokerUnreachable(brokerId: number): void {
    this.#act((leadership) => leadership.core.brokerUnreachable(leadership.speculative, brokerId));
  }

  /**
   * Returns the feature level and the nodes that prevent raising it. Undefined unless this controller is
   * active.
   */
  catalogue(): { readonly level: number; readonly heldBackBy: readonly number[] } | undefined {
    if (!this.#leadership) return undefined;
    const { core, applied } = this.#leadership;
    return { level: applied.catalogueLevel, heldBackBy: core.catalogue.heldBackBy(applied) };
  }

  #setTimer(leadership: Leadership): void {
    leadership.timer = this.#options.timers.set(this.#config.tickMs, () => {
      const nowMs = this.#options.clock.monotonicMs();
      this.#setTimer(leadership);
      leadership.pending.expire(nowMs);
      this.#act(({ core, speculative }) => core.tick(speculative, nowMs));
    });
  }

  /** Makes and appends a decision that has no request waiting for it. */
  #act(decide: (leadership: Leadership) => Draft): void {
    const done = this.#attempt((leadership) => {
      const draft = decide(leadership);
      if (draft.records.length > 0) this.#append(leadership, draft);
      return Promise.resolve();
    });
    // If leadership was lost, the next controller makes its own decision, so a failure is only logged.
    done.catch((error: KafkaError) =>
      this.#options.logger.debug({ error: error.message }, 'Dropped a decision'),
    );
  }

  /** Runs a decision. Expected errors reject the promise. Any other error is a bug and exits the process. */
  #attempt<T>(run: (leadership: Leadership) => Promise<T>): Promise<T> {
    if (!this.#leadership) return Promise.reject(notController());
    try {
      return run(this.#leadership);
    } catch (error) {
      if (error instanceof KafkaError || error instanceof ProtocolError) return Promise.reject(error);
      return this.#options.crash(asError(error));
    }
  }

  #carryOut<T>(leadership: Leadership, decision: Decision<T>): Promise<T> {
    const { draft, reply, immediate, onAppended } = decision;
    if (immediate) return Promise.resolve(reply(draft.base.index));
    if (leadership.pending.size >= this.#config.pendingRequestsMax)
      throw new KafkaError(
        'THROTTLING_QUOTA_EXCEEDED',
        `${leadership.pending.size} requests are waiting for the metadata quorum; try again later`,
      );
    // A request that changes nothing still waits for an empty entry to commit, which shows that this node was
    // the leader when it made the decision. Otherwise a deposed controller could respond from a stale image
    // (Raft thesis 6.4).
    const index = this.#append(leadership, draft);
    onAppended?.();
    if (index <= leadership.applied.index) return Promise.resolve(reply(index));
    return new Promise((resolve, reject) => {
      const deadlineMs = this.#options.clock.monotonicMs() + this.#config.requestTimeoutMs;
      const isChange = draft.records.length > 0;
      leadership.pending.add({ index, isChange, deadlineMs, run: () => resolve(reply(index)), reject });
    });
  }

  /** Proposes the records of a draft as one entry; returns its index. */
  #append(leadership: Leadership, draft: Draft): number {
    const index = this.#proposeEntry(encodeRecords(draft.records, draft.image.catalogueLevel));
    if (this.#leadership !== leadership) throw new UndecidedChange();
    if (index <= draft.base.index)
      throw new Error(
        `entry ${index} was proposed after entry ${draft.base.index}: the log index did not advance`,
      );
    const foreseen = index === draft.image.index;
    leadership.speculative = foreseen ? draft.image : draft.base.at(index - 1).apply(draft.records, index);
    this.#events.onAppended(draft);
    return index;
  }

  #proposeEntry(payload: Uint8Array): number {
    try {
      return this.#options.propose(payload);
    } catch (cause) {
      if (cause instanceof KafkaError) throw cause;
      throw new KafkaError('NOT_CONTROLLER', undefined, { cause });
    }
  }

  #entropyFor(api: { readonly key: number }, request: unknown): Entropy {
    const { random, clock } = this.#options;
    const ids = api.key === CreateTopics.key ? (request as CreateTopicsRequest).topics.length : 0;
    const topicIds = Array.from({ length: ids }, () => uuidFrom(random.bytes(TOPIC_ID_BYTES)));
    return { topicIds, start: random.float(), wallMs: clock.wallMs() };
  }
}

/** Rejects a request that one broker sends with the id of another broker. */
function checkSpeaksForItself(request: unknown, { brokerId }: ControllerRequestContext): void {
  if (brokerId === undefined || request === null || typeof request !== 'object') return;
  if ('brokerId' in request && request.brokerId !== brokerId)
    throw new KafkaError(
      'CLUSTER_AUTHORIZATION_FAILED',
      `broker ${brokerId} cannot send requests for broker ${request.brokerId}`,
    );
}

function notController(): KafkaError {
  return new KafkaError('NOT_CONTROLLER');
}
