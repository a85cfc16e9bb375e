/** Closes the parts of a client in an order that lets every running handler finish with a client that still works. */

import type { CloseOptions } from './close-limit.ts';
import type { Time } from './cluster/rpc.ts';
import { Consumer } from './consumer/consumer.ts';
import { atMostUntil, type CallOptions } from './waiting.ts';

export interface Closable {
  readonly closed: boolean;
  close(options?: CloseOptions): Promise<void> | void;
  /** Stops the workers of a part that has some. They close before all readers, and the part stays usable. */
  closeWorkers?(options: CloseOptions): Promise<void>;
}

/** The part of the time limit that workers get. The rest is left for releasing their unfinished jobs. */
const WORKER_SHARE = 0.8;
/**
 * The part of the remaining time after which writers close in any case. A consumer gives up on its handlers earlier,
 * so it cannot commit the record of a handler that has caught the error of a closed writer.
 */
const READER_SHARE = 0.9;

/** The producers, consumers, queues and other parts that a client has created. */
export class OpenParts {
  readonly #parts = new Set<Closable>();
  readonly #readers = new WeakSet<Closable>();

  /** Adds a part that runs the application's code or uses other parts, so that it must close before them. */
  addReader<T extends Closable>(part: T): T {
    this.#readers.add(part);
    return this.add(part);
  }

  add<T extends Closable>(part: T): T {
    for (const each of this.#parts)
      if (each instanceof Consumer ? each.isFinished : each.closed) this.#parts.delete(each);
    this.#parts.add(part);
    return part;
  }

  get parts(): Closable[] {
    return [...this.#parts];
  }

  /** Closes workers, then readers, then everything else. Handlers may open further parts meanwhile. */
  async close(time: Time, options: CloseOptions): Promise<void> {
    const { timeoutMs, signal } = options;
    const endMs = time.clock.monotonicMs() + (timeoutMs ?? 0);
    const left = (share = 1): CloseOptions => ({
      ...(timeoutMs !== undefined && {
        timeoutMs: Math.max(0, Math.floor((endMs - time.clock.monotonicMs()) * share)),
      }),
      signal,
    });
    const wait = (closing: Promise<unknown>, limit: CallOptions = left()): Promise<void> =>
      atMostUntil(
        time,
        time.clock.monotonicMs() + (limit.timeoutMs ?? Number.POSITIVE_INFINITY),
        closing,
        limit.signal,
      );

    try {
      // The handler of a job may depend on a consumer, for example for a reply. Workers watch the signal
      // themselves, and then need a moment to release their jobs.
      const workers = this.parts.flatMap((each) => each.closeWorkers?.(left(WORKER_SHARE)) ?? []);
      if (workers.length > 0) await wait(Promise.all(workers), { timeoutMs });
      const readers = this.parts
        .filter((each) => this.#readers.has(each))
        .map((each) => (each instanceof Consumer ? each.closeAfterRecord(left()) : each.close(left())));
      if (readers.length > 0) await wait(Promise.allSettled(readers), left(READER_SHARE));
      const all = [...readers, ...Array.from(this.#parts, (each) => each.close(options))];
      // A failure, such as that of a rebalance listener, must not end the flush of a producer.
      await wait(Promise.allSettled(all).then(() => Promise.all(all)));
    } finally {
      this.#parts.clear();
    }
  }
}
