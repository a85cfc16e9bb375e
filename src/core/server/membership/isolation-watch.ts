/** Notices that a node no longer receives the metadata, and therefore cannot know which credentials are valid. */

import type { Logger, Timers } from '../../platform/ports.ts';

interface IsolationOptions {
  /** 0 disables the watch. */
  readonly silenceMsMax: number;
  readonly timers: Timers;
  readonly logger: Logger;
  /** Resolves once the node has applied all committed metadata. */
  confirm(): Promise<void>;
  onChange(isIsolated: boolean): void;
}

const TICK_MS = 500;

export class IsolationWatch {
  readonly #options: IsolationOptions;
  #timer: ReturnType<Timers['set']> | undefined;
  /** Counted in ticks, so that a pause of this process is no silence. */
  #nowMs = 0;
  /** The node has all metadata that was committed before this time. A starting node authenticates no user anyway. */
  #currentAtMs: number | undefined;
  #isIsolated = false;

  constructor(options: IsolationOptions) {
    this.#options = options;
  }

  start(): void {
    if (this.#options.silenceMsMax > 0) this.#tick();
  }

  close(): void {
    if (this.#timer !== undefined) this.#options.timers.clear(this.#timer);
  }

  #tick(): void {
    const { timers, silenceMsMax, confirm } = this.#options;
    this.#timer = timers.set(TICK_MS, () => this.#tick());
    this.#nowMs += TICK_MS;
    const startMs = this.#nowMs;
    const review = () =>
      this.#set(this.#nowMs - (this.#currentAtMs ?? this.#nowMs) >= Math.max(silenceMsMax, 2 * TICK_MS));
    review();
    // Heartbeats prove nothing: a node whose responses are lost still receives them, but no entries.
    confirm().then(
      () => {
        this.#currentAtMs = Math.max(this.#currentAtMs ?? 0, startMs);
        review();
      },
      () => {},
    );
  }

  #set(isIsolated: boolean): void {
    if (isIsolated === this.#isIsolated) return;
    const { logger, onChange } = this.#options;
    this.#isIsolated = isIsolated;
    if (isIsolated)
      logger.warn(
        { configKey: 'security.isolatedSessionMsMax' },
        'No contact with the quorum: ending the sessions of authenticated users',
      );
    else logger.info({}, 'Serving authenticated users again');
    onChange(isIsolated);
  }
}
