/** The requests to the leader of one status topic, which owns the queue's claimable jobs. */

import { isUnknownTopic } from '../../../core/client/admin/retry.ts';
import type { Cluster } from '../../../core/client/cluster/cluster.ts';
import { retryUntil } from '../../../core/client/cluster/retry.ts';
import type { Attempt } from '../../../core/client/cluster/rpc.ts';
import { isRetriable } from '../../../core/client/errors.ts';
import { bounded, throwIfAborted } from '../../../core/client/waiting.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import { statusTopicOf } from '../../protocol/job-tracking.ts';
import {
  type CallBatch,
  JOB_CALL_LIMITS,
  QueryJobs,
  RunJobCalls,
} from '../../protocol/messages/job-calls.ts';
import { QueueContext, withRoleAdvice } from '../context.ts';
import { idleBackoffFactor } from '../share/crowd.ts';
import { toLeader } from '../tracking/status-topic.ts';
import { unsupported } from '../unsupported.ts';

/**
 * Batches up to this size share a request, which saves a lone caller and worker one sync per job. Larger ones go
 * separately, so that the client prepares one while the node runs the other.
 */
const SHARED = { calls: 8, bytes: 16_384 };
/** A connection has 64 requests in flight. Waits have their own connections, so that they delay nothing else. */
const WAITS_PER_CONNECTION = 60;

export interface Outcome {
  readonly results: readonly string[];
  readonly outboxes: readonly string[];
}

interface Submitted {
  readonly isChange: boolean;
  readonly attempt: Attempt;
  take(): CallBatch;
  resolve(outcome: Outcome): void;
  reject(error: unknown): void;
}

interface RetryLimits {
  readonly timeoutMs: number;
  readonly endsAttempt?: boolean | undefined;
  readonly signal: AbortSignal | undefined;
  /** True for the long poll of an idle worker or listener. */
  readonly isWait?: boolean;
  mayCreate(): boolean;
}

/** The number of waits on each of a client's connections for them. */
const waitCounts = new WeakMap<Cluster, number[]>();

export class JobOwner {
  readonly cluster: Cluster;
  readonly queue: string;
  /** The hint of the latest response. It is undefined while the queue has no status topic, or if its owner is too old. */
  hasOtherJobs: boolean | undefined = false;
  readonly #topic: string;
  readonly #replicationFactor: () => number | undefined;
  #submitted: Submitted[] = [];
  #creating: Promise<void> | undefined;

  constructor(cluster: Cluster, queue: string, replicationFactor: () => number | undefined) {
    this.cluster = cluster;
    this.queue = queue;
    this.#topic = statusTopicOf(queue);
    this.#replicationFactor = replicationFactor;
  }

