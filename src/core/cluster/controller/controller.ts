/**
 * Connects `ControllerCore` to Raft. The controller keeps the speculative image (the metadata including
 * uncommitted changes), proposes each change as a Raft entry, and responds once the entry is committed. Every
 * node has a controller, but only the Raft leader's is active. The others reject every request with
 * NOT_CONTROLLER.
 */

import { asError } from '../../platform/as-error.ts';
import { assert, InvariantError } from '../../platform/assert.ts';
import { warnOfDefault } from '../../platform/editions.ts';
import { type Isolation, isIsolated, isolate } from '../../platform/isolation.ts';
import { withDefaults } from '../../platform/live-options.ts';
import type { Clock, Logger, Meter, Random, Timers } from '../../platform/ports.ts';
import { isTimeAgreed, isTimeGuessed, TIME_NOT_AGREED } from '../../platform/time/agreed-time.ts';
import { StoredDates } from '../../platform/time/stored-dates.ts';
import type { Api } from '../../protocol/api.ts';
import { uuidFrom } from '../../protocol/bytes/uuid.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import { ProtocolError } from '../../protocol/errors/protocol-error.ts';
import type { CreateTopicsRequest } from '../../protocol/messages/create-topics.ts';
import { checkNotFrozen } from '../metadata/frozen-changes.ts';
import type { MetadataImage } from '../metadata/image.ts';
import { Leadership } from '../metadata/leadership.ts';
import type { MetadataRecord } from '../metadata/records.ts';
import { type RevocationCheck, removeEndedSessions } from './access/console-sessions.ts';
import { correctSessionEnds } from './access/session-ends.ts';
import { CONTROLLER_DEFAULTS, type ControllerConfig } from './config.ts';
import { ControllerEvents, sampleCluster, sampleOperation, sampleRedundancy } from './controller-events.ts';
import { ControllerCore } from './core.ts';
import type { ControllerFeature } from './deciders.ts';
import { type Decision, Draft } from './draft.ts';
import { CONTROLLER_METRICS } from './metrics.ts';
import { OperationDriver, type OperationPorts } from './operations/driver.ts';
import { PendingReplies, UnknownOutcomeError } from './pending-replies.ts';
import { expireOffsetTombstones } from './topics/offset-tombstones.ts';
import type { Entropy } from './topics/topics.ts';
import { raiseMinIsr, topicsWithoutMinIsr } from './topics/unset-min-isr.ts';

const MIN_ISR_REVIEW_MS = 5_000;
const SESSIONS_REVIEW_MS = 5_000;

const TOPIC_ID_BYTES = 16;

export interface ControllerShellOptions {
  /** Appends an entry to the Raft log and returns its index. Throws if this node is not the leader. */
  readonly propose: (payload: Uint8Array) => number;
  /** Resolves if this node was still the Raft leader at the time of the call, and rejects otherwise. */
  readonly confirmLeadership: (isUrgent: boolean) => Promise<void>;
  /** Returns the cluster id, which is known once the quorum has elected a leader. */
  readonly clusterId: () => string;
  /**
   * Returns the ids of the Raft voters. The feature level is raised only when all voters support the new
   * level.
   */
  readonly voterIds?: () => readonly number[];
  /** Transfers the Raft leadership to another voter. */
  readonly resign?: (reason: string) => void;
  readonly features?: readonly ControllerFeature[];
  readonly operationPorts: OperationPorts;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly random: Random;
  readonly logger: Logger;
  readonly isSessionRevoked?: RevocationCheck;
  readonly meter?: Meter | undefined;
  /**
   * Exits the process. The controller calls it after a bug that replacing its core cannot undo, so that an invalid
   * change is never written to the metadata log.
   */
  readonly crash: (error: Error) => never;
  readonly config?: Partial<ControllerConfig>;
}

/** The sender of a request. */
export interface ControllerRequestContext {
  /** The broker that sent the request, if known. A broker may not send requests on behalf of another. */
  readonly brokerId?: number;
}

/** The controller's state for one Raft term. It is discarded when leadership is lost. */
interface Term {
  readonly epoch: number;
  /** It is replaced after a failed assertion. The images are immutable, so they stay valid. */
  core: ControllerCore;
  readonly pending: PendingReplies;
  readonly dates: StoredDates;
  readonly driver: OperationDriver;
  /** The committed image plus all entries that are appended but not yet committed. */
  speculative: MetadataImage;
  applied: MetadataImage;
}

export class Controller {
  readonly #options: ControllerShellOptions;
  readonly #config: ControllerConfig;
  readonly #events: ControllerEvents;
  readonly #leadership: Leadership<Term>;
  #nextMinIsrReviewMs = 0;
  #nextSessionsReviewMs = 0;

