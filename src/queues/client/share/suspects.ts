/**
 * A suspect is a record whose holders repeatedly crashed. A crash ends all members of a process, so they hold one
 * suspect between them, whatever their groups and clients. A healthy job then never shares the blame of another.
 */

import type { Timers } from '../../../core/platform/ports.ts';
import type { Delivery } from './delivery.ts';

interface Member {
  /** True while a fetch that may acquire a suspect is in flight. */
  readonly isFetchingSuspect: boolean;
  wake(): void;
}

/** All clients of a process have the same timers. */
const processes = new WeakMap<Timers, Suspects>();

export class Suspects {
  readonly members = new Set<Member>();
  #held: Delivery | undefined;
  #isIsolated = false;

  static of(timers: Timers): Suspects {
    const suspects = processes.get(timers) ?? new Suspects();
    processes.set(timers, suspects);
    return suspects;
  }

  /** True if a member may fetch a suspect. */
  get hasRoom(): boolean {
    return this.#held === undefined && ![...this.members].some(({ isFetchingSuspect }) => isFetchingSuspect);
  }

  /** True while the process holds a suspect whose next loss may be final, and must start nothing else. */
  get isIsolated(): boolean {
    return this.#held !== undefined && this.#isIsolated;
  }

  hold(suspect: Delivery, isIsolated: boolean): void {
    this.#held = suspect;
    this.#isIsolated = isIsolated;
  }

  /** Lets all members fetch again once the suspect is gone. */
  update(): void {
    if (this.#held?.state !== 'settled') return;
    this.#held = undefined;
    for (const member of this.members) member.wake();
  }
}