  /** Sends a batch at the end of this turn of the event loop. `take` returns it then, with the calls made meanwhile. */
  submit(isChange: boolean, take: () => CallBatch, attempt: Attempt): Promise<Outcome> {
    return new Promise((resolve, reject) => {
      const count = this.#submitted.push({ isChange, take, attempt, resolve, reject });
      // A page that is left has no further turn.
      if (this.cluster.page.isLeft) void Promise.resolve().then(() => this.#flush());
      else if (count === 1) this.cluster.runtime.timers.soon(() => this.#flush());
    });
  }

  /** Sends one request. A query has one batch. */
  async send(isChange: boolean, batches: CallBatch[], attempt: Attempt, waitMs = 0): Promise<Outcome[]> {
    const { cluster } = this;
    const topic = this.#topic;
    if (isChange) {
      const {
        batches: all,
        outboxes,
        hasOtherJobs,
      } = await toLeader(this, topic, RunJobCalls, { topic, batches }, attempt);
      this.hasOtherJobs = hasOtherJobs ?? undefined;
      return all.map(({ results }) => ({ results, outboxes }));
    }
    const request = { topic, calls: batches[0]?.calls ?? [], waitMs };
    if (waitMs === 0) {
      const { results, hasOtherJobs } = await toLeader(this, topic, QueryJobs, request, attempt);
      this.hasOtherJobs = hasOtherJobs ?? undefined;
      return [{ results, outboxes: [] }];
    }
    const counts = waitCounts.get(cluster) ?? [];
    const free = counts.findIndex((count) => count < WAITS_PER_CONNECTION);
    const slot = free < 0 ? counts.length : free;
    const { requestTimeoutMs, slowRequestMs } = cluster.limits;
    const options = {
      channel: `waits ${slot}`,
      timeoutMs: waitMs + requestTimeoutMs,
      slowMs: waitMs + slowRequestMs,
    };
    waitCounts.set(cluster, counts);
    counts[slot] = (counts[slot] ?? 0) + 1;
    try {
      return [{ ...(await toLeader(this, topic, QueryJobs, request, attempt, options)), outboxes: [] }];
    } finally {
      counts[slot]--;
    }
  }

  /** Repeats `attempt` while it fails retriably, and creates the queue if that is missing. */
  retry<T>(attempt: (attempt: Attempt) => Promise<T>, limits: RetryLimits): Promise<T> {
    if (!limits.endsAttempt || limits.isWait) return this.#retry(attempt, limits);
    return bounded(this.cluster, limits, ({ signal }) => this.#retry(attempt, { ...limits, signal }));
  }

  async #retry<T>(
    attempt: (attempt: Attempt) => Promise<T>,
    { timeoutMs, signal, mayCreate, isWait }: RetryLimits,
  ): Promise<T> {
    const { cluster } = this;
    const deadlineMs = cluster.runtime.clock.monotonicMs() + timeoutMs;
    let isMissing = false;
    const prepared = (current: Attempt) =>
      isMissing
        ? this.#create().then(() => {
            // An abandoned attempt must not take the calls of the next one.
            throwIfAborted(signal);
            return attempt(current);
          })
        : attempt(current);
    try {
      return await retryUntil(cluster, deadlineMs, prepared, signal, {
        delayMs: (error, backoffMs) => {
          const isKnown = isMissing;
          isMissing = isUnknownTopic(error);
          if (isMissing) this.hasOtherJobs = undefined;
          if (isMissing ? !mayCreate() : !isRetriable(error)) return undefined;
          return isMissing && !isKnown ? 0 : backoffMs * (isWait ? idleBackoffFactor(cluster) : 1);
        },
        onRetry: (error, failures) => {
          if (!isMissing) cluster.noteRetry('call', error, failures, { topic: this.#topic });
        },
      });
    } catch (error) {
      throw this.#explain(error);
    }
  }

  /** True if a call has failed for lack of a leader, and not for its own sake. */
  isOutage(error: unknown): boolean {
    return isRetriable(error) && !isUnknownTopic(error);
  }

  #flush(): void {
    const shared: [Submitted, CallBatch][] = [];
    for (const each of this.#submitted.splice(0)) {
      const batch = each.take();
      const { calls } = batch;
      const isSmall = calls.length <= SHARED.calls && calls.every(({ args }) => args.length <= SHARED.bytes);
      if (each.isChange && isSmall) shared.push([each, batch]);
      else this.#dispatch(each.isChange, [[each, batch]]);
    }
    while (shared.length > 0) this.#dispatch(true, shared.splice(0, JOB_CALL_LIMITS.batches));
  }

  #dispatch(isChange: boolean, parts: readonly [Submitted, CallBatch][]): void {
    // The sessions that still wait retry without the one that has given up.
    const isAbandoned = () => parts.some(([{ attempt }]) => attempt.isAbandoned?.());
    this.send(
      isChange,
      parts.map(([, batch]) => batch),
      { number: parts[0]?.[0].attempt.number ?? 0, isAbandoned },
    ).then(
      (outcomes) => {
        // A caller must learn of its job before a worker announces it. These all run before the next flush.
        for (const [at, [{ resolve }]] of parts.entries())
          if (at > 0) this.cluster.runtime.timers.soon(() => resolve(outcomes[at] as Outcome));
        parts[0]?.[0].resolve(outcomes[0] as Outcome);
      },
      (error) => {
        for (const [{ reject }] of parts) reject(error);
      },
    );
  }

  /** Sessions that find the queue missing at the same time share the attempt to create it. */
  #create(): Promise<void> {
    if (this.#creating) return this.#creating;
    const replicationFactor = this.#replicationFactor();
    const context = new QueueContext(
      this.cluster,
      this.queue,
      replicationFactor ? { replicationFactor } : {},
    );
    this.#creating = context.create('status').finally(() => {
      this.#creating = undefined;
      return context.close({});
    });
    return this.#creating;
  }

  #explain(error: unknown): unknown {
    return error instanceof KafkaError && error.code === 'UNSUPPORTED_VERSION'
      ? unsupported(FEATURE_LEVEL.claimableJobs, 'BullMQ and the logs of jobs require')
      : withRoleAdvice(this.queue, error);
  }
}
