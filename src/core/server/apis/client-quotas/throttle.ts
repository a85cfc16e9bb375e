/**
 * Enforces client quotas. The response is sent immediately with a throttle time, and the connection's next
 * request is not processed until that time has passed (KIP-219). Quota debt is tracked per client, not per
 * connection, and no records are fetched or appended until it is repaid. A client therefore gains nothing by
 * ignoring the throttle time or by reconnecting.
 */

import type { ClientQuotaKey } from '../../../cluster/metadata/client-quotas.ts';
import type { MetadataImage } from '../../../cluster/metadata/image.ts';
import { boundedLogger } from '../../../platform/logging/bounded-logger.ts';
import { andThen } from '../../../platform/maybe-promise.ts';
import { silentMeter } from '../../../platform/metrics/silent-meter.ts';
import type { Clock, Logger, Meter, Timers } from '../../../platform/ports.ts';
import { Pause } from '../../../platform/time/pause.ts';
import { sleep } from '../../../platform/time/retry.ts';
import { BURST_MS } from '../../../platform/time/token-bucket.ts';
import type { AnyApi } from '../../../protocol/api.ts';
import { type ErrorName, KafkaError } from '../../../protocol/errors/errors.ts';
import { rejectionFor } from '../../../protocol/errors/rejection.ts';
import { Fetch, type FetchRequest, type FetchResponse } from '../../../protocol/messages/fetch.ts';
import { Produce, type ProduceRequest } from '../../../protocol/messages/produce.ts';
import { quotaUserOf } from '../../../security/principal.ts';
import { loggable } from '../logging/loggable.ts';
import { BROKER_METRICS } from '../metrics.ts';
import { type BrokerRoute, isAtLeast, isPeer, type RequestContext } from '../request-context.ts';
import { type Client, ClientQuotaLimiter, type Throttle, type Usage } from './limiter.ts';
import { mutationsOf } from './mutations.ts';

/**
 * The maximum throttle time per request. A client that is further over its quota is throttled several times,
 * because one long pause would make it consider the node dead.
 */
const WAIT_MS_MAX = 10_000;
/** The maximum time that a throttled produce request is held in memory. */
const HOLD_MS_MAX = 60_000;
/**
 * A throttled consumer waits up to this many extra steps of `STAGGER_MS`, so that consumers that share a
 * quota do not all resume at once. Their token bucket keeps refilling during the extra wait.
 */
const STAGGER_STEPS = 10;
const STAGGER_MS = 10;

export interface ThrottleOptions {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly logger: Logger;
  readonly meter?: Meter | undefined;
  readonly image: () => MetadataImage;
  /** The partition count of a new topic whose request does not specify a count. */
  readonly defaultPartitions: number;
}

interface ProduceHold {
  /** Resolves when the request may proceed. Undefined if it may proceed immediately. */
  readonly over: Promise<void> | undefined;
  readonly throttleTimeMs: number;
}

type Caller = RequestContext['caller'];

export class ClientThrottle {
  readonly #options: ThrottleOptions;
  readonly #meter: Meter;
  /** A client can make up client ids, each of which is throttled for the first time. */
  readonly #logger: Logger;
  readonly #limiter = new ClientQuotaLimiter();
  /** Connections whose next requests are delayed by a throttle. */
  readonly #paused = new WeakMap<Caller, Pause>();
  /** The number of consecutive fetches that returned no records, per connection. */
  readonly #emptyFetches = new WeakMap<Caller, number>();

  constructor(options: ThrottleOptions) {
    this.#options = options;
    this.#logger = boundedLogger(options.logger, options.clock);
    this.#meter = options.meter ?? silentMeter;
  }

