/** The handlers and options of `consumer.run`. */

import type { Backoff } from '../../backoff-option.ts';
import type { ProducerOptions } from '../../producer/options.ts';
import type { ProducerRecord } from '../../producer/record.ts';
import type { Serializer, TextOrBytes } from '../../serde.ts';
import type { CallOptions } from '../../waiting.ts';
import type { ConsumerRecord } from '../options.ts';

/** The second argument of a handler. */
export interface HandlerContext {
  /** Fires when the consumer loses the partition or stops waiting. The record will be processed again. */
  readonly signal: AbortSignal;
  /** The number of this attempt, starting at 1. It starts again after a restart or a rebalance. */
  readonly attempt: number;
}

/** The second argument of a handler of batches. */
export interface BatchContext<K, V> extends HandlerContext {
  /**
   * Marks records of the batch as finished, in any order. A retry does not get them, and those before the first
   * unfinished one are committed. If the handler returns early, the rest comes again in the next batch. If it passes
   * over a record, that attempt has failed. A handler that returns without a call has finished all its records.
   *
   * @throws ClientError `INVALID_STATE` for a record of another batch, or after the handler or its assignment has ended
   */
  readonly finish: (records: ConsumerRecord<K, V> | readonly ConsumerRecord<K, V>[]) => void;
}

/** The part of a handler's second argument that the option `transaction` adds. */
export interface TransactionContext<K = TextOrBytes, V = TextOrBytes> {
  /** Writes the output of this call exactly once. */
  readonly tx: RunTransaction<K, V>;
}

/**
 * Collects the output of one handler call. Once the handler has returned, `run` writes it in a transaction together
 * with the input's offset, so the records have no offsets yet. If the handler throws, the output is discarded.
 */
export interface RunTransaction<K = TextOrBytes, V = TextOrBytes> {
  /**
   * Serializes a record and adds it to the output. If that fails, so does the attempt, even without an `await`. It
   * waits only while a schema loads, and `timeoutMs` and `signal` end only that wait.
   *
   * @throws ClientError `INVALID_RECORD`, `SERIALIZATION_FAILED`, or `INVALID_STATE` after the handler has returned
   */
  send(record: ProducerRecord<K, V>, options?: CallOptions): Promise<void>;
  /** Adds several records in order, as `send` does. */
  sendMany(records: readonly ProducerRecord<K, V>[], options?: CallOptions): Promise<void>;
}

/** Processes a record for `consumer.run`. The record is finished when the function returns or its promise resolves. */
export type RecordHandler<K, V> = (
  record: ConsumerRecord<K, V>,
  context: {
    /** Fires when the consumer loses the partition or stops waiting. The record will be processed again. */
    readonly signal: AbortSignal;
  },
) => unknown;

/**
 * The handler that `consumer.run` calls with the options `Given`. `attempt` is in its context if the options can retry.
 * This is one conditional type instead of overloads, so that a stub of `run` still gets the types of its parameters.
 */
export type RunHandler<K, V, Given, OutK = TextOrBytes, OutV = TextOrBytes> =
  | (Given extends unknown
      ? 0 extends 1 & Given
        ? RecordHandler<K, V>
        : HandlerOf<K, V, Given, OutK, OutV>
      : never)
  | ([Given] extends [never] ? RecordHandler<K, V> : never);

/**
 * Matches options that have the object `Name`. `concurrency` keeps it from being a subtype of the constraint of `Given`.
 * The compiler would otherwise give a stub of `run` the handlers of all options at once, which no record fits.
 */
export type WithOption<Name extends string> = { readonly [Each in Name]: object } & {
  /** Any value. */
  readonly concurrency?: unknown;
};

