/** Settles the promises returned by `send` and `sendMany` when their batches are acknowledged or fail. */

import { registerTwin } from '../../platform/process/twin-classes.ts';
import { ClientError, DeliveryError, isRetriable } from '../errors.ts';
import { onAbort } from '../waiting.ts';
import type { WriteDeadline } from '../write-deadline.ts';
import type { Delivery, ProducerBatch } from './accumulator.ts';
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

  /** True if any of the records is or may be in the log. `results` shows which. */
  readonly maybeWritten: boolean;

  /** Creates the error. Applications normally only catch it. */
  constructor(results: readonly (RecordMetadata | Error)[], first: Error) {
    const failures = results.filter((result) => result instanceof Error).length;
    super(
      'DELIVERY_FAILED',
      `${failures} of ${results.length} records were not delivered; the first: ${first.message}`,
      { cause: first, retriable: isRetriable(first) },
    );
    this.results = results;
    this.maybeWritten = results.some(
      (each) => !(each instanceof Error) || (each instanceof DeliveryError && each.maybeWritten),
    );
  }
}
registerTwin('SendManyError', SendManyError);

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

/** What can interrupt a send, and the parts of the producer that enforce it. */
export interface SendLimit {
  readonly signal: AbortSignal | undefined;
  readonly deadline: WriteDeadline | undefined;
  /** Takes back a record that is in this batch, or in none yet. Returns false if it is too late for that. */
  withdraw(batch: ProducerBatch | undefined): boolean;
  canWithdraw(batch: ProducerBatch): boolean;
  /** Called once every record has its outcome. */
  done(): void;
}

/**
 * Fails the pending records when the signal fires or the deadline expires. Records that have not reached a broker
 * are then never written.
 */
export class InterruptibleDelivery implements Delivery {
  readonly #inner: Delivery;
  readonly #stopListening: (() => void) | undefined;
  readonly #limit: SendLimit;
  /** The topic of each record that has no outcome yet, by tag. */
  readonly #pending: Map<number, string>;
  readonly #batches = new Map<number, ProducerBatch>();
  readonly #withdrawn = new Set<number>();

  constructor(inner: Delivery, records: readonly { readonly topic: string }[], limit: SendLimit) {
    const { signal, deadline } = limit;
    this.#inner = inner;
    this.#limit = limit;
    this.#pending = new Map(records.map((record, tag) => [tag, record?.topic ?? '']));
    this.#stopListening = signal && onAbort(signal, () => this.#interrupt(abortedSend.bind(null, signal)));
    deadline?.onExpiry(() => this.#interrupt(deadline.error.bind(deadline)));
    if (deadline) deadline.canWithdraw = () => [...this.#batches.values()].every(limit.canWithdraw);
  }

  begin(tag: number): boolean {
    return this.#pending.has(tag);
  }

  placed(tag: number, batch: ProducerBatch): void {
    this.#batches.set(tag, batch);
  }

  isWithdrawn(tag: number): boolean {
    return this.#withdrawn.has(tag);
  }

  delivered(
    tag: number,
    topic: string,
    partition: number,
    offset: number,
    appendTimeMs: number,
    ignored?: true,
  ): void {
    if (this.#limit.deadline) this.#limit.deadline.maybeWritten = true;
    if (this.#settles(tag)) this.#inner.delivered(tag, topic, partition, offset, appendTimeMs, ignored);
  }

  failed(tag: number, error: Error): void {
    if (this.#settles(tag)) this.#inner.failed(tag, error);
  }

  #settles(tag: number): boolean {
    const isPending = this.#pending.delete(tag);
    if (isPending && this.#pending.size === 0) {
      this.#stopListening?.();
      this.#limit.done();
    }
    return isPending;
  }

  #interrupt(errorOf: (topic: string, maybeWritten: boolean) => Error): void {
    const { deadline, withdraw } = this.#limit;
    for (const [tag, topic] of this.#pending) {
      const isWithdrawn = withdraw(this.#batches.get(tag));
      this.#withdrawn.add(tag);
      if (deadline && !isWithdrawn) deadline.maybeWritten = true;
      this.failed(tag, errorOf(topic, !isWithdrawn));
    }
  }
}

const abortedSend = (signal: AbortSignal, topic: string, maybeWritten: boolean): DeliveryError =>
  new DeliveryError('ABORTED', 'the send was aborted', {
    topic,
    partition: -1,
    maybeWritten,
    retriable: false,
    cause: signal.reason,
  });
