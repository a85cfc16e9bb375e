/** Runs an authorized LookupKeys request: applies the caller's quotas, and sends one request to each leader. */

import type { MetadataImage, TopicImage } from '../../cluster/metadata/image.ts';
import type { LeaderClient } from '../../cluster/metadata/leader-client.ts';
import { isStatusTopic } from '../../cluster/metadata/queue-topics.ts';
import { asError } from '../../platform/as-error.ts';
import { sleep } from '../../platform/time/retry.ts';
import { KafkaError } from '../../protocol/errors.ts';
import type {
  LookupKeysRequest,
  LookupKeysResponse,
  LookupPosition,
} from '../../protocol/messages/lookup-keys.ts';
import type { JobTracker } from '../../queues/jobs/tracker.ts';
import type { EndUserLimiter } from '../../security/end-user-limiter.ts';
import { failedPage } from '../../storage/replication/key-reader.ts';
import { LeaderLookups, type LeaderLookupsOptions } from '../../storage/replication/leader-lookups.ts';
import { publicPage } from '../subscriptions/status-feed.ts';
import type { AccessControl } from './auth/access-control.ts';
import type { ClientThrottle } from './client-quotas/throttle.ts';
import type { MetadataCatchUp } from './metadata-catch-up.ts';
import { isPeer, type RequestContext } from './request-context.ts';
import { lookupTopic } from './validation/lookup-request.ts';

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
  readonly catchUp: Pick<MetadataCatchUp, 'confirm'>;
  readonly access: Pick<AccessControl, 'endUserOf'>;
  readonly endUsers: EndUserLimiter;
  readonly jobs: Pick<JobTracker, 'settled'>;
  readonly quota: Pick<ClientThrottle, 'pushAllowance' | 'chargePush'>;
  image(): MetadataImage;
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
  serve(request: LookupKeysRequest, from: RequestContext, isScoped: boolean): Promise<LookupKeysResponse> {
    // A node that names the leader epochs has already routed the request with current metadata.
    if (isPeer(from) && !isScoped && (request.partitions[0]?.currentLeaderEpoch ?? -1) >= 0) {
      const maxBytes = Math.min(request.maxBytes, RESPONSE_BYTES_MAX);
      return this.#serveLocally(lookupTopic(this.#options.image(), request).id, { ...request, maxBytes });
    }
    const user = this.#options.access.endUserOf(from);
    const deadlineMs = this.#options.clock.monotonicMs() + THROTTLE_MS_MAX;
    const run = () => this.#serveClient(request, from, isScoped, user, deadlineMs);
    if (user === undefined) return run();
    // The cost is known only afterwards, so concurrent lookups of one user would all pass its limit.
    const response = this.#turns.get(user)?.then(run) ?? run();
    const leave = () => this.#turns.get(user) === turn && this.#turns.delete(user);
    const turn: Promise<unknown> = response.then(leave, leave);
    this.#turns.set(user, turn);
    return response;
  }

  async #serveClient(
    request: LookupKeysRequest,
    from: RequestContext,
    isScoped: boolean,
    user: string | undefined,
    deadlineMs: number,
  ): Promise<LookupKeysResponse> {
    const { catchUp, image, quota, endUsers, timers } = this.#options;
    for (let waitMs = this.#throttleMs(from, user, deadlineMs); waitMs > 0; ) {
      await sleep(timers, waitMs);
      waitMs = this.#throttleMs(from, user, deadlineMs);
    }
    if (from.caller.closed) throw new KafkaError('BROKER_NOT_AVAILABLE', 'the session has ended');
    // Without this, a deposed leader or a missing partition could hide an acknowledged write.
    await catchUp.confirm();
    const topic = lookupTopic(image(), request);
    if ('isAwaited' in topic) return { topicId: topic.id, costBytes: 0, partitions: [EMPTY_PAGE] };
    const wanted = Math.min(
      request.maxBytes,
      RESPONSE_BYTES_MAX,
      quota.pushAllowance(from)?.bytes ?? Infinity,
    );
    const maxBytes = Math.max(from.reserveResponse(wanted), Math.min(wanted, RESPONSE_BYTES_MIN));
    const found = await this.#fromLeaders(topic, request, maxBytes);
    const response =
      isScoped && isStatusTopic(topic) ? { ...found, partitions: found.partitions.map(publicPage) } : found;
    let bytes = 0;
    for (const { records } of response.partitions) for (const { length } of records) bytes += length;
    if (bytes > 0 && !isPeer(from)) quota.chargePush(from, bytes);
    if (user === undefined) return response;
    endUsers.charge(user, { workMs: response.costBytes / COST_BYTES_PER_MS, roundTrips: 2 });
    // The cost depends on the records of other users.
    return { ...response, costBytes: 0 };
  }

  /** Returns the time for which the caller must wait. @throws KafkaError if that would pass the deadline */
  #throttleMs(from: RequestContext, user: string | undefined, deadlineMs: number): number {
    const { clock, quota, endUsers } = this.#options;
    const delay = user === undefined ? undefined : endUsers.delayOf(user);
    const waitMs = delay?.waitMs ?? (isPeer(from) ? 0 : (quota.pushAllowance(from)?.waitMs ?? 0));
    if (waitMs === 0) return 0;
    const limit = delay && user ? endUsers.report(user, delay.limit) : 'the quota consumer_byte_rate';
    if (clock.monotonicMs() + waitMs <= deadlineMs) return waitMs;
    throw new KafkaError('THROTTLING_QUOTA_EXCEEDED', `${limit} is exhausted for the next ${waitMs} ms`);
  }

  async #fromLeaders(
    topic: TopicImage,
    request: LookupKeysRequest,
    bytesMax: number,
  ): Promise<LookupKeysResponse> {
    const byLeader = new Map<number, LookupPosition[]>();
    const count = request.partitions.length || topic.partitions.length;
    for (let index = 0; index < count; index++) {
      const { partition = index, offset = -1, leaderEpoch = -1 } = request.partitions[index] ?? {};
      const { leader = -1, leaderEpoch: currentLeaderEpoch = -1 } = topic.partitions[partition] ?? {};
      const positions = byLeader.get(leader) ?? [];
      byLeader.set(leader, positions);
      positions.push({ partition, currentLeaderEpoch, offset, leaderEpoch });
    }
    const topicId = topic.id;
    const maxBytes = Math.max(1, Math.floor(bytesMax / byLeader.size));
    const parts = await Promise.all(
      Array.from(byLeader, ([leader, partitions]) =>
        this.#fromLeader(leader, topicId, { ...request, topicId, partitions, maxBytes }),
      ),
    );
    return {
      topicId,
      costBytes: parts.reduce((sum, { costBytes }) => sum + costBytes, 0),
      partitions: parts.flatMap(({ partitions }) => partitions),
    };
  }

  async #fromLeader(
    leader: number,
    topicId: string,
    request: LookupKeysRequest,
  ): Promise<LookupKeysResponse> {
    const { nodeId, leaders } = this.#options;
    if (leader === nodeId) return this.#serveLocally(topicId, request);
    try {
      return await leaders.lookupKeys(leader, request);
    } catch (error) {
      // The leader may also lack the topic still. Whatever the reason, another attempt can succeed.
      const message = leader < 0 ? null : `the leader, node ${leader}, failed: ${asError(error).message}`;
      const partitions = request.partitions.map(({ partition }) =>
        failedPage(partition, 'LEADER_NOT_AVAILABLE', message),
      );
      return { topicId, costBytes: 0, partitions };
    }
  }

  #serveLocally(topicId: string, request: LookupKeysRequest): Promise<LookupKeysResponse> {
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
