/** Builds the dead letters of an instance, and shortens their error text to what the topic accepts. */

import type { Admin } from '../../client/admin/admin.ts';
import { isRetriable } from '../../core/client/errors.ts';
import { headersOf, type SerializedRecord } from '../../core/client/producer/record-serializer.ts';
import { TOO_LARGE } from '../../core/client/producer/sender-types.ts';
import { asError, asText } from '../../core/platform/as-error.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { sizeAsBatch } from '../../core/protocol/records/record-batch-builder.ts';
import { withErrorFitted } from '../../core/protocol/topics/dead-letter-size.ts';
import type { ProcessingError } from '../errors.ts';
import type { RawRecord } from '../topology/types.ts';
import { RestartError, reasonOf } from './failures.ts';

/** The headers that hold text from the error, in the order in which they are shortened. */
const ERROR_TEXTS = ['__streams.errors.message', '__streams.errors.exception'];

/**
 * The limit of the topic is looked up only after it has rejected a letter. That also covers a limit that changes,
 * and a principal that may write to the topic but not read its configs.
 */
export class DeadLetters {
  readonly #admin: Pick<Admin, 'describeConfigs'>;
  readonly #topic: string;
  /** The letters that have no error text left to remove. */
  readonly #bare = new WeakSet<SerializedRecord>();
  #bytesMax = Number.POSITIVE_INFINITY;
  /** While the limit is unknown, a letter of at least this size gets no error text. */
  #bareBytesMin = Number.POSITIVE_INFINITY;
  /** The size of the first letter that was rejected in this session. */
  #rejectedBytes: number | undefined;

  constructor(admin: Pick<Admin, 'describeConfigs'>, topic: string) {
    this.#admin = admin;
    this.#topic = topic;
  }

  letterOf(error: ProcessingError, { key, value, headers }: RawRecord): SerializedRecord {
    // These are the header names of Kafka Streams (KIP-1034).
    const origin = headersOf({
      '__streams.errors.exception': asText(asError(error.cause).name).replace(/\p{Surrogate}/gu, '?'),
      '__streams.errors.message': reasonOf(error.cause).replace(/\p{Surrogate}/gu, '?'),
      '__streams.errors.topic': error.topic,
      '__streams.errors.partition': String(error.partition),
      '__streams.errors.offset': String(error.offset),
    });
    const whole = { key, value, headers: [...headers, ...origin] };
    const bytesMax = sizeAsBatch(whole) >= this.#bareBytesMin ? 0 : this.#bytesMax;
    const fitted = withErrorFitted(whole, bytesMax, ERROR_TEXTS);
    const letter = { topic: this.#topic, key, value, serializedHeaders: fitted.headers };
    if (!fitted.headers.some(({ key, value }) => value && ERROR_TEXTS.includes(key))) this.#bare.add(letter);
    return letter;
  }

  /** Returns the error that restarts the session, if a letter that has failed may fit with less text. */
  retryAfter(failure: Error, letter: SerializedRecord): RestartError | undefined {
    const cause = failure.cause ?? failure;
    if (!(cause instanceof KafkaError && TOO_LARGE.has(cause.code))) return undefined;
    if (this.#bare.has(letter)) return undefined;
    const { key, value, serializedHeaders: headers = [] } = letter;
    this.#rejectedBytes ??= sizeAsBatch({ key, value, headers });
    return new RestartError(
      `a dead letter exceeds max.message.bytes of ${this.#topic}, so its error text will be shortened or omitted`,
      { cause },
    );
  }

  /** Lowers the limit after a rejection. Without a lower one to go by, letters of the rejected size get no error text. */
  async adjust(): Promise<void> {
    const rejectedBytes = this.#rejectedBytes;
    if (rejectedBytes === undefined) return;
    const configs = await this.#admin.describeConfigs({ topic: this.#topic }).catch((error: unknown) => {
      if (!(error instanceof KafkaError) || isRetriable(error)) throw error;
      return [];
    });
    const bytesMax = Number(configs.find(({ name }) => name === 'max.message.bytes')?.value);
    if (bytesMax < this.#bytesMax) this.#bytesMax = bytesMax;
    else this.#bareBytesMin = Math.min(this.#bareBytesMin, rejectedBytes);
    this.#rejectedBytes = undefined;
  }
}
