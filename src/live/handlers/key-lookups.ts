/** Runs an authorized LookupKeys request: applies the caller's quotas, and sends one request to each leader. */

import type { MetadataImage, TopicImage } from '../../core/cluster/metadata/image.ts';
import type { LeaderClient } from '../../core/cluster/metadata/leader-client.ts';
import { asError } from '../../core/platform/as-error.ts';
import { allOf, andThen, isPromise, type MaybePromise } from '../../core/platform/maybe-promise.ts';
import { sleep } from '../../core/platform/time/retry.ts';
import { ERROR_CODE, KafkaError } from '../../core/protocol/errors/errors.ts';
import { partitionOfKey } from '../../core/protocol/keys/murmur2.ts';
import type {
  LookupKeysRequest,
  LookupKeysResponse,
  LookupPage,
  LookupPosition,
} from '../../core/protocol/messages/lookup-keys.ts';
import { BlamelessError, type EndUserLimiter } from '../../core/security/end-user-limiter.ts';
import type { AccessControl } from '../../core/server/apis/auth/access-control.ts';
import type { ClientThrottle } from '../../core/server/apis/client-quotas/throttle.ts';
import type { MetadataCatchUp } from '../../core/server/apis/metadata-catch-up.ts';
import { isPeer, type RequestContext } from '../../core/server/apis/request-context.ts';
import { failedPage } from '../../core/storage/replication/key-reader.ts';
import { LeaderLookups, type LeaderLookupsOptions } from '../../core/storage/replication/leader-lookups.ts';
import type { JobTracker } from '../../queues/jobs/tracker.ts';
import { isStatusTopic } from '../../queues/metadata/queue-topics.ts';
import type { EndUserStatuses } from '../subscriptions/end-user-statuses.ts';
import { lookupTopic } from './lookup-request.ts';

const RESPONSE_BYTES_MAX = 4 * 2 ** 20;
/** A request may return this much even if the other responses of its connection fill the buffer. */
const RESPONSE_BYTES_MIN = 16 * 2 ** 10;
/** A caller over a quota waits at most this long, and then gets a retriable error. */
const THROTTLE_MS_MAX = 2000;
/** About the bytes that a leader reads, decompresses and parses in one millisecond. */
const COST_BYTES_PER_MS = 400_000;

const EMPTY_PAGE = {
  ...failedPage(0, 'NONE'),
  isComplete: true,
  nextOffset: 0,
  endOffset: 0,
  logStartOffset: 0,
};

export interface KeyLookupsOptions extends Omit<LeaderLookupsOptions, 'isCommitting'> {
  readonly nodeId: number;
  readonly leaders: Pick<LeaderClient, 'lookupKeys'>;
  readonly catchUp: Pick<MetadataCatchUp, 'confirm' | 'isCurrent'>;
  readonly access: Pick<AccessControl, 'endUserOf'>;
  readonly endUsers: EndUserLimiter;
  readonly statuses: EndUserStatuses;
  readonly jobs: Pick<JobTracker, 'settled'>;
  readonly quota: Pick<ClientThrottle, 'pushAllowance' | 'chargePush'>;
  image(): MetadataImage;
}

interface ClientCall {
  readonly request: LookupKeysRequest;
  readonly from: RequestContext;
  readonly isScoped: boolean;
  /** The end user, if the caller is one. */
  readonly user: string | undefined;
  /** The time until which the call may be throttled. */
  readonly deadlineMs: number;
}

const hasNews = ({ errorCode, records, isComplete, compactedOffset, endOffset }: LookupPage): boolean =>
  errorCode !== ERROR_CODE.NONE || records.length > 0 || !isComplete || compactedOffset > endOffset;

/** Returns the only partitions that can hold the keys of a request, if the topic guarantees that. */
function ownPartitionsOf(
  topic: TopicImage,
  { keys, keyPrefixes }: LookupKeysRequest,
): LookupPosition[] | undefined {
  if (!topic.config.placesKeys || topic.isMirrored || keys.length === 0 || keyPrefixes.length > 0)
    return undefined;
  const own = new Set(keys.map((key) => partitionOfKey(key, topic.partitions.length)));
  return Array.from(own, (partition) => ({ partition, currentLeaderEpoch: -1, offset: -1, leaderEpoch: -1 }));
}

