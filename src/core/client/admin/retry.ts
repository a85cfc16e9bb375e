/**
 * Retries admin requests that modify the cluster. An attempt may have succeeded although its response was
 * lost, so a later error such as "already exists" counts as success.
 */

import { ERROR_CODE, errorFor, KafkaError } from '../../protocol/errors/errors.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { Attempt } from '../cluster/rpc.ts';

/** After these errors, it is unknown whether the request took effect. */
const AMBIGUOUS = new Set(['NETWORK_EXCEPTION', 'REQUEST_TIMED_OUT']);

/**
 * The errors that mean that a topic does not exist. They are normally retriable, because a broker's metadata
 * may be stale. For an admin change they come from the controller, whose metadata is current, so they are
 * final.
 */
const FINAL = new Set(['UNKNOWN_TOPIC_OR_PARTITION', 'UNKNOWN_TOPIC_ID']);

/**
 * Retries an admin change until the monotonic deadline. `attempt` receives `maybeDone`, which is true if an
 * earlier attempt may have succeeded without a response. If it then throws `doneCode`, such as
 * `TOPIC_ALREADY_EXISTS`, the change counts as successful and the result is undefined.
 */
export function retryChange<T>(
  cluster: Cluster,
  deadlineMs: number,
  doneCode: KafkaError['code'] | undefined,
  attempt: (attempt: Attempt, maybeDone: boolean) => Promise<T>,
  signal?: AbortSignal | undefined,
): Promise<T> {
  let maybeDone = false;
  const attempted = async (current: Attempt) => {
    try {
      return await attempt(current, maybeDone);
    } catch (error) {
      if (error instanceof KafkaError) {
        if (maybeDone && error.code === doneCode) return undefined as T;
        maybeDone ||= AMBIGUOUS.has(error.code);
        // Stop retrying on `doneCode` or an unknown topic, even if Kafka classifies the error as retriable.
        // The controller would reject the retry in the same way.
        if (error.code === doneCode || FINAL.has(error.code)) throw new FinalError(error);
      }
      throw error;
    }
  };
  return retryUntilFinal(cluster, deadlineMs, attempted, signal);
}

/** True when the error says that the topic does not exist. */
export const isUnknownTopic = (error: unknown): boolean =>
  error instanceof KafkaError && FINAL.has(error.code);

/**
 * Retries a non-idempotent change until the monotonic deadline, but stops after any attempt that may have
 * taken effect.
 */
export function retryAtMostOnce<T>(
  cluster: Cluster,
  deadlineMs: number,
  attempt: (attempt: Attempt) => Promise<T>,
  signal?: AbortSignal | undefined,
): Promise<T> {
  const attempted = async (current: Attempt) => {
    try {
      return await attempt(current);
    } catch (error) {
      const isFinal = error instanceof KafkaError && (AMBIGUOUS.has(error.code) || FINAL.has(error.code));
      throw isFinal ? new FinalError(error) : error;
    }
  };
  return retryUntilFinal(cluster, deadlineMs, attempted, signal);
}

async function retryUntilFinal<T>(
  cluster: Cluster,
  deadlineMs: number,
  attempt: (attempt: Attempt) => Promise<T>,
  signal: AbortSignal | undefined,
): Promise<T> {
  try {
    return await cluster.retry(deadlineMs, attempt, signal);
  } catch (error) {
    throw error instanceof FinalError ? error.inner : error;
  }
}

/** Wraps an error so that it is not retried. */
class FinalError extends Error {
  readonly inner: KafkaError;
  constructor(inner: KafkaError) {
    super(inner.message);
    this.inner = inner;
  }
}

/** Throws if a response has an error code. */
export function check(response: { readonly errorCode: number; readonly errorMessage?: string | null }): void {
  if (response.errorCode !== ERROR_CODE.NONE) throw errorFor(response.errorCode, response.errorMessage);
}

/** Returns the single result of a request for a single resource. */
export function only<T>(responses: readonly T[]): T {
  const [response] = responses;
  if (response === undefined)
    throw new KafkaError('UNKNOWN_SERVER_ERROR', 'the response has no result for the requested resource');
  return response;
}