  /**
   * Wraps a route with quota enforcement. Nothing is measured for a client without a quota, and a synchronous handler
   * stays synchronous unless its request is throttled.
   */
  limited(route: BrokerRoute): BrokerRoute {
    const { api, handler } = route;
    return {
      api,
      handler: (request, from) => {
        // A connection may still be paused after its quota is removed. Its new requests must then wait
        // too, or they would overtake its paused requests.
        if (this.#pauseOf(route, from.caller) && !isPeer(from))
          return this.#servePaused(route, request, from);
        return this.#isLimited(from) ? this.#serve(route, request, from) : handler(request, from);
      },
    };
  }

  /** Returns the bytes that a subscriber may be sent now, or the time to wait. Undefined if it has no quota. */
  pushAllowance(from: RequestContext): { bytes: number; waitMs: number } | undefined {
    const balance = this.#options.image().clientQuotas.size > 0 && this.#balance(from, 'consumer_byte_rate');
    if (!balance) return undefined;
    const waitMs = Math.ceil(Math.min(balance.debtMs, WAIT_MS_MAX));
    return { bytes: waitMs > 0 ? 0 : Math.ceil((balance.quota * BURST_MS) / 1000), waitMs };
  }

  /** Charges pushed records to the same quota as fetched ones. */
  chargePush(from: RequestContext, bytes: number): void {
    if (this.#options.image().clientQuotas.size > 0) this.#charge(from, { consumer_byte_rate: bytes });
  }

  /**
   * Charges a request that has no connection to pause, such as an HTTP request. If the client is still over one
   * of these quotas, nothing is charged, and the throttle is returned.
   */
  chargeUnlessExhausted(from: RequestContext, usage: Usage): Throttle | undefined {
    if (this.#options.image().clientQuotas.size === 0) return undefined;
    for (const key of Object.keys(usage) as ClientQuotaKey[]) {
      const { quota = 0, debtMs = 0 } = this.#balance(from, key) ?? {};
      if (debtMs > 0) return { key, quota, waitMs: Math.ceil(debtMs), isFirst: false };
    }
    this.#charge(from, usage);
    return undefined;
  }

  /** True if the caller has the quota `key` or, without a key, any quota. Nodes have none. */
  #isLimited(from: RequestContext, key?: ClientQuotaKey): boolean {
    const { clock, image } = this.#options;
    const quotas = image().clientQuotas;
    return (
      quotas.size > 0 &&
      !isPeer(from) &&
      this.#limiter.applies(quotas, clientOf(from), clock.monotonicMs(), key)
    );
  }

  async #servePaused(route: BrokerRoute, request: unknown, from: RequestContext): Promise<unknown> {
    const { api } = route;
    const urgent = route.quota?.urgentPartOf?.(request as never);
    if (urgent) return this.#serve(route, urgent, from);
    const arrivedAtMs = this.#options.clock.monotonicMs();
    // Check again after each pause: an earlier waiting request may have exhausted the quota again.
    for (let pause = this.#pauseOf(route, from.caller); pause; pause = this.#pauseOf(route, from.caller))
      await pause;
    if (api.key === Produce.key && isAbandoned(request as ProduceRequest, from.caller)) return undefined;
    return this.#serve(route, request, { ...from, arrivedAtMs });
  }

  /** Applies the quotas that are charged before a request runs. */
  #serve(route: BrokerRoute, request: unknown, from: RequestContext): unknown {
    const { api } = route;
    if (api.key === Produce.key) return this.#produce(route, request as ProduceRequest, from);
    const bytes = route.quota?.writtenBytesOf?.(request as never);
    if (bytes !== undefined) return this.#run(route, request, from, { producer_byte_rate: bytes });
    const { image, defaultPartitions } = this.#options;
    const mutations = mutationsOf(api, request, image(), defaultPartitions);
    if (!mutations) return this.#run(route, request, from);
    if (!isAtLeast(from, mutations.rejectedSince))
      return this.#run(route, request, from, { controller_mutation_rate: mutations.count });
    const throttle = this.#admitMutations(from, mutations.count);
    return throttle
      ? rejection(api, request, 'THROTTLING_QUOTA_EXCEEDED', throttle)
      : this.#run(route, request, from);
  }

  #produce(route: BrokerRoute, request: ProduceRequest, from: RequestContext): unknown {
    const turn = this.#holdProduce(request, from);
    if ('key' in turn)
      // With `acks=0` there is no response, so the error is signaled by closing the connection.
      return request.acks === 0
        ? from.caller.close(exhaustedMessage(turn))
        : rejection(route.api, request, 'REQUEST_TIMED_OUT', turn);
    const { over, throttleTimeMs } = turn;
    if (!over) return this.#run(route, request, from, undefined, throttleTimeMs);
    return over.then(() =>
      isAbandoned(request, from.caller)
        ? undefined
        : this.#run(route, request, from, undefined, throttleTimeMs),
    );
  }

