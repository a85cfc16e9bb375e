/**
 * Checks after a disconnect that the cluster has not been restored or replaced, before any other request is
 * sent to the node. Otherwise a fetch, commit or transaction could use positions and epochs from before the
 * restore. The check costs one round trip per new connection.
 */

import { KafkaError } from '../../protocol/errors/errors.ts';
import type { MetadataResponse } from '../../protocol/messages/metadata.ts';
import { isRetriable, isTokenUnavailable } from '../errors.ts';
import { generationOf } from './history.ts';
import type { MetadataCache } from './metadata-cache.ts';

/** The part of `Cluster` that `NodeChecks` uses. */
interface CheckedCluster {
  readonly metadata: MetadataCache;
  announceReset(): void;
}

export class NodeChecks {
  readonly #cluster: CheckedCluster;
  /** The node addresses that have been checked for a cluster restore since their last disconnect. */
  readonly #passed = new Set<string>();
  readonly #pending = new Map<string, Promise<void>>();
  #hasDisconnected = false;
  /** The quorum generation against which the addresses in `#passed` were checked. */
  #generation = 0;

  constructor(cluster: CheckedCluster) {
    this.#cluster = cluster;
  }

  /** True after a quorum recovery. Any address may then belong to a voter of the old quorum. */
  get isRecovered(): boolean {
    return generationOf(this.#cluster.metadata.history.offset) > 0;
  }

  onDisconnected(url: string): void {
    this.#hasDisconnected = true;
    this.#passed.delete(url);
  }

  /**
   * Checks that the cluster was not restored from a backup, before a request is sent to `url`. Returns
   * undefined if no check is needed, or a promise that rejects if the request must not be sent. Concurrent
   * callers get the same promise, so their requests stay in order if they await it without wrapping it.
   */
  before(url: string, send: () => Promise<MetadataResponse>): Promise<void> | undefined {
    const { offset, registrations } = this.#cluster.metadata.history;
    if (this.#generation !== generationOf(offset)) this.#passed.clear();
    this.#generation = generationOf(offset);
    const pending = this.#pending.get(url);
    if (pending !== undefined || this.#passed.has(url)) return pending;
    if (!(this.#hasDisconnected || this.isRecovered) || registrations.length === 0) {
      this.#passed.add(url);
      return undefined;
    }
    const check = this.#check(url, send);
    const done = () => this.#pending.delete(url);
    check.then(done, done);
    this.#pending.set(url, check);
    return check;
  }

  async #check(url: string, send: () => Promise<MetadataResponse>): Promise<void> {
    const { metadata } = this.#cluster;
    const known = metadata.history;
    const response = await send().catch((cause: Error) => {
      // Only the preliminary Metadata request failed, and the caller's request was never sent. Report
      // BROKER_NOT_AVAILABLE, because a timeout or network error would suggest that the caller's request may
      // have taken effect.
      const isAmbiguous = isRetriable(cause) && !isTokenUnavailable(cause);
      throw isAmbiguous ? new KafkaError('BROKER_NOT_AVAILABLE', cause.message, { cause }) : cause;
    });
    const isDecided = metadata.observe(response, known);
    this.#cluster.announceReset();
    if (metadata.history.resets !== known.resets) throw notSentError();
    if (!isDecided) throw new KafkaError('BROKER_NOT_AVAILABLE', `${url} has outdated metadata`);
    this.#passed.add(url);
  }
}

/** The retriable error for a request that was built before the cluster was restored or replaced. */
export const notSentError = (): KafkaError =>
  new KafkaError('BROKER_NOT_AVAILABLE', 'the cluster was restored or replaced');
