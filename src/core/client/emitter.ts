/** A typed event emitter that works in both Node.js and browsers. */

import type { Isolate, Logger } from '../platform/ports.ts';

/** Maps the name of each event to the object that its listeners get. */
type Events = { readonly [name: string]: object };

export class Emitter<E extends Events> {
  readonly #listeners = new Map<keyof E, Set<(event: never) => void>>();
  readonly #parent: Emitter<E> | undefined;
  readonly #logger: Logger;
  readonly #isolate: Isolate;

  /** Every event also goes to the listeners of `parent`. Each listener is called through `isolate`. */
  constructor(logger: Logger, parent?: Emitter<E>, isolate: Isolate = (action) => action()) {
    this.#isolate = isolate;
    this.#logger = logger;
    this.#parent = parent;
  }

  /** Calls `listener` for each event of this name until the returned function is called. */
  on<N extends keyof E>(name: N, listener: (event: E[N]) => void): () => void {
    let listeners = this.#listeners.get(name);
    if (listeners === undefined) {
      listeners = new Set();
      this.#listeners.set(name, listeners);
    }
    listeners.add(listener);
    return () => listeners.delete(listener);
  }

  /**
   * Calls the event's listeners on this emitter and its parents. Returns true if there was at least one
   * listener.
   */
  emit<N extends keyof E>(name: N, event: E[N]): boolean {
    const registered = this.#listeners.get(name);
    if (registered === undefined) return this.#parent?.emit(name, event) ?? false;
    const listeners = [...registered];
    for (const listener of listeners) {
      try {
        this.#isolate(() => (listener as (event: E[N]) => void)(event));
      } catch (err) {
        // A listener only observes, so its error must not stop the client's work.
        this.#logger.error({ event: name, err }, 'A listener failed');
      }
    }
    const parentHasListener = this.#parent?.emit(name, event) ?? false;
    return parentHasListener || listeners.length > 0;
  }
}