  /** Runs the handler, and then charges its time, its fetched bytes and `usage`. */
  #run(
    route: BrokerRoute,
    request: unknown,
    from: RequestContext,
    usage?: Usage,
    throttleTimeMsMin = 0,
  ): unknown {
    const { clock } = this.#options;
    const { api, handler } = route;
    const startMs = clock.monotonicMs();
    const pending = isFetch(route)
      ? this.#fetch(api, handler, request as FetchRequest, from)
      : handler(request, this.#withTopicQuota(from));
    // Only the handler's synchronous time on the event loop is charged, not the time that it waits
    // afterwards.
    const busyMs = clock.monotonicMs() - startMs;
    return andThen(pending, (response) => {
      const fetchedMs = isFetch(route) && response ? this.#chargeFetch(from, response as FetchResponse) : 0;
      // A `request_percentage` of 100 allows 1,000 ms of handler time per second, so 10 ms are charged as one
      // unit.
      const requestMs = this.#charge(from, { request_percentage: busyMs / 10, ...usage });
      const throttleTimeMs = Math.max(throttleTimeMsMin, fetchedMs, requestMs);
      return response === undefined || throttleTimeMs === 0
        ? response
        : { ...(response as object), throttleTimeMs };
    });
  }

  #withTopicQuota(from: RequestContext): RequestContext {
    if (!this.#isLimited(from, 'controller_mutation_rate')) return from;
    return { ...from, admitTopics: (counts) => this.#admitTopics(from, counts) };
  }

  /**
   * Charges a produce request on arrival, and holds it until the client's earlier debt, from any connection,
   * is repaid. Returns a throttle instead if the hold would exceed the request's timeout.
   */
  #holdProduce(request: ProduceRequest, from: RequestContext): ProduceHold | Throttle {
    const key = 'producer_byte_rate';
    const { quota = 0, debtMs = 0 } = this.#balance(from, key) ?? {};
    const holdMs = Math.ceil(debtMs);
    const holdMsMax = request.acks === 0 ? HOLD_MS_MAX : Math.min(request.timeoutMs, HOLD_MS_MAX);
    if (holdMs > Math.max(holdMsMax, WAIT_MS_MAX))
      return { key, quota, waitMs: this.#charge(from, { [key]: 0 }), isFirst: false };
    const over = holdMs > 0 ? sleep(this.#options.timers, holdMs) : undefined;
    // Pause the connection 1 ms longer than this request is held, so that its next request cannot run first.
    if (over) this.#pause(from.caller, holdMs + 1);
    const throttleTimeMs = this.#charge(from, written(request));
    if (!over) return { over, throttleTimeMs };
    const leftMs = (this.#balance(from, key)?.debtMs ?? 0) - holdMs;
    return { over, throttleTimeMs: Math.ceil(Math.min(Math.max(0, leftMs), WAIT_MS_MAX)) };
  }

  /**
   * Limits a fetch to the bytes that the client's quota allows in `BURST_MS`, but at least one batch. A
   * client that is already over its quota gets no records.
   */
  #fetch(api: AnyApi, handler: BrokerRoute['handler'], request: FetchRequest, from: RequestContext): unknown {
    // Check the quota each time a waiting fetch reads the log, not only on arrival. Other connections that
    // share the quota may have used it up during the wait.
    const reserveResponse = (bytesMax: number): number => {
      const balance = this.#balance(from, 'consumer_byte_rate');
      if (!balance) return from.reserveResponse(bytesMax);
      const windowBytes = Math.ceil((balance.quota * BURST_MS) / 1000);
      return from.reserveResponse(balance.debtMs > 0 ? 0 : Math.min(bytesMax, windowBytes));
    };
    if (api.key !== Fetch.key) return handler(request, { ...from, reserveResponse });
    // Raise `maxBytes` to at least 1. With 0, the fetch would return its first batch even if the quota allows
    // no bytes.
    return handler({ ...request, maxBytes: Math.max(1, request.maxBytes) }, { ...from, reserveResponse });
  }

  /**
   * Charges the fetched bytes to the quota, and returns the throttle time in milliseconds. Each consecutive
   * empty fetch shortens that time, so among connections that share a quota, the one that has gone longest
   * without records resumes first.
   */
  #chargeFetch(from: RequestContext, response: FetchResponse): number {
    const bytes = bytesIn(response);
    const misses = bytes > 0 ? 0 : (this.#emptyFetches.get(from.caller) ?? 0) + 1;
    this.#emptyFetches.set(from.caller, misses);
    return this.#charge(
      from,
      { consumer_byte_rate: bytes },
      Math.max(0, STAGGER_STEPS - misses) * STAGGER_MS,
    );
  }

  #admitTopics(from: RequestContext, partitionCounts: readonly number[]): number {
    const { defaultPartitions } = this.#options;
    const rejectedAt = partitionCounts.findIndex((count) =>
      this.#admitMutations(from, count > 0 ? count : defaultPartitions),
    );
    return rejectedAt < 0 ? partitionCounts.length : rejectedAt;
  }

  /**
   * Charges created or deleted partitions to the mutation quota (KIP-599). Returns a throttle instead if the
   * client is still over that quota from earlier requests.
   */
  #admitMutations(from: RequestContext, count: number): Throttle | undefined {
    const { clock, image } = this.#options;
    const key = 'controller_mutation_rate';
    const throttle = this.#limiter.admit(
      image().clientQuotas,
      clientOf(from),
      key,
      count,
      clock.monotonicMs(),
    );
    if (throttle) this.#report(throttle, Math.ceil(throttle.waitMs), from);
    return throttle;
  }

  #balance(from: RequestContext, key: ClientQuotaKey): ReturnType<ClientQuotaLimiter['balance']> {
    const { clock, image } = this.#options;
    return this.#limiter.balance(image().clientQuotas, clientOf(from), key, clock.monotonicMs());
  }

  /**
   * Charges a client's usage, and pauses its connection if it exceeds a quota. Returns the length of the
   * pause in milliseconds, including `extraMs`, or 0 if there is no pause.
   */
  #charge(from: RequestContext, usage: Usage, extraMs = 0): number {
    const { clock, image } = this.#options;
    const { user, clientId } = clientOf(from);
    const throttle = this.#limiter.charge(image().clientQuotas, user, clientId, usage, clock.monotonicMs());
    if (!throttle) return 0;
    const throttleTimeMs = Math.ceil(Math.min(throttle.waitMs + extraMs, WAIT_MS_MAX));
    this.#pause(from.caller, throttleTimeMs);
    this.#report(throttle, throttleTimeMs, from);
    return throttleTimeMs;
  }

  #report({ key, quota, isFirst }: Throttle, throttleTimeMs: number, from: RequestContext): void {
    this.#meter.counter(BROKER_METRICS.throttles, key).add();
    if (!isFirst) return;
    const { clientId, caller } = from;
    const client = { user: quotaUserOf(caller.principal), clientId, remote: caller.remote };
    const fields = { ...client, [key]: quota, throttleTimeMs };
    this.#logger.info(loggable(fields), 'Throttling a client that exceeds its quota');
  }

  /**
   * Returns the pause that a request must wait for. Odradek clients multiplex everything over one or two
   * connections, so only writes and fetches are paused and heartbeats continue. Kafka connections are
   * processed in order, so all of their requests are paused.
   */
  #pauseOf(route: BrokerRoute, caller: Caller): Promise<void> | undefined {
    const isHeldBack =
      caller.encoding === 'kafka' ||
      route.api.key === Produce.key ||
      route.quota?.isPausable ||
      isFetch(route);
    return isHeldBack ? this.#paused.get(caller)?.over : undefined;
  }

  #pause(caller: Caller, waitMs: number): void {
    let pause = this.#paused.get(caller);
    if (!pause) {
      pause = new Pause(this.#options);
      this.#paused.set(caller, pause);
      caller.onClose(() => andThen(caller.drained, () => pause?.end()));
    }
    if (!caller.closed || caller.drained) pause.extend(waitMs);
  }
}

