/**
 * Retries admin requests until their deadline, switching nodes if one is down, so that a controller failover
 * only causes a delay. Any broker accepts these requests and forwards them to the active controller if
 * needed.
 */

import { asError } from '../../platform/as-error.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { PartitionMetadata } from '../cluster/metadata-cache.ts';
import type { Attempt } from '../cluster/rpc.ts';
import type { TopicPartition } from '../consumer/options.ts';
import { ClientError } from '../errors.ts';
import { bounded, type CallOptions, withEitherSignal } from '../waiting.ts';
import { retryAtMostOnce, retryChange } from './retry.ts';
import type { AdminOptions } from './types.ts';

const RETRY_MS = 30_000;
/** A step that watches the deadline itself, such as the wait for a topic, gets this long to report its better error. */
const GRACE_MS = 50;
/** The timeout of optional requests, so that one dead broker does not delay a report on the others. */
export const BEST_EFFORT_TIMEOUT_MS = 2000;

/** Discards the error of an optional request, unless the caller aborted the call or closed the client. */
export function ignoreFailure(error: unknown): undefined {
  if (error instanceof ClientError && (error.code === 'ABORTED' || error.code === 'CLOSED')) throw error;
  return undefined;
}

/** The monotonic deadline and the abort signal of one request. */
interface RequestLimits {
  readonly deadlineMs: number;
  readonly signal: AbortSignal | undefined;
}

export class AdminCalls {
  readonly cluster: Cluster;
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
  /** True if the application has set `timeoutMs`, which then also ends an attempt in flight. */
  readonly isStrict: boolean;

  constructor(cluster: Cluster, { timeoutMs = RETRY_MS, signal }: AdminOptions, isStrict = false) {
    if (!Number.isInteger(timeoutMs) || timeoutMs < 1) {
      const message = `admin: timeoutMs must be a positive integer, not ${timeoutMs}`;
      throw new ClientError('INVALID_CONFIG', message);
    }
    this.cluster = cluster;
    this.timeoutMs = timeoutMs;
    this.signal = signal;
    this.isStrict = isStrict;
  }

  /** Bounds a whole call, whose requests must go through the `calls` that `work` receives. */
  run<T>(options: CallOptions | undefined, work: (calls: AdminCalls) => Promise<T>): Promise<T> {
    return bounded(this.cluster, options, async (limit) => {
      if (!limit.signal) return await work(this);
      const own = options?.timeoutMs;
      const timeoutMs = own ? Math.max(own, RETRY_MS) : this.timeoutMs;
      return await withEitherSignal(limit.signal, this.signal, (signal) =>
        work(new AdminCalls(this.cluster, { timeoutMs, signal }, this.isStrict && !own)),
      );
    });
  }

  /** Runs one request with its retries. */
  request<T>(send: (limits: RequestLimits) => Promise<T>): Promise<T> {
    const limits = this.limits();
    if (!this.isStrict) return send(limits);
    return bounded(
      this.cluster,
      { timeoutMs: Math.min(this.timeoutMs + GRACE_MS, 2 ** 31 - 1), signal: this.signal },
      ({ signal }) => send({ ...limits, signal }),
      ({ cause }) => {
        const message = `no response within ${this.timeoutMs} ms (timeoutMs)${cause ? `: ${asError(cause).message}` : ''}`;
        return new KafkaError('REQUEST_TIMED_OUT', message, { cause });
      },
    );
  }

  /** Returns the monotonic deadline and the abort signal for a call that starts now. */
  limits(): RequestLimits {
    const deadlineMs = this.cluster.runtime.clock.monotonicMs() + this.timeoutMs;
    return { deadlineMs, signal: this.signal };
  }

  /** Returns the result of an optional request, or undefined if it fails or exceeds `BEST_EFFORT_TIMEOUT_MS`. */
  bestEffort<T>(request: Promise<T>): Promise<T | undefined> {
    return bounded(this.cluster, { timeoutMs: BEST_EFFORT_TIMEOUT_MS }, () => request).catch(ignoreFailure);
  }

  /** Retries an idempotent request. */
  retry<T>(attempt: (attempt: Attempt) => Promise<T>): Promise<T> {
    return this.request(({ deadlineMs, signal }) => this.cluster.retry(deadlineMs, attempt, signal));
  }

  /**
   * Retries a request that modifies the cluster. After a lost response, the error `doneCode` (such as
   * `TOPIC_ALREADY_EXISTS`) means that an earlier attempt succeeded.
   */
  change<T>(
    doneCode: KafkaError['code'] | undefined,
    attempt: (attempt: Attempt, maybeDone: boolean) => Promise<T>,
  ): Promise<T> {
    return this.request(({ deadlineMs, signal }) =>
      retryChange(this.cluster, deadlineMs, doneCode, attempt, signal),
    );
  }

  /** Retries a change only while it is certain that no earlier attempt took effect. */
  changeOnce<T>(attempt: (attempt: Attempt) => Promise<T>): Promise<T> {
    return this.request(({ deadlineMs, signal }) =>
      retryAtMostOnce(this.cluster, deadlineMs, attempt, signal),
    );
  }

  /** Sends a request to the leader of each partition, retrying with fresh metadata after a failure. */
  sendToLeaders<P extends TopicPartition, T>(
    partitions: readonly P[],
    send: (of: P, metadata: PartitionMetadata, attempt: Attempt) => Promise<T>,
  ): Promise<T[]> {
    const { deadlineMs } = this.limits();
    const sendTo = async (of: P, attempt: Attempt) => {
      const metadata = (await this.cluster.topic(of.topic, deadlineMs)).partitions[of.partition];
      try {
        if (metadata === undefined)
          throw new KafkaError('UNKNOWN_TOPIC_OR_PARTITION', `there is no ${of.topic}-${of.partition}`);
        if (metadata.leaderId === undefined) throw new KafkaError('LEADER_NOT_AVAILABLE');
        return await send(of, metadata, attempt);
      } catch (error) {
        this.cluster.requestUpdate();
        throw error;
      }
    };
    return Promise.all(partitions.map((of) => this.retry((attempt) => sendTo(of, attempt))));
  }
}
