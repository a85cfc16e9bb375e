/** Notices that a node no longer receives the metadata, and therefore cannot know which credentials are valid. */

import type { RaftNode } from '../cluster/raft/raft-node.ts';
import type { Logger, Timers } from '../platform/ports.ts';

interface IsolationOptions {
  /** 0 disables the watch. */
  readonly silenceMsMax: number;
  readonly raft: Pick<RaftNode, 'role' | 'lastLeader'>;
  readonly timers: Timers;
  readonly logger: Logger;
  /** Resolves once the node has applied all committed metadata. */
  confirm(): Promise<void>;
  onChange(isIsolated: boolean): void;
}

const TICK_MS = 250;

export class IsolationWatch {
  readonly #options: IsolationOptions;
  #timer: ReturnType<Timers['set']> | undefined;
  #contactMs: number | undefined;
  /** Counted in ticks, so that a pause of this process is no silence. Undefined before the first contact. */
  #silentMs: number | undefined;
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
    const { raft, timers, silenceMsMax, confirm } = this.#options;
    this.#timer = timers.set(TICK_MS, () => this.#tick());
    const contactMs = raft.lastLeader?.contactMs;
    // A leader without a majority resigns.
    if (raft.role === 'leader' || contactMs !== this.#contactMs) {
      this.#contactMs = contactMs;
      this.#silentMs = 0;
      // Contact is not enough, since a removal may be among the missed entries. The next tick retries.
      if (this.#isIsolated)
        confirm().then(
          () => this.#set(false),
          () => {},
        );
    } else if (this.#silentMs !== undefined) {
      this.#silentMs += TICK_MS;
      if (this.#silentMs >= silenceMsMax) this.#set(true);
    }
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