/** The handler for options whose type is neither `any` nor `never`. */
export type HandlerOf<K, V, Given, OutK, OutV> =
  Given extends WithOption<'transaction'>
    ? (
        input: Given extends WithOption<'batch'> ? ConsumerRecord<K, V>[] : ConsumerRecord<K, V>,
        context: HandlerContext & TransactionContext<OutK, OutV>,
      ) => unknown
    : Given extends WithOption<'batch'>
      ? (records: ConsumerRecord<K, V>[], context: BatchContext<K, V>) => unknown
      : Extract<keyof Given, 'attempts' | 'backoff' | 'deadLetterTopic'> extends never
        ? RecordHandler<K, V>
        : (record: ConsumerRecord<K, V>, context: HandlerContext) => unknown;

/** All options of `consumer.run`: `RunOptions`, and the two that change the arguments of the handler. */
export type RunArguments<Given, OutK = TextOrBytes, OutV = TextOrBytes> = Given &
  RunOptions & {
    /**
     * Calls the handler with arrays of records. A retry gets the records that were not passed to `finish`.
     * Before any record becomes a dead letter, each is tried in a batch of its own.
     */
    readonly batch?: BatchOptions;
    /** Gives the handler a `tx`, whose output is committed with the input exactly once. */
    readonly transaction?: RunTransactionOptions<OutK, OutV>;
  } & { readonly [Unknown in Exclude<keyof Given, keyof RunOptions | 'batch' | 'transaction'>]: never };

/** A Node.js `Writable` in object mode, or anything else that confirms each write through a callback. */
export interface RecordSink<K, V> {
  /** Writes a record, which is finished once `callback` is called without an error. */
  write(record: ConsumerRecord<K, V>, callback: (error?: Error | null) => void): unknown;
  /** Adds a listener for the end of the stream. */
  on(event: 'error' | 'close', listener: (error?: Error) => void): unknown;
  /** Removes such a listener. */
  off(event: 'error' | 'close', listener: (error?: Error) => void): unknown;
}

/** The options of `consumer.run`. */
export interface RunOptions {
  /** The maximum number of handlers that run at the same time. Default 1. */
  readonly concurrency?: number;
  /**
   * Which records are handled one at a time and in offset order: those of a `partition`, those of a partition
   * that have the same `key`, or `none`. With `key`, records without a key are unordered. Default `partition`.
   */
  readonly orderBy?: 'partition' | 'key' | 'none';
  /**
   * The number of times that a record is tried, or `Infinity`. After the last attempt, or an `UnrecoverableError`, the
   * record goes to `deadLetterTopic`, or else `run` rejects. Default 5 with `backoff` or `deadLetterTopic`, else 1.
   */
  readonly attempts?: number;
  /**
   * The delay before a retry. Only the records that `orderBy` puts behind the failed one wait for it. By default it is
   * exponential and starts at one second.
   */
  readonly backoff?: Backoff;
  /**
   * The topic for records that have failed permanently or cannot be deserialized. A dead letter has the original key,
   * value and headers, and its origin and error in `__dlq.errors.*` headers. The topic is created if necessary.
   */
  readonly deadLetterTopic?: string;
}

/** The option `batch` of `consumer.run`. A batch has consecutive records of one partition. */
export interface BatchOptions {
  /** The maximum number of records in a batch. Default 500. */
  readonly size?: number;
  /** The time that the first record waits for the batch to fill, in milliseconds. Default 0. */
  readonly waitMs?: number;
}

/** The option `transaction` of `consumer.run`, which configures the producer of the output. */
export interface RunTransactionOptions<K = TextOrBytes, V = TextOrBytes>
  extends Pick<ProducerOptions, 'compression'> {
  /** The serializer of the output's keys. Without it, they are strings or bytes. */
  readonly key?: Serializer<K>;
  /** The serializer of the output's values. Without it, they are strings or bytes. */
  readonly value?: Serializer<V>;
  /**
   * An id that no other running process has. With the same id after a restart, the consumer need not wait for the
   * timeout of its last transaction. By default it is the group id, a dot and a random UUID.
   */
  readonly transactionalId?: string;
  /** The time limit of writing and committing one transaction, in milliseconds. Handlers do not count. Default 10,000. */
  readonly transactionTimeoutMs?: number;
}
