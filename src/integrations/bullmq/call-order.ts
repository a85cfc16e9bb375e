/**
 * Starts the operations of one of BullMQ's objects in the order of their calls, as one connection to Redis does. A
 * session orders single calls. An operation of several calls must also hold back the operations that follow it.
 */

import { isRetriable } from '../../core/client/errors.ts';

/** Returns true for a method call that need not wait, because it takes the same steps as the one before it. */
type MayOverlap = (method: string, args: readonly unknown[]) => boolean;

interface Waiting {
  readonly method: string;
  readonly args: readonly unknown[];
  start(): void;
  reject(error: unknown): void;
  next?: Waiting;
}

export class CallOrder {
  #holds = 0;
  #mayOverlap: MayOverlap | undefined;
  #first: Waiting | undefined;
  #last: Waiting | undefined;

  run<T>(method: string, args: readonly unknown[], operation: () => Promise<T>): Promise<T> {
    if (!this.#first && this.#mayStart(method, args)) return operation();
    return new Promise((resolve, reject) => {
      const waiting = { method, args, reject, start: () => resolve((async () => await operation())()) };
      if (this.#last) this.#last.next = waiting;
      this.#first ??= waiting;
      this.#last = waiting;
    });
  }

  /** Holds later operations back until this one has settled. It must be called before the operation's first `await`. */
  hold<T>(operation: Promise<T>, mayOverlap?: MayOverlap): Promise<T> {
    this.#holds++;
    this.#mayOverlap = mayOverlap;
    operation.then(
      () => this.#release(),
      (error) => {
        // After an outage, the waiting operations would each spend the same time on the same failure. An operation
        // that others may overlap involves a second queue, whose outage need not concern them.
        if (!mayOverlap && isRetriable(error)) while (this.#first) this.#take(this.#first).reject(error);
        this.#release();
      },
    );
    return operation;
  }

  /** Resolves once the operations so far have started, and none holds others back. */
  started(): Promise<void> {
    return this.run('', [], async () => {}).catch(() => {});
  }

  #mayStart(method: string, args: readonly unknown[]): boolean {
    return this.#holds === 0 || this.#mayOverlap?.(method, args) === true;
  }

  #release(): void {
    this.#holds--;
    while (this.#first && this.#mayStart(this.#first.method, this.#first.args))
      this.#take(this.#first).start();
  }

  #take(first: Waiting): Waiting {
    this.#first = first.next;
    if (!first.next) this.#last = undefined;
    return first;
  }
}
