/** The connection to the cluster that receives a restore, and the retries of all restore steps. */

import { Admin } from '../../../client/admin/admin.ts';
import type { Cluster } from '../../../core/client/cluster/cluster.ts';
import { retryUntil } from '../../../core/client/cluster/retry.ts';
import type { Attempt } from '../../../core/client/cluster/rpc.ts';
import { isRetriable } from '../../../core/client/errors.ts';
import { abortedError } from '../../../core/client/waiting.ts';
import { asError } from '../../../core/platform/as-error.ts';
import { registerTwin } from '../../../core/platform/process/twin-classes.ts';
import type { Api } from '../../../core/protocol/api.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL, levelMessage } from '../../../core/protocol/feature-levels.ts';
import { isStoreError } from '../../../core/storage/object-store/object-store.ts';
import { DescribeRestores, type StagedTopic } from '../../protocol/messages/restore.ts';

/** A step fails after retrying for this long without progress. */
const STALLED_MS_MAX = 120_000;
const REQUEST_ENTRIES = 500;

/** A restore conflicts with the backup or with the state of the cluster. */
export class RestoreError extends Error {
  override readonly name = 'RestoreError';
}
registerTwin('RestoreError', RestoreError);

/** Controls the steps of a restore. */
export interface TargetOptions {
  /** Interrupts the restore, which can be resumed later. */
  readonly signal?: AbortSignal | undefined;
  /** Called with each failure that is retried. */
  readonly onRetry?: ((error: Error) => void) | undefined;
}

/** Sends the requests of a restore, all of which are idempotent. */
export class Target {
  readonly cluster: Cluster;
  readonly admin: Admin;
  readonly #signal: AbortSignal | undefined;
  readonly #onRetry: TargetOptions['onRetry'];

  constructor(cluster: Cluster, { signal, onRetry }: TargetOptions = {}) {
    this.cluster = cluster;
    this.admin = new Admin(cluster, { signal });
    this.#signal = signal;
    this.#onRetry = onRetry;
  }

  /** Repeats `step` while the cluster or the store is unavailable. The step calls `progressed` to renew its time. */
  retry<T>(step: (attempt: Attempt, progressed: () => void) => Promise<T>): Promise<T> {
    const { clock } = this.cluster.runtime;
    let progressMs = clock.monotonicMs();
    const progressed = () => {
      progressMs = clock.monotonicMs();
    };
    return retryUntil(
      this.cluster,
      Number.POSITIVE_INFINITY,
      (attempt) => step(attempt, progressed),
      this.#signal,
      {
        delayMs: (error, backoffMs) =>
          isTemporary(error) && clock.monotonicMs() - progressMs <= STALLED_MS_MAX ? backoffMs : undefined,
        onRetry: (error, failures) => {
          // The first failures are routine: for example, a leader learns of a new topic slightly after the client.
          if (failures > 3) this.#onRetry?.(asError(error));
        },
      },
    );
  }

  /** Returns a signal for one step, because Node.js warns if many concurrent steps listen to the same one. */
  newSignal(): AbortSignal | undefined {
    return this.#signal && AbortSignal.any([this.#signal]);
  }

  /** Throws if the restore has been interrupted. */
  checkRunning(): void {
    if (this.#signal?.aborted) throw abortedError(this.#signal);
  }

  /** Sends a request to any broker, with retries. */
  send<Request, Response>(api: Api<Request, Response>, request: NoInfer<Request>): Promise<Response> {
    return this.retry((attempt) => this.cluster.sendAny(api, request, attempt)).catch((cause: unknown) => {
      if (!(cause instanceof KafkaError && cause.code === 'UNSUPPORTED_VERSION')) throw cause;
      throw new RestoreError(levelMessage(FEATURE_LEVEL.backups, 'a restore requires'), { cause });
    });
  }

  /** Lists the staged topics, or the one with this name. */
  async stagedTopics(name: string | null = null): Promise<readonly StagedTopic[]> {
    return (await this.send(DescribeRestores, { name })).topics;
  }
}

/** END_OFFSET_CHANGED means that an earlier request was lost or applied late, so the copy must find its place again. */
const isTemporary = (error: unknown): boolean =>
  isRetriable(error) ||
  isStoreError(error, 'unavailable') ||
  (error instanceof KafkaError && error.code === 'END_OFFSET_CHANGED');

/** Splits items into lists that each fit into one request and one entry of the metadata log. */
export function* inRequests<T>(items: Iterable<T>, entriesOf: (item: T) => number = () => 1): Generator<T[]> {
  let list: T[] = [];
  let entries = 0;
  for (const item of items) {
    if (list.length > 0 && entries + entriesOf(item) > REQUEST_ENTRIES) {
      yield list;
      [list, entries] = [[], 0];
    }
    list.push(item);
    entries += entriesOf(item);
  }
  if (list.length > 0) yield list;
}
