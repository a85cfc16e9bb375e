/** Connects subscriptions to their callers, and applies permissions, quotas and limits for as long as they last. */

import type { MetadataImage } from '../../core/cluster/metadata/image.ts';
import { isWithheld, movedReason, redirectOf } from '../../core/cluster/metadata/sections/freezes.ts';
import { boundedLogger } from '../../core/platform/logging/bounded-logger.ts';
import { silentMeter } from '../../core/platform/metrics/silent-meter.ts';
import type { Clock, Counter, Logger, Meter, Timers } from '../../core/platform/ports.ts';
import { sleep } from '../../core/platform/time/retry.ts';
import type { ResponseOf } from '../../core/protocol/api.ts';
import { ERROR_CODE, KafkaError } from '../../core/protocol/errors/errors.ts';
import { FROM, Subscribe, type SubscribeRequest } from '../../core/protocol/messages/subscribe.ts';
import type { EndUserLimiter } from '../../core/security/end-user-limiter.ts';
import { scopeAdvice } from '../../core/security/key-scope.ts';
import { ANONYMOUS, type Principal, principalText } from '../../core/security/principal.ts';
import type { AccessControl } from '../../core/server/apis/auth/access-control.ts';
import type { Authenticator } from '../../core/server/apis/auth/authenticator.ts';
import type { Audit } from '../../core/server/apis/logging/audit.ts';
import type { MetadataCatchUp } from '../../core/server/apis/metadata-catch-up.ts';
import { isApplication, type RequestContext } from '../../core/server/apis/request-context.ts';
import { continuedRequest, LostPosition } from '../../mirrors/handlers/continued-positions.ts';
import { Delivery, entryAt } from '../subscriptions/delivery.ts';
import type { EndUserStatuses } from '../subscriptions/end-user-statuses.ts';
import { filterId, isEmptyFilter, type KeyFilter } from '../subscriptions/filter-index.ts';
import { SUBSCRIPTION_METRICS } from '../subscriptions/metrics.ts';
import type { SubscriptionService } from '../subscriptions/service.ts';
import type { Outlet, Subscription } from '../subscriptions/subscription.ts';
import {
  checkFeatures,
  type OpenRequest,
  permittedFilter,
  requestedFilter,
  requestedTopic,
  sizeOf,
  withPartitions,
} from './subscribe-request.ts';
import { type Account, type Size, SubscriberAccounts } from './subscriber-accounts.ts';

/** Pushing stops at this many unsent bytes on a connection, whatever credit the client has granted. */
const BUFFERED_BYTES_MAX = { service: 2 * 2 ** 20, endUser: 256 * 2 ** 10 };

/** Starting a subscription with more keys takes over a millisecond. */
const LARGE_FILTER_KEYS = 200;
/** A start confirms the metadata and lists offsets, which takes longer with more partitions. */
const START_ROUND_TRIPS = { least: 3, perPartition: 0.1 };

/** The `consumer_byte_rate` quota, as it applies to pushed records. */
interface PushQuota {
  /** Returns the bytes that may be pushed now, or the time to wait. Undefined if the client has no quota. */
  pushAllowance(from: RequestContext): { readonly bytes: number; readonly waitMs: number } | undefined;
  chargePush(from: RequestContext, bytes: number): void;
}

export interface SubscribersOptions {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly logger: Logger;
  readonly meter?: Meter | undefined;
  readonly service: SubscriptionService;
  readonly access: AccessControl;
  readonly authenticator: Authenticator;
  readonly audit: Audit;
  readonly statuses: EndUserStatuses;
  readonly quota: PushQuota;
  readonly endUsers: EndUserLimiter;
  readonly catchUp: Pick<MetadataCatchUp, 'confirm'>;
  readonly limits: {
    readonly subscriptionEntriesMax: number;
    readonly subscriptionEntriesPerConnectionMax: number;
  };
  image(): MetadataImage;
}

/** The caller's handle of a subscription. */
export interface OpenSubscription {
  readonly topicId: string;
  readonly partitionCount: number;
  /** Adds to the credit. */
  grant(bytes: number): void;
  close(): void;
}

/** The state that all subscribers of a node share. */
interface Shared extends SubscribersOptions {
  readonly messages: Counter;
  readonly bytes: Counter;
  readonly accounts: SubscriberAccounts;
  /** Counts the changes of the metadata that can affect permissions. */
  permissionsVersion: number;
}

