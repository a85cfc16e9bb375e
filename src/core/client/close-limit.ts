/** Ends the `close` of a client or of one of its parts if the cluster is unreachable. */

import { closeOutageMsOf } from '../platform/editions.ts';
import type { Cluster } from './cluster/cluster.ts';
import { Alarm, withEitherSignal } from './waiting.ts';

/** The options of `close`. */
export interface CloseOptions {
  /**
   * The maximum time to wait, in milliseconds. Without it, a client with an edition waits at most 8 s for an
   * unreachable cluster.
   */
  readonly timeoutMs?: number;
  /** Ends the wait as `timeoutMs` does. The call still closes, and resolves. */
  readonly signal?: AbortSignal | undefined;
}

/** A shutdown that is faster than this sends no probe. */
const PROBE_MS = 1_000;

/** The parts of a client that close at the same time share a watch, so that their waits do not add up. */
const watches = new WeakMap<Cluster, OutageWatch>();

/** Calls `close` with a signal that fires when it must stop waiting. `close` enforces `timeoutMs` itself. */
export async function closeWithin(
  cluster: Cluster,
  { timeoutMs, signal }: CloseOptions,
  close: (signal: AbortSignal | undefined) => Promise<unknown>,
): Promise<void> {
  const outageMs = timeoutMs === undefined ? closeOutageMsOf(cluster.runtime.edition) : undefined;
  if (outageMs === undefined) return void (await close(signal));
  const watch = watches.get(cluster) ?? new OutageWatch(cluster, outageMs);
  watches.set(cluster, watch);
  watch.users++;
  try {
    await withEitherSignal(watch.outage.signal, signal, close);
  } finally {
    if (--watch.users === 0) watch.stop();
  }
}

/** Records an acknowledged write. On a slow link, a probe can wait behind the writes for a long time. */
export function noteProgress(cluster: Cluster): void {
  watches.get(cluster)?.renew();
}

/** Reports what a part has left unconfirmed. */
export function warnUnconfirmed({ runtime }: Cluster, fields: object, what: string): void {
  (runtime.edition ? runtime.warnings : runtime.logger).warn(fields, `close() could not confirm ${what}`);
}

/** Probes the cluster, because a long handler and a frozen node are equally silent. */
class OutageWatch {
  users = 0;
  readonly outage = new AbortController();
  readonly #cluster: Cluster;
  readonly #outageMs: number;
  readonly #nextProbe: Alarm;
  readonly #end: Alarm;
  #isStopped = false;

  constructor(cluster: Cluster, outageMs: number) {
    this.#cluster = cluster;
    this.#outageMs = outageMs;
    this.#nextProbe = new Alarm(cluster.runtime, () => void this.#probe());
    this.#end = new Alarm(cluster.runtime, () => {
      this.stop();
      this.outage.abort();
    });
    this.#nextProbe.set(this.#nowMs() + PROBE_MS);
    this.renew();
  }

  renew(): void {
    if (!this.#isStopped) this.#end.set(this.#nowMs() + this.#outageMs);
  }

  stop(): void {
    if (this.#isStopped) return;
    this.#isStopped = true;
    watches.delete(this.#cluster);
    this.#nextProbe.clear();
    this.#end.clear();
  }

  async #probe(): Promise<void> {
    this.#nextProbe.set(this.#nowMs() + PROBE_MS);
    await this.#cluster.confirmQuorum().then(
      () => this.renew(),
      () => {},
    );
  }

  #nowMs(): number {
    return this.#cluster.runtime.clock.monotonicMs();
  }
}