/**
 * A client retries a failed partition before it returns any key of the request. After an error that is not retriable,
 * clients of all releases split the request instead, until the keys of other partitions no longer share it.
 */
function checkAvailable({ name }: TopicImage, pages: readonly LookupPage[]): void {
  const failed = pages.find(({ errorCode }) => errorCode !== ERROR_CODE.NONE);
  if (failed)
    throw new BlamelessError(
      'INVALID_REQUEST',
      `${name}-${failed.partition} is unavailable; look up its keys in a request of their own`,
    );
}

export class KeyLookups {
  readonly #options: KeyLookupsOptions;
  readonly #local: LeaderLookups;
  /** The end of the last lookup of each end user that has one running. */
  readonly #turns = new Map<string, Promise<unknown>>();

  constructor(options: KeyLookupsOptions) {
    this.#options = options;
    this.#local = new LeaderLookups({ ...options, isCommitting: (ids) => this.#isCommitting(ids) });
  }

  /**
   * @param isScoped true if a key pattern limits the caller, who then gets only the public view of a status topic
   * @throws KafkaError
   */
  serve(
    request: LookupKeysRequest,
    from: RequestContext,
    isScoped: boolean,
  ): MaybePromise<LookupKeysResponse> {
    // A node that names the leader epochs has already routed the request with current metadata.
    if (isPeer(from) && !isScoped && (request.partitions[0]?.currentLeaderEpoch ?? -1) >= 0) {
      const maxBytes = Math.min(request.maxBytes, RESPONSE_BYTES_MAX);
      return this.#serveLocally(lookupTopic(this.#options.image(), request).id, { ...request, maxBytes });
    }
    const user = this.#options.access.endUserOf(from);
    const deadlineMs = this.#options.clock.monotonicMs() + THROTTLE_MS_MAX;
    const call = { request, from, isScoped, user, deadlineMs };
    if (user === undefined) return this.#admit(call);
    // The cost is known only afterwards, so concurrent lookups of one user would all pass its limit.
    const previous = this.#turns.get(user);
    const response = previous ? previous.then(() => this.#admit(call)) : this.#admit(call);
    if (!isPromise(response)) return response;
    const leave = () => this.#turns.get(user) === turn && this.#turns.delete(user);
    const turn: Promise<unknown> = response.then(leave, leave);
    this.#turns.set(user, turn);
    return response;
  }

  #admit(call: ClientCall): MaybePromise<LookupKeysResponse> {
    const { catchUp, timers } = this.#options;
    const waitMs = this.#throttleMs(call);
    if (waitMs > 0) return sleep(timers, waitMs).then(() => this.#admit(call));
    if (call.from.caller.closed) throw new KafkaError('BROKER_NOT_AVAILABLE', 'the session has ended');
    // Without this, a deposed leader or a missing partition could hide an acknowledged write.
    return catchUp.isCurrent()
      ? this.#serveClient(call)
      : catchUp.confirm().then(() => this.#serveClient(call));
  }

  #serveClient({ request, from, isScoped, user }: ClientCall): MaybePromise<LookupKeysResponse> {
    const { image, quota, endUsers, statuses } = this.#options;
    const topic = lookupTopic(image(), request);
    if ('isAwaited' in topic) return { topicId: topic.id, costBytes: 0, partitions: [EMPTY_PAGE] };
    const wanted = Math.min(
      request.maxBytes,
      RESPONSE_BYTES_MAX,
      quota.pushAllowance(from)?.bytes ?? Infinity,
    );
    const maxBytes = Math.max(from.reserveResponse(wanted), Math.min(wanted, RESPONSE_BYTES_MIN));
    // No read continues from a complete page of such a request, so the pages without records can be omitted.
    const isFinal = request.isBackward && request.skipsOpenTransactions && request.partitions.length === 0;
    const own = isFinal ? ownPartitionsOf(topic, request) : undefined;
    const routed = own ? { ...request, partitions: own } : request;
    return andThen(this.#fromLeaders(topic, routed, maxBytes), ({ topicId, costBytes, partitions: all }) => {
      const pages = isFinal ? all.filter(hasNews) : all;
      const partitions = isScoped && isStatusTopic(topic) ? pages.map((page) => statuses.page(page)) : pages;
      let bytes = 0;
      for (const { records } of partitions) for (const { length } of records) bytes += length;
      if (bytes > 0 && !isPeer(from)) quota.chargePush(from, bytes);
      if (user !== undefined) endUsers.charge(user, { workMs: costBytes / COST_BYTES_PER_MS, roundTrips: 2 });
      if (own && own.length > 1) checkAvailable(topic, partitions);
      // The cost depends on the records of other users.
      return { topicId, costBytes: user === undefined ? costBytes : 0, partitions };
    });
  }