/** A subscription id on the caller's connection, or a function in this process. */
type Target = number | ((delivery: Delivery) => void);

/** The subscribers of one caller. */
interface Session {
  readonly subscribers: Map<number | Subscriber, Subscriber>;
  entries: number;
  deliveries: number;
  /** True if a subscriber waits for the send buffer to drain. */
  isBackedUp: boolean;
  readonly isApplication: boolean;
}

export class Subscribers {
  readonly #shared: Shared;
  readonly #sessions = new Map<RequestContext['caller'], Session>();

  constructor(options: SubscribersOptions) {
    const { meter = silentMeter, logger, clock } = options;
    this.#shared = {
      ...options,
      logger: boundedLogger(logger, clock),
      messages: meter.counter(SUBSCRIPTION_METRICS.messages),
      bytes: meter.counter(SUBSCRIPTION_METRICS.bytes),
      accounts: new SubscriberAccounts(options),
      permissionsVersion: 0,
    };
    meter.onScrape((sample) => {
      const { entries, ofEndUsers } = this.#shared.accounts;
      sample(SUBSCRIPTION_METRICS.entries, entries);
      sample(SUBSCRIPTION_METRICS.endUserBytes, ofEndUsers.bytes);
    });
  }

  /** Opens a subscription that pushes over the caller's connection. @throws KafkaError */
  async subscribe(from: RequestContext, request: SubscribeRequest): Promise<ResponseOf<typeof Subscribe>> {
    const { subscriptionId } = request;
    if (this.find(from, subscriptionId))
      throw new KafkaError(
        'INVALID_REQUEST',
        `subscription id ${subscriptionId} is in use on this connection`,
      );
    const { topicId, partitionCount } = await this.open(from, request, subscriptionId);
    return { topicId, partitionCount };
  }

  /** Opens a subscription, which lasts at most until the caller closes. @throws KafkaError */
  async open(from: RequestContext, request: OpenRequest, target: Target): Promise<OpenSubscription> {
    const { catchUp, image, service, timers } = this.#shared;
    service.checkAvailable();
    // The subscriber is registered before the wait, so that the caller's next messages find it.
    const subscriber = new Subscriber(this.#shared, this.#sessionOf(from), from, request, target);
    try {
      subscriber.reserveRequested(request);
      // The end offsets decide where a reader starts and when a table is ready, so they must be current. A reader
      // that lists its positions needs neither, and can start without a controller, unless it would be rejected.
      if (request.from !== FROM.listedOnly || !knowsPositions(image(), subscriber, request))
        await catchUp.confirm();
      if (request.keys.length + request.keyPrefixes.length > LARGE_FILTER_KEYS) {
        // All requests that have waited together resume together, before any of them has been charged.
        const { owner } = subscriber;
        for (let waitMs = owner.delayMs(); waitMs > 0 && !from.caller.closed; waitMs = owner.delayMs())
          await sleep(timers, waitMs);
      }
      service.checkAvailable();
      subscriber.start(request);
      return subscriber;
    } catch (error) {
      subscriber.close();
      throw error;
    }
  }

  find({ caller }: RequestContext, subscriptionId: number): OpenSubscription | undefined {
    return this.#sessions.get(caller)?.subscribers.get(subscriptionId);
  }

  /** Applies a change of the metadata. A revoked permission takes effect before the next delivery. */
  onApplied(before: MetadataImage, after: MetadataImage): void {
    if (before.topics !== after.topics) this.#shared.service.onTopicsChanged();
    const redirect = before.freezes === after.freezes ? undefined : redirectOf(after);
    // A subscriber sends no requests, so it would never learn that the cluster has moved.
    if (redirect)
      for (const [caller, { isApplication }] of [...this.#sessions])
        if (isApplication) caller.close(movedReason(redirect));
    // Which claims count depends on the feature level, and whether ACLs apply depends on the settings of all nodes.
    if (
      before.acls === after.acls &&
      before.featureLevel === after.featureLevel &&
      before.nodeSettings === after.nodeSettings
    )
      return;
    this.#shared.permissionsVersion++;
    this.#shared.service.slices.run(reauthorizing(this.#sessions.values()));
  }

  /** Applies the claims with which a caller has authenticated again. */
  onAuthenticated({ caller }: RequestContext): void {
    const session = this.#sessions.get(caller);
    if (session) this.#shared.service.slices.run(reauthorizing([session]));
  }

  /** Closes all subscriptions with an error that sends their readers to another node. */
  close(): void {
    this.#shared.service.close();
  }

  #sessionOf(from: RequestContext): Session {
    const { caller } = from;
    const known = this.#sessions.get(caller);
    if (known) return known;
    const session: Session = {
      subscribers: new Map(),
      entries: 0,
      deliveries: 0,
      isBackedUp: false,
      isApplication: isApplication(from),
    };
    this.#sessions.set(caller, session);
    caller.pushChannel?.onDrain(() => {
      if (!session.isBackedUp) return;
      session.isBackedUp = false;
      // The subscriber that has waited longest goes first, since the buffer may fill up again before the last.
      const waiting = [...session.subscribers.values()].sort((left, right) => left.servedAt - right.servedAt);
      for (const subscriber of waiting) subscriber.grant(0);
    });
    caller.onClose(() => {
      this.#sessions.delete(caller);
      for (const subscriber of session.subscribers.values()) subscriber.close();
    });
    return session;
  }
}

function* reauthorizing(sessions: Iterable<Session>): Generator<void> {
  for (const { subscribers } of sessions)
    for (const subscriber of subscribers.values()) yield subscriber.reauthorize();
}

const WITHHELD_RETRY_MS = 500;
const NO_RESPONSE = () => 0;
const NO_SIZE: Size = { entries: 0, bytes: 0 };

class Subscriber implements OpenSubscription, Outlet {
  topicId = '';
  partitionCount = 0;
  /** The session's delivery count when this subscriber last got records. */
  servedAt = 0;
  readonly owner: Account;
  readonly #shared: Shared;
  readonly #session: Session;
  readonly #from: RequestContext;
  readonly #target: Target;
  readonly #topic: string;
  /** A consumer lists its positions. Like its fetches, its pushes stop during a planned switch. */
  readonly #isConsumer: boolean;
  #requested: KeyFilter | undefined;
  /** The principal that was authorized. Re-authentication replaces it, possibly with other claims. */
  #principal: Principal | undefined;
  #permissionsVersion = 0;
  #subscription: Subscription | undefined;
  #earlyCreditBytes = 0;
  #size = NO_SIZE;
  /** The reason why the subscriber was closed before it started. */
  #error: KafkaError | undefined;
  /** True if a key pattern limits the caller. */
  #isScoped = false;
  #isThrottled = false;
  #isClosed = false;

  constructor(shared: Shared, session: Session, from: RequestContext, request: OpenRequest, target: Target) {
    this.#shared = shared;
    this.#session = session;
    // The request's own context would keep the request's buffers alive.
    const { caller, clientId, apiVersion } = from;
    this.#from = { caller, clientId, apiVersion, reserveResponse: NO_RESPONSE };
    this.#target = target;
    this.owner = shared.accounts.accountOf(
      shared.access.endUserOf(from),
      caller.principal === ANONYMOUS ? session : principalText(caller.principal),
    );
    this.#topic = request.topic;
    this.#isConsumer = request.from === FROM.listedOnly && session.isApplication;
    this.#requested = requestedFilter(request);
    session.subscribers.set(this.#key, this);
  }

  get #key(): number | Subscriber {
    return typeof this.#target === 'number' ? this.#target : this;
  }

  /** Charges an end user for what the subscriber holds while it waits for metadata. @throws KafkaError */
  reserveRequested({ last = 0, partitions }: OpenRequest): void {
    const { bytes } = withPartitions(sizeOf(this.#requested, last, this.#from.clientId), partitions.length);
    this.#reserve({ entries: 0, bytes });
    this.owner.charge(0, START_ROUND_TRIPS.least);
  }

  /** A consumer would keep the former topic id for the new records, so it moves to the new topic by itself. */
  continued(image: MetadataImage, request: OpenRequest): OpenRequest | KafkaError {
    const isConsumer = typeof this.#target === 'number' && request.from === FROM.listedOnly;
    return isConsumer ? request : continuedRequest(image, request);
  }

  start(given: OpenRequest): void {
    const { clock, image, service } = this.#shared;
    const startMs = clock.monotonicMs();
    if (this.#error) throw this.#error;
    // Authorization comes first, so that the error does not reveal whether the topic exists.
    const filter = this.#authorize();
    if (filter instanceof KafkaError) throw filter;
    const request = this.continued(image(), given);
    if (request instanceof LostPosition && typeof this.#target === 'number') {
      this.#reportTruncation(given, request);
      return;
    }
    if (request instanceof KafkaError) throw request;
    const topic = requestedTopic(image(), request);
    if (topic instanceof KafkaError) throw topic;
    checkFeatures(image(), request);
    this.topicId = topic.id;
    this.partitionCount = topic.partitions.length;
    if (this.#isClosed || this.#from.caller.closed) return;
    const { partitions } = request.from === FROM.listedOnly ? request : topic;
    this.#reserve(withPartitions(sizeOf(filter, request.last ?? 0, this.#from.clientId), partitions.length));
    // No record can match an empty filter, so its reader skips the history.
    const skipsHistory = filter && isEmptyFilter(filter) && request.from !== FROM.listedOnly;
    const start = skipsHistory ? { ...request, from: FROM.latest, partitions: [], last: 0 } : request;
    this.#subscription = service.open(topic, start, filter, this);
    // Readers with the same filter keep one copy of it.
    this.#requested &&= this.#subscription.group;
    this.#subscription.grant(this.#earlyCreditBytes);
    this.owner.charge(clock.monotonicMs() - startMs, partitions.length * START_ROUND_TRIPS.perPartition);
  }

  /** The response keeps the former topic id, so that the reader's positions do not become valid in the new topic. */
  #reportTruncation({ topicId = '' }: OpenRequest, { partition, endOffset }: LostPosition): void {
    this.topicId = topicId;
    this.partitionCount = 1;
    const entry = entryAt(partition, { offset: endOffset, leaderEpoch: -1 }, endOffset);
    entry.errorCode = ERROR_CODE.OFFSET_OUT_OF_RANGE;
    entry.divergingEpoch = { epoch: -1, endOffset };
    const { meter = silentMeter, logger } = this.#shared;
    meter.counter(SUBSCRIPTION_METRICS.errors, 'OFFSET_OUT_OF_RANGE').add();
    logger.info(
      { topic: this.#topic, partition, endOffset },
      'The position of a subscription was lost in a restore or a promotion',
    );
    this.send(new Delivery([entry]));
    this.close();
  }

  onResized(partitionCount: number): void {
    const size = withPartitions(this.#size, partitionCount - this.partitionCount);
    this.partitionCount = partitionCount;
    this.#shared.accounts.record(this.owner, this, size);
    this.#resize(size);
  }

  grant(bytes: number): void {
    if (bytes < 0)
      this.#subscription?.close(new KafkaError('INVALID_REQUEST', 'creditBytes must not be negative'));
    else if (this.#subscription) this.#subscription.grant(bytes);
    else this.#earlyCreditBytes += bytes;
  }

  close(error?: KafkaError): void {
    this.#error ??= error;
    this.#subscription?.close(error);
    this.onClosed();
  }

  /** Closes the subscription unless the caller's permissions still result in the same filter. */
  reauthorize(): void {
    const subscription = this.#subscription;
    const { clock, permissionsVersion } = this.#shared;
    const isCurrent =
      this.#from.caller.principal === this.#principal && this.#permissionsVersion === permissionsVersion;
    if (!subscription || isCurrent || this.#isClosed) return;
    const startMs = clock.monotonicMs();
    const hasNewClaims = this.#from.caller.principal !== this.#principal;
    const filter = this.#authorize();
    if (filter instanceof KafkaError) subscription.close(filter);
    else if (!this.#requested && (filter && filterId(filter)) !== subscription.group?.id)
      subscription.close(
        new KafkaError('REBALANCE_IN_PROGRESS', 'the permitted keys have changed; subscribe again'),
      );
    if (hasNewClaims) this.owner.charge(clock.monotonicMs() - startMs);
  }

  allowance(): number {
    const { authenticator, quota } = this.#shared;
    const { caller } = this.#from;
    if (authenticator.closeIfExpired(this.#from)) this.close();
    else this.reauthorize();
    if (this.#isClosed || this.#isThrottled) return 0;
    const bufferedBytesMax = this.owner.isEndUser ? BUFFERED_BYTES_MAX.endUser : BUFFERED_BYTES_MAX.service;
    if ((caller.pushChannel?.bufferedBytes ?? 0) >= bufferedBytesMax) {
      this.#session.isBackedUp = true;
      return 0;
    }
    const isHeld = this.#isConsumer && isWithheld(this.#shared.image(), this.topicId);
    const waitMs = isHeld ? WITHHELD_RETRY_MS : this.owner.pushDelayMs();
    const allowed = waitMs > 0 ? { bytes: 0, waitMs } : quota.pushAllowance(this.#from);
    if (allowed?.bytes === 0) this.#throttle(allowed.waitMs);
    return Math.min(allowed?.bytes ?? bufferedBytesMax, bufferedBytesMax);
  }

  visibleStatuses(delivery: Delivery): Delivery {
    return this.#isScoped ? this.#shared.statuses.delivery(delivery) : delivery;
  }

  send(delivery: Delivery, onSent?: () => void): void {
    const { messages, bytes, quota, endUsers, logger, meter } = this.#shared;
    const { caller } = this.#from;
    messages.add();
    this.owner.chargePush(delivery.bytes);
    if (delivery.bytes > 0) {
      bytes.add(delivery.bytes);
      quota.chargePush(this.#from, delivery.bytes);
      this.servedAt = ++this.#session.deliveries;
    } else if (delivery.error) {
      const { code, message: reason } = delivery.error;
      meter?.counter(SUBSCRIPTION_METRICS.errors, code).add();
      const { endUser } = this.owner;
      const line = 'Closed a subscription';
      if (endUser === undefined || endUsers.lines.admit(endUser, line))
        logger.info({ topic: this.#topic, remote: caller.remote, code, reason }, line);
    }
    try {
      if (typeof this.#target === 'number') caller.pushChannel?.push(delivery.encode(this.#target), onSent);
      else this.#target(delivery);
    } catch (err) {
      // The other readers of the delivery must still get it.
      logger.error({ topic: this.#topic, remote: caller.remote, err }, 'A delivery to a subscriber failed');
      this.#subscription?.close(new KafkaError('UNKNOWN_SERVER_ERROR'));
    }
  }

  onClosed(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#session.subscribers.delete(this.#key);
    this.#shared.accounts.release(this.owner, this);
    this.#resize(NO_SIZE);
  }

  #authorize(): KeyFilter | undefined | KafkaError {
    const { access, audit } = this.#shared;
    this.#principal = this.#from.caller.principal;
    this.#permissionsVersion = this.#shared.permissionsVersion;
    const scope = access.keyScope(this.#from, 'read', this.#topic);
    this.#isScoped = scope !== undefined;
    const filter = permittedFilter(this.#requested, scope);
    if (filter !== 'denied') return filter;
    // A user who is in no group yet may wait for a token that names one.
    if (!this.#requested && scope?.hasEmptyList) return { keys: [], prefixes: [] };
    audit.denied(Subscribe.name, this.#from, [
      { operation: 'read', resourceType: 'topic', resource: this.#topic },
    ]);
    return new KafkaError(
      'TOPIC_AUTHORIZATION_FAILED',
      access.explain(this.#from, 'read', 'topic', this.#topic, scopeAdvice(scope)),
    );
  }

  #reserve(size: Size): void {
    const { subscriptionEntriesPerConnectionMax } = this.#shared.limits;
    if (this.#isClosed) return;
    if (this.#session.entries - this.#size.entries + size.entries > subscriptionEntriesPerConnectionMax)
      throw new KafkaError(
        'POLICY_VIOLATION',
        `this connection would exceed limits.subscriptionEntriesPerConnectionMax (${subscriptionEntriesPerConnectionMax}); subscribe to fewer partitions or keys`,
      );
    this.#shared.accounts.reserve(this.owner, this, size);
    this.#resize(size);
  }

  #resize(size: Size): void {
    this.#session.entries += size.entries - this.#size.entries;
    this.#size = size;
  }

  #throttle(waitMs: number): void {
    this.#isThrottled = true;
    this.#shared.timers.set(waitMs, () => {
      this.#isThrottled = false;
      this.#subscription?.resume();
    });
  }
}

/** True if the image has the topic, the partitions and the leader epochs that a request lists. */
function knowsPositions(image: MetadataImage, subscriber: Subscriber, request: OpenRequest): boolean {
  const current = subscriber.continued(image, request);
  if (current instanceof KafkaError) return false;
  const topic = requestedTopic(image, current);
  if (topic instanceof KafkaError) return false;
  return current.partitions.every(
    ({ partition, leaderEpoch }) => leaderEpoch <= (image.partition(topic.id, partition)?.leaderEpoch ?? -1),
  );
}
