/** Derives one status from all connections of a client, and reconnects a client that has lost them while idle. */

import { asError } from '../../platform/as-error.ts';
import type { Timer } from '../../platform/ports.ts';
import { backoffMs } from '../../platform/time/retry.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import type { ClientStatus } from '../client-events.ts';
import type { NodeDirectory } from './node-directory.ts';
import type { ClientRuntime } from './rpc.ts';

/** Longer than a failover and than the first attempt to connect, so that the warning is rare and has a cause. */
const GRACE_MS = 4_000;
/** The wait before a check is random up to this time, because many clients lose a node at the same instant. */
const CHECK_MS = 1_000;
/** The limit to which that time doubles while the cluster is unavailable. */
const CHECK_MS_MAX = 8_000;

type Runtime = Pick<ClientRuntime, 'timers' | 'random' | 'warnings' | 'edition'>;

export class Readiness {
  /** True once the application has shown interest in the status. */
  #isObserved = false;
  onChange: ((status: ClientStatus) => void) | undefined;
  readonly #nodes: NodeDirectory;
  readonly #runtime: Runtime;
  readonly #reconnect: () => Promise<unknown>;
  #state: ClientStatus['state'] = 'connecting';
  #error: Error | undefined;
  #failedChecks = 0;
  #grace: Timer | undefined;
  /** The timer of the next check. It stays set while that check runs. */
  #check: Timer | undefined;

  /** `reconnect` requests metadata from any node. */
  constructor(nodes: NodeDirectory, runtime: Runtime, reconnect: () => Promise<unknown>) {
    this.#nodes = nodes;
    this.#runtime = runtime;
    this.#reconnect = reconnect;
    nodes.onLinkChange = (error) => this.#update(error);
    nodes.recheck = () => this.#checkAfter(0);
  }

  get status(): ClientStatus {
    const state = this.#state;
    return {
      state,
      clusterId: this.#nodes.clusterId,
      error: state === 'unavailable' ? this.#error : undefined,
    };
  }

  /** Connects now, and from now on whenever the client is not ready. A process that is not ready gets no calls that would. */
  observe(): void {
    if (this.#isObserved) return;
    this.#isObserved = true;
    if (this.#state === 'ready' && !this.#nodes.isReady && !this.#grace) this.#state = 'connecting';
    if (!this.#nodes.isReady && this.#state !== 'closed') this.#checkAfter(0);
  }

  close(): void {
    this.#nodes.recheck = undefined;
    for (const listener of this.#nodes.closeListeners) listener();
    this.#clearTimers();
    this.#enter('closed');
  }

  #update(error?: Error): void {
    if (this.#state === 'closed') return;
    if (this.#nodes.isReady) {
      this.#clearTimers();
      this.#error = undefined;
      this.#failedChecks = 0;
      if (this.#state === 'unavailable') this.#runtime.warnings.info({}, 'The cluster is available again');
      this.#enter('ready');
      return;
    }
    this.#error = error ?? this.#error;
    const staysConnected = this.#isObserved || this.#runtime.edition !== undefined;
    // The node may have closed an idle connection. The next call shows whether anything is wrong.
    if (!staysConnected && this.#nodes.links.size === 0) return;
    if (this.#state !== 'unavailable')
      this.#grace ??= this.#runtime.timers.set(GRACE_MS, () => this.#onUnavailable());
    // Endless attempts would keep a program alive that has finished its calls, but has not closed its client.
    if (this.#isObserved || (this.#state === 'ready' && (staysConnected || error)))
      this.#checkAfter(this.#runtime.random.float() * backoffMs(this.#failedChecks, CHECK_MS, CHECK_MS_MAX));
  }

  #checkAfter(delayMs: number): void {
    if (this.#check) return;
    const check = this.#runtime.timers.set(delayMs, async () => {
      const error = await this.#reconnect().then(() => undefined, asError);
      if (this.#check !== check) return;
      this.#check = undefined;
      if (this.#state === 'unavailable') this.#failedChecks++;
      this.#update(error);
    });
    this.#check = check;
  }

  #onUnavailable(): void {
    const address = this.#nodes.bootstrap.join(',');
    const err = this.#error ?? new KafkaError('REQUEST_TIMED_OUT', `no response within ${GRACE_MS} ms`);
    this.#error = err;
    this.#runtime.warnings.warn({}, `The cluster at ${address} is unavailable: ${err.message}`);
    this.#enter('unavailable');
  }

  #enter(state: ClientStatus['state']): void {
    if (state === this.#state) return;
    this.#state = state;
    const { status } = this;
    // A listener may use the client, which is in the middle of handling a connection event.
    void Promise.resolve().then(() => this.onChange?.(status));
  }

  #clearTimers(): void {
    for (const timer of [this.#grace, this.#check]) if (timer) this.#runtime.timers.clear(timer);
    this.#grace = undefined;
    this.#check = undefined;
  }
}