  /** Returns the time for which the caller must wait. @throws KafkaError if that would pass the deadline */
  #throttleMs({ from, user, deadlineMs }: ClientCall): number {
    const { clock, quota, endUsers } = this.#options;
    const delay = user === undefined ? undefined : endUsers.delayOf(user);
    const waitMs = delay?.waitMs ?? (isPeer(from) ? 0 : (quota.pushAllowance(from)?.waitMs ?? 0));
    if (waitMs === 0) return 0;
    const limit = delay && user ? endUsers.report(user, delay.limit) : 'the quota consumer_byte_rate';
    if (clock.monotonicMs() + waitMs <= deadlineMs) return waitMs;
    throw new KafkaError('THROTTLING_QUOTA_EXCEEDED', `${limit} is exhausted for the next ${waitMs} ms`);
  }

  #fromLeaders(
    topic: TopicImage,
    request: LookupKeysRequest,
    bytesMax: number,
  ): MaybePromise<LookupKeysResponse> {
    const byLeader = new Map<number, LookupPosition[]>();
    const count = request.partitions.length || topic.partitions.length;
    for (let index = 0; index < count; index++) {
      const { partition = index, offset = -1, leaderEpoch = -1 } = request.partitions[index] ?? {};
      const { leader = -1, leaderEpoch: currentLeaderEpoch = -1 } = topic.partitions[partition] ?? {};
      const position = { partition, currentLeaderEpoch, offset, leaderEpoch };
      if (!byLeader.get(leader)?.push(position)) byLeader.set(leader, [position]);
    }
    const { nodeId } = this.#options;
    const topicId = topic.id;
    const maxBytes = Math.max(1, Math.floor(bytesMax / byLeader.size));
    const parts: MaybePromise<LookupKeysResponse>[] = [];
    for (const [leader, partitions] of byLeader)
      if (leader !== nodeId)
        parts.push(this.#fromPeer(leader, topicId, { ...request, topicId, partitions, maxBytes }));
    // This node reads last, so that it does not delay the other leaders.
    const partitions = byLeader.get(nodeId);
    if (partitions) parts.push(this.#serveLocally(topicId, { ...request, partitions, maxBytes }));
    if (parts.length === 1) return parts[0] as MaybePromise<LookupKeysResponse>;
    return andThen(allOf(parts), (responses) => ({
      topicId,
      costBytes: responses.reduce((sum, { costBytes }) => sum + costBytes, 0),
      partitions: responses.flatMap((response) => response.partitions),
    }));
  }

  async #fromPeer(leader: number, topicId: string, request: LookupKeysRequest): Promise<LookupKeysResponse> {
    try {
      return await this.#options.leaders.lookupKeys(leader, request);
    } catch (error) {
      // The leader may also lack the topic still. Whatever the reason, another attempt can succeed.
      const message = leader < 0 ? null : `the leader, node ${leader}, failed: ${asError(error).message}`;
      const partitions = request.partitions.map(({ partition }) =>
        failedPage(partition, 'LEADER_NOT_AVAILABLE', message),
      );
      return { topicId, costBytes: 0, partitions };
    }
  }

  #serveLocally(topicId: string, request: LookupKeysRequest): MaybePromise<LookupKeysResponse> {
    const { image, jobs } = this.#options;
    if (!image().topics.get(topicId)?.config.jobs) return this.#local.serve(topicId, request);
    // The job commands of a transaction change the statuses only after its commit.
    return jobs.settled(topicId).then(
      () => this.#local.serve(topicId, request),
      (error: unknown) => {
        if (!(error instanceof KafkaError)) throw error;
        return { topicId, costBytes: 0, partitions: [failedPage(0, error.code, error.message)] };
      },
    );
  }

  async #isCommitting(producerIds: readonly number[]): Promise<boolean> {
    await this.#options.catchUp.confirm();
    const ids = new Set(producerIds);
    for (const { state, marker } of this.#options.image().openTransactions.values())
      if (state === 'PrepareCommit' && marker && ids.has(marker.producerId)) return true;
    return false;
  }
}
