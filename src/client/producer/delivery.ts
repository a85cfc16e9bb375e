/** Settles the promises returned by `send` and `sendMany` when their batches are acknowledged or fail. */

import { ClientError, DeliveryError, isRetriable } from '../errors.ts';
import type { Delivery } from './accumulator.ts';
import type { RecordMetadata } from './record.ts';

/** Settles the promise of one `send` call. */
export class SendDelivery implements Delivery {
  readonly #timestamp: number;
  readonly #resolve: (metadata: RecordMetadata) => void;
  readonly #reject: (error: Error) => void;

  constructor(
    timestamp: number,
    resolve: (metadata: RecordMetadata) => void,
    reject: (error: Error) => void,
  ) {
    this.#timestamp = timestamp;
    this.#resolve = resolve;
    this.#reject = reject;
  }

  delivered(
    _tag: number,
    topic: string,
    partition: number,
    offset: number,
    appendTimeMs: number,
    ignored?: true,
  ): void {
    const metadata = {
      topic,
      partition,
      offset,
      timestamp: appendTimeMs >= 0 ? appendTimeMs : this.#timestamp,
    };
    this.#resolve(ignored ? { ...metadata, ignored } : metadata);
  }

  failed(_tag: number, error: Error): void {
    this.#reject(error);
  }
}

/**
 * At least one record of a `sendMany` call was not delivered. The code is `DELIVERY_FAILED`, and `cause` is
 * the first error.
 */
export class SendManyError extends ClientError {
  /** The name of the error class. */
  override readonly name = 'SendManyError';
  /** The metadata or error of each record, in the order in which the records were passed. */
  readonly results: readonly (RecordMetadata | Error)[];

  /** Creates the error. Applications normally only catch it. */
  constructor(results: readonly (RecordMetadata | Error)[], first: Error) {
    const failures = results.filter((result) => result instanceof Error).length;
    super(
      'DELIVERY_FAILED',
      `${failures} of ${results.length} records were not delivered; the first: ${first.message}`,
      { cause: first, retriable: isRetriable(first) },
    );
    this.results = results;
  }
}

/** Settles the single promise of a `sendMany` call. A record's tag is its index in the array. */
export class ManyDelivery implements Delivery {
  readonly promise: Promise<RecordMetadata[]>;
  readonly #timestamps: readonly number[];
  readonly #results: (RecordMetadata | Error)[];
  #left: number;
  #firstError: Error | undefined;
  #resolve: (results: RecordMetadata[]) => void = () => {};
  #reject: (error: Error) => void = () => {};

  /** `timestamps` holds the timestamp of each record in the `sendMany` call, in order. */
  constructor(timestamps: readonly number[]) {
    this.#timestamps = timestamps;
    this.#left = timestamps.length;
    this.#results = new Array(timestamps.length);
    this.promise = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
    if (this.#left === 0) this.#resolve([]);
  }

  delivered(
    tag: number,
    topic: string,
    partition: number,
    offset: number,
    appendTimeMs: number,
    ignored?: true,
  ): void {
    const timestamp = appendTimeMs >= 0 ? appendTimeMs : (this.#timestamps[tag] as number);
    const metadata = { topic, partition, offset, timestamp };
    this.#settle(tag, ignored ? { ...metadata, ignored } : metadata);
  }

  failed(tag: number, error: Error): void {
    this.#firstError ??= error;
    this.#settle(tag, error);
  }

  #settle(tag: number, result: RecordMetadata | Error): void {
    this.#results[tag] = result;
    if (--this.#left > 0) return;
    if (this.#firstError === undefined) this.#resolve(this.#results as RecordMetadata[]);
    else this.#reject(new SendManyError(this.#results, this.#firstError));
  }
}

/** Wraps `delivery` so that the records fail with `ABORTED` as soon as the signal fires. */
export function abortableDelivery(
  delivery: Delivery,
  records: readonly { readonly topic: string }[],
  signal: AbortSignal | undefined,
): Delivery {
  if (signal === undefined) return delivery;
  return new AbortableDelivery(
    delivery,
    records.map((record) => record?.topic),
    signal,
  );
}

/**
 * Fails pending records when the abort signal fires. Records that are not yet in a batch are dropped and
 * never written.
 */
class AbortableDelivery implements Delivery {
  readonly #inner: Delivery;
  readonly #signal: AbortSignal;
  readonly #topics: readonly string[];
  readonly #pending = new Set<number>();
  readonly #begun = new Set<number>();

  /** `topics` holds the topic of each record, in the order in which the application passed the records. */
  constructor(inner: Delivery, topics: readonly string[], signal: AbortSignal) {
    this.#inner = inner;
    this.#signal = signal;
    this.#topics = topics;
    for (const tag of topics.keys()) this.#pending.add(tag);
    signal.addEventListener('abort', this.#onAbort, { once: true });
    if (signal.aborted) this.#onAbort();
  }

  begin(tag: number): boolean {
    this.#begun.add(tag);
    return this.#pending.has(tag);
  }

  delivered(
    tag: number,
    topic: string,
    partition: number,
    offset: number,
    appendTimeMs: number,
    ignored?: true,
  ): void {
    if (this.#settles(tag)) this.#inner.delivered(tag, topic, partition, offset, appendTimeMs, ignored);
  }

  failed(tag: number, error: Error): void {
    if (this.#settles(tag)) this.#inner.failed(tag, error);
  }

  #settles(tag: number): boolean {
    const isPending = this.#pending.delete(tag);
    if (this.#pending.size === 0) this.#signal.removeEventListener('abort', this.#onAbort);
    return isPending;
  }

  readonly #onAbort = (): void => {
    for (const tag of [...this.#pending]) {
      this.failed(
        tag,
        new DeliveryError('ABORTED', 'the send was aborted', {
          topic: this.#topics[tag] ?? '',
          partition: -1,
          maybeWritten: this.#begun.has(tag),
          retriable: false,
          cause: this.#signal.reason,
        }),
      );
    }
  };
}