  constructor(options: ControllerShellOptions) {
    this.#options = options;
    const config = withDefaults(CONTROLLER_DEFAULTS, options.config);
    // An expired broker session is noticed only at the next timer tick. Cap the tick interval at a quarter of
    // the session timeout to keep that delay small.
    this.#config = Object.assign(config, {
      tickMs: Math.min(config.tickMs, config.brokerSessionTimeoutMs / 4),
    });
    this.#events = new ControllerEvents(options.logger, options.meter);
    this.#leadership = new Leadership({
      timers: options.timers,
      notLeaderError: 'NOT_CONTROLLER',
      tickMs: this.#config.tickMs,
      onTick: (term) => this.#tick(term),
      onTickError: (error) => options.crash(asError(error)),
      onStop: ({ epoch, pending }) => {
        options.logger.info({ epoch, pending: pending.size }, 'No longer the active controller');
        pending.rejectAll();
      },
    });
    options.meter?.onScrape((sample) => {
      const { term } = this.#leadership;
      sample(CONTROLLER_METRICS.active, term ? 1 : 0);
      if (term) sampleCluster(term.applied, term.pending.size, sample);
      if (term) sampleRedundancy(term.applied, options.voterIds?.() ?? [], term.core.dead.ids, sample);
      if (term) sample(CONTROLLER_METRICS.consoleSessions, term.applied.consoleSessions.size);
      if (term) sampleOperation(term.core.operations.status(term.applied), sample);
      if (term)
        for (const feature of options.features ?? [])
          feature.sample?.(term.applied, options.clock.wallMs(), sample);
    });
  }

  /** True when this node is the active controller. */
  get active(): boolean {
    return this.#leadership.term !== undefined;
  }

  /**
   * Activates the controller for `epoch`. `image` contains all entries of earlier epochs. `before` identifies
   * the previous leader and the time of the last contact with it.
   */
  onLeader(epoch: number, image: MetadataImage, before?: { id: number; contactMs: number }): void {
    this.#leadership.start(() => {
      const core = this.#createCore(image, before);
      const dates = new StoredDates(this.#options.clock);
      const driver = new OperationDriver(this.#options.operationPorts, this.#options.clock);
      return {
        epoch,
        core,
        pending: new PendingReplies(),
        dates,
        driver,
        speculative: image,
        applied: image,
      };
    });
    this.#options.logger.info({ epoch, index: image.index }, 'Became the active controller');
  }

  #createCore(image: MetadataImage, before?: { id: number; contactMs: number }): ControllerCore {
    const { clock, clusterId, voterIds = () => [], features = [] } = this.#options;
    const nowMs = clock.monotonicMs();
    return new ControllerCore({
      config: this.#config,
      features,
      clusterId: clusterId(),
      voterIds,
      image,
      nowMs,
      before,
    });
  }

  #isolationOf(term: Term): Isolation {
    const discard = () => {
      term.core = this.#createCore(term.speculative);
    };
    return { ports: this.#options, state: 'controller', discard };
  }

  /** Deactivates the controller, if it is active, and discards uncommitted changes. */
  onNotLeader(): void {
    this.#leadership.stop();
  }

  /** Called with the new image after committed entries have been applied. */
  onApplied(image: MetadataImage): void {
    const { term } = this.#leadership;
    if (!term) return;
    term.applied = image;
    // All appended entries are committed, so the speculative and applied images are equal and can share one
    // object.
    if (image.index >= term.speculative.index) term.speculative = image;
    term.pending.applied(image.index);
  }

  /** Handles a controller request. Rejects with a `KafkaError` if the request fails as a whole. */
  handle<Request, Response>(
    api: Api<Request, Response>,
    request: Request,
    context: ControllerRequestContext = {},
  ): Promise<Response> {
    return this.#attempt((term) => {
      checkSender(request, context);
      const { isDated, createsTopics } = term.core.deciderOf(api);
      if (isDated && isTimeGuessed(this.#options.clock))
        throw new KafkaError('THROTTLING_QUOTA_EXCEEDED', TIME_NOT_AGREED);
      const newTopics = createsTopics ? (request as CreateTopicsRequest).topics.length : 0;
      const entropy = this.#entropyFor(newTopics, term.speculative);
      const decision = isolate(this.#isolationOf(term), () =>
        term.core.decide(api, term.speculative, request, entropy),
      );
      return this.#execute(term, decision, decision.draft.records.length > 0);
    });
  }

  /**
   * Appends records to the metadata log for the group or transaction coordinator, which must have computed
   * them from `speculativeImage()`. Resolves once they are committed and applied.
   */
  propose(records: readonly MetadataRecord[]): Promise<MetadataImage> {
    return this.#attempt((term) => {
      checkNotFrozen(term.speculative, records, 'COORDINATOR_LOAD_IN_PROGRESS');
      const draft = new Draft(term.speculative);
      draft.pushAll(records);
      return this.#execute(term, { draft, reply: () => term.applied }, true);
    });
  }

  /**
   * Confirms with the quorum that this controller is still active.
   * @throws KafkaError NOT_CONTROLLER
   */
  confirm(isUrgent = false): Promise<void> {
    return this.#attempt(() => this.#options.confirmLeadership(isUrgent));
  }

  /**
   * Performs a linearizable read: resolves with a metadata image that has every change committed before this
   * call. Unless it `isUrgent`, it may wait some milliseconds to share its round trip with other reads.
   */
  async read(isUrgent = false): Promise<MetadataImage> {
    await this.confirm(isUrgent);
    return this.#leadership.requireTerm().applied;
  }

  /**
   * Returns the image including uncommitted entries.
   * @throws KafkaError NOT_CONTROLLER
   */
  speculativeImage(): MetadataImage {
    return this.#leadership.requireTerm().speculative;
  }

  /**
   * Fences a broker whose port refuses connections, since its process is probably dead. If the broker is in
   * fact alive, a later heartbeat unfences it.
   */
  brokerUnreachable(brokerId: number): void {
    this.#act((term) => term.core.brokerUnreachable(term.speculative, brokerId));
  }

  /**
   * Returns the feature level and the nodes that prevent raising it. Undefined unless this controller is
   * active.
   */
  featureLevels(): { readonly level: number; readonly heldBackBy: readonly number[] } | undefined {
    const { term } = this.#leadership;
    if (!term) return undefined;
    const { core, applied } = term;
    return { level: applied.featureLevel, heldBackBy: core.featureLevels.heldBackBy(applied) };
  }

  #tick(term: Term): void {
    const { core, pending } = term;
    const nowMs = this.#options.clock.monotonicMs();
    pending.expire(nowMs);
    this.#act(({ speculative }) => core.tick(speculative, nowMs));
    this.#driveOperation();
    if (nowMs >= this.#nextMinIsrReviewMs) this.#reviewMinIsr(nowMs);
    if (nowMs >= this.#nextSessionsReviewMs) this.#reviewSessions(nowMs);
    if (term.speculative.offsetTombstones.size > 0 && isTimeAgreed(this.#options.clock))
      this.#reviewOffsetTombstones();
    if (!this.#leadership.isCurrent(term)) return;
    const reason = core.reasonToResign(term.applied);
    if (reason !== undefined) this.#options.resign?.(reason);
    // An entry that is in flight makes the disks sync just as well.
    else if (term.speculative === term.applied && core.degraded.isComparisonDue(term.applied))
      this.#act(({ speculative }) => new Draft(speculative), true);
  }

  #driveOperation(): void {
    this.#act((term) => {
      const { driver, core, speculative } = term;
      isolate(this.#isolationOf(term), () =>
        driver.tick(core.operations, speculative, (draft) => {
          // Below the feature level of its record, an operation can change without an entry.
          if (draft.records.length > 0) this.#append(term, draft);
          else this.#events.onAppended(draft);
        }),
      );
      return new Draft(term.speculative);
    });
  }

  #reviewSessions(nowMs: number): void {
    const { clock, logger, isSessionRevoked } = this.#options;
    this.#nextSessionsReviewMs = nowMs + SESSIONS_REVIEW_MS;
    const wallMs = clock.wallMs();
    const isAgreed = isTimeAgreed(clock);
    if (isAgreed)
      this.#act(({ speculative, dates }) =>
        removeEndedSessions(speculative, wallMs, isSessionRevoked, dates.at(wallMs)),
      );
    this.#act(({ speculative }) => {
      const draft = correctSessionEnds(speculative, wallMs, isAgreed);
      const ends = draft.records.length;
      if (ends > 0)
        logger.warn(
          { ends },
          'Moved ends of sessions between the future and the present, because a clock was wrong',
        );
      return draft;
    });
  }

  #reviewOffsetTombstones(): void {
    const { offsetTombstoneMsMax } = this.#config;
    if (offsetTombstoneMsMax === undefined) return;
    const wallMs = this.#options.clock.wallMs();
    this.#act(({ speculative }) => expireOffsetTombstones(speculative, wallMs, offsetTombstoneMsMax));
  }

  #reviewMinIsr(nowMs: number): void {
    this.#nextMinIsrReviewMs = nowMs + MIN_ISR_REVIEW_MS;
    const image = this.#leadership.term?.speculative;
    const topics = image ? topicsWithoutMinIsr(image, this.#config) : [];
    if (topics.length === 0) return;
    if (this.#config.raisesMinIsr) this.#act(({ speculative }) => raiseMinIsr(speculative, topics));
    else
      warnOfDefault(
        this.#options.logger,
        { topics: topics.slice(0, 10).map(({ name }) => name) },
        'One replica can acknowledge a write to these replicated topics',
        'their min.insync.replicas',
      );
  }

  /** Appends a metadata change that the controller initiates itself, so no request waits for the result. */
  #act(decide: (term: Term) => Draft, mayBeEmpty = false): void {
    const done = this.#attempt((term) => {
      const draft = decide(term);
      if (mayBeEmpty || draft.records.length > 0) this.#append(term, draft);
      return Promise.resolve();
    });
    // The append can fail, for example because this node is no longer the Raft leader. Logging is enough: no
    // client is waiting, and the next controller makes the change itself if it is still needed.
    done.catch((error: KafkaError) =>
      this.#options.logger.debug({ error: error.message }, 'Dropped a decision'),
    );
  }

  /**
   * Calls `run` with the state of the current Raft term. A `KafkaError`, a `ProtocolError` or an isolated
   * assertion rejects the promise. Any other error is a bug and exits the process.
   */
  #attempt<T>(run: (term: Term) => Promise<T>): Promise<T> {
    try {
      return run(this.#leadership.requireTerm());
    } catch (error) {
      if (error instanceof KafkaError || error instanceof ProtocolError || isIsolated(error))
        return Promise.reject(error);
      return this.#options.crash(asError(error));
    }
  }

  #execute<T>(term: Term, decision: Decision<T>, needsEntry: boolean): Promise<T> {
    const { draft, reply, immediate, onAppended } = decision;
    if (immediate) return Promise.resolve(reply(draft.base.index));
    if (term.pending.size >= this.#config.pendingRequestsMax)
      throw new KafkaError(
        'THROTTLING_QUOTA_EXCEEDED',
        `${term.pending.size} requests are waiting for the metadata quorum; try again later`,
      );
    if (!needsEntry && !onAppended) return this.#replyWithoutEntry(term, decision);
    const index = this.#append(term, draft);
    onAppended?.();
    return this.#replyOnceApplied(term, index, decision);
  }

  /**
   * Responds to a request that changes nothing. The image that it has read must be committed, and the voters must
   * confirm that this node was the leader, or a deposed controller could respond from a stale image (Raft thesis 6.4).
   */
  async #replyWithoutEntry<T>(term: Term, decision: Decision<T>): Promise<T> {
    const { draft } = decision;
    this.#events.onAppended(draft);
    const [response] = await Promise.all([
      this.#replyOnceApplied(term, draft.base.index, decision),
      this.#options.confirmLeadership(false),
    ]);
    return response;
  }

  #replyOnceApplied<T>(term: Term, index: number, { draft, reply }: Decision<T>): Promise<T> {
    if (index <= term.applied.index) return Promise.resolve(reply(index));
    return new Promise((resolve, reject) => {
      const deadlineMs = this.#options.clock.monotonicMs() + this.#config.requestTimeoutMs;
      const isChange = draft.records.length > 0;
      term.pending.add({ index, isChange, deadlineMs, run: () => resolve(reply(index)), reject });
    });
  }

  /** Proposes the records of `draft` as one Raft entry and returns the index of that entry. */
  #append(term: Term, draft: Draft): number {
    const index = this.#proposeEntry(draft.image.format.encode(draft.records, draft.image.featureLevel));
    if (!this.#leadership.isCurrent(term)) throw new UnknownOutcomeError();
    assert(index > draft.base.index, 'a proposal advances the log', { index, baseIndex: draft.base.index });
    const isExpectedIndex = index === draft.image.index;
    term.speculative = isExpectedIndex ? draft.image : draft.base.at(index - 1).apply(draft.records, index);
    this.#events.onAppended(draft);
    return index;
  }

  #proposeEntry(payload: Uint8Array): number {
    try {
      return this.#options.propose(payload);
    } catch (cause) {
      if (cause instanceof KafkaError || cause instanceof InvariantError) throw cause;
      throw new KafkaError('NOT_CONTROLLER', undefined, { cause });
    }
  }

  #entropyFor(newTopics: number, image: MetadataImage): Entropy {
    const { random, clock } = this.#options;
    const topicIds = Array.from({ length: newTopics }, () => uuidFrom(random.bytes(TOPIC_ID_BYTES)));
    const secret = image.producerIdOwnership ? undefined : uuidFrom(random.bytes(TOPIC_ID_BYTES));
    return { topicIds, secret, start: random.float(), wallMs: clock.wallMs() };
  }
}

/** Rejects a request that one broker sends with the id of another broker. */
function checkSender(request: unknown, { brokerId }: ControllerRequestContext): void {
  if (brokerId === undefined || request === null || typeof request !== 'object') return;
  if ('brokerId' in request && request.brokerId !== brokerId)
    throw new KafkaError(
      'CLUSTER_AUTHORIZATION_FAILED',
      `broker ${brokerId} cannot send requests for broker ${request.brokerId}`,
    );
}