const isFetch = ({ api, quota }: BrokerRoute): boolean => api.key === Fetch.key || quota?.isFetch === true;

/**
 * True if a throttled request must be dropped. A client that disconnected without its response may already have
 * resent the records, so appending them could create duplicates.
 */
const isAbandoned = ({ acks }: ProduceRequest, caller: Caller): boolean =>
  caller.isAborted === true || (caller.closed && acks !== 0);

const clientOf = ({ caller, clientId }: RequestContext): Client => ({
  user: quotaUserOf(caller.principal),
  clientId: clientId ?? '',
});

const exhaustedMessage = ({ key, quota, waitMs }: Throttle): string =>
  `the quota ${key}=${quota} is exhausted for the next ${Math.ceil(waitMs)} ms`;

function rejection(api: AnyApi, request: unknown, error: ErrorName, throttle: Throttle): unknown {
  const response = rejectionFor(api, request, new KafkaError(error, exhaustedMessage(throttle)));
  return { ...(response as object), throttleTimeMs: Math.ceil(throttle.waitMs) };
}

function written({ topicData }: ProduceRequest): Usage {
  let bytes = 0;
  for (const { partitionData } of topicData) bytes += lengthOf(partitionData);
  return { producer_byte_rate: bytes };
}

function bytesIn({ responses }: FetchResponse): number {
  let bytes = 0;
  for (const { partitions } of responses) bytes += lengthOf(partitions);
  return bytes;
}

function lengthOf(partitions: readonly { readonly records: readonly Uint8Array[] }[]): number {
  let bytes = 0;
  for (const { records } of partitions) for (const { length } of records) bytes += length;
  return bytes;
}
