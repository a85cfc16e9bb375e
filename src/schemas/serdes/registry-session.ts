/** Relates the registry of a serde to the cluster of its client: which nodes serve it, and how long its ids are valid. */

import { retryDelayMs } from '../../core/client/cluster/backoff.ts';
import type { ClientRuntime, Time } from '../../core/client/cluster/rpc.ts';
import { closedError } from '../../core/client/errors.ts';
import type { JsonContext, SerdeCluster } from '../../core/client/json-options.ts';
import { asError } from '../../core/platform/as-error.ts';
import { browserClock, browserRandom } from '../../core/platform/browser.ts';
import { isLoopback } from '../../core/platform/text/address.ts';
import { retry } from '../../core/platform/time/retry.ts';
import { workerdTimers } from '../../core/platform/workerd.ts';

const RETRY_MS = 30_000;
const BACKOFF = { retryBackoffMs: 50, retryBackoffMaxMs: 1_000 };
const CONTEXT_PATH = /(\/contexts\/[^/]+)?$/;

/** For a call without a client. The timers of workerd need only `setTimeout`, so they work in every runtime. */
export const PORTABLE_TIME: Time = { clock: browserClock, timers: workerdTimers };

export class RegistrySession {
  /** The requests that have failed at every URL since the last quick response. */
  failures = 0;
  #client: (JsonContext & Partial<Pick<ClientRuntime, 'realTime' | 'random'>>) | undefined;
  /** The cluster that the registry last named. */
  #namedId: string | undefined;
  #isThirdParty = false;
  #isOwn = false;
  #isShared = false;
  #lastUrl: string | undefined;
  #clusterId: string | undefined;
  #clusterGeneration = 0;
  #generation = 0;

  constructor(client?: JsonContext) {
    if (client) this.admit(client);
  }

  /**
   * Returns false if `client` needs a session of its own. A later client does not know which cluster was at an address
   * before, so clients share only the ids of a third-party registry.
   */
  admit(client: JsonContext): boolean {
    if (this.#client && !this.#isThirdParty) return false;
    this.#isShared ||= this.#nodes !== undefined && this.#nodes !== client.nodes;
    if (this.#nodes) return true;
    this.#client = client;
    this.#clusterGeneration = client.nodes?.generation ?? 0;
    // Ids that were loaded without a client may belong to a former cluster at the client's address.
    if (this.#lastUrl) this.route([this.#lastUrl]);
    return true;
  }

  get time(): Time {
    return (this.#nodes && this.#client?.realTime) ?? PORTABLE_TIME;
  }

  /** Returns a number that grows whenever the schema ids that were loaded so far become invalid. */
  readonly generation = (): number => {
    const nodes = this.#nodes;
    if (!nodes || this.#isThirdParty) return this.#generation;
    const { clusterId, generation } = nodes;
    if (clusterId === this.#clusterId && generation === this.#clusterGeneration) return this.#generation;
    // A client cannot report that the cluster was replaced before its first connection.
    const wasReplaced =
      this.#isOwn && !this.#clusterId && clusterId && (this.#namedId ?? clusterId) !== clusterId;
    if (wasReplaced || generation !== this.#clusterGeneration) this.#generation++;
    this.#isOwn ||= Boolean(clusterId) && clusterId === this.#namedId;
    this.#clusterId = clusterId;
    this.#clusterGeneration = generation;
    return this.#generation;
  };

  /** Returns the URLs to try, in order. If the registry is the cluster's own, they must belong to `clusterId`. */
  route(configured: readonly string[]): { readonly urls: readonly string[]; readonly clusterId?: string } {
    const nodes = this.#nodes;
    if (!nodes || this.#isThirdParty) return { urls: configured };
    const [first = ''] = configured;
    const registryAt = (node: string) =>
      `${node.replace(/^ws/, 'http').replace(/\?.*/, '')}/registry${CONTEXT_PATH.exec(first)?.[0]}`;
    const learned = nodes.candidates().map(registryAt);
    this.#isOwn ||= [...learned, ...nodes.bootstrap.map(registryAt)].some((url) => configured.includes(url));
    if (!this.#isOwn || !nodes.clusterId) return { urls: configured };
    const urls = [...configured, ...learned.filter((url) => isPrivate(url) || !isPrivate(first))];
    const last = urls.filter((url) => url === this.#lastUrl);
    return { urls: [...new Set([...last, ...urls])], clusterId: nodes.clusterId };
  }

  /** Records a successful response, and the cluster that it named. */
  onResponse(url: string, clusterId: string | undefined): void {
    this.#lastUrl = url;
    this.#namedId = clusterId ?? this.#namedId;
    this.#isOwn ||= clusterId !== undefined && clusterId === this.#nodes?.clusterId;
    // A node of an earlier release names no cluster.
    this.#isThirdParty = !this.#namedId && !url.replace(CONTEXT_PATH, '').endsWith('/registry');
  }

  /** Records that no URL has served a request. An idle client may not know the current cluster or its nodes. */
  onFailure(): void {
    this.failures++;
    if (this.#isOwn) this.#nodes?.recheck?.();
  }

  /** Runs `work` with a signal that fires when the client closes, unless another client may need the result. */
  async whileOpen<T>(work: (closed: AbortSignal) => Promise<T>): Promise<T> {
    const [closing, listeners] = [new AbortController(), this.#nodes?.closeListeners];
    const onClose = () => this.#isShared || closing.abort();
    listeners?.add(onClose);
    try {
      return await work(closing.signal);
    } finally {
      listeners?.delete(onClose);
    }
  }

  /** Repeats a serializer's `load` during an outage, while its client is open. Consumers repeat their loads themselves. */
  retrying<T>(load: () => Promise<T>): Promise<T> {
    const { clock, timers } = this.time;
    const deadlineMs = clock.monotonicMs() + RETRY_MS;
    const onFailure = (error: unknown, failures: number): number => {
      if (!Object(error).isOutage || !this.#nodes || clock.monotonicMs() >= deadlineMs) throw error;
      if (failures === 1)
        this.#client?.warnings?.warn(
          { reason: asError(error).message },
          'A schema cannot be loaded; retrying',
        );
      return retryDelayMs(BACKOFF, failures, this.#client?.random ?? browserRandom);
    };
    return this.whileOpen((closed) =>
      retry(
        timers,
        () => (closed.aborted ? Promise.reject(closedError('client')) : load()),
        onFailure,
        closed,
      ),
    );
  }

  get #nodes(): SerdeCluster | undefined {
    const nodes = this.#client?.nodes;
    return nodes?.recheck ? nodes : undefined;
  }
}

/** True if a password that is sent to `url` cannot be read on the network. */
const isPrivate = (url: string): boolean => url.startsWith('https:') || isLoopback(new URL(url).hostname);
