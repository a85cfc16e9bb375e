/** Builds the dead letters of an instance, and shortens their error text to what the topic accepts. */

import type { Admin } from '../../client/admin/admin.ts';
import { isRetriable } from '../../client/errors.ts';
import { headersOf, type SerializedRecord } from '../../client/producer/record-serializer.ts';
import { TOO_LARGE } from '../../client/producer/sender-types.ts';
import { asError } from '../../platform/as-error.ts';
import { withErrorFitted } from '../../protocol/dead-letter-size.ts';
import { KafkaError } from '../../protocol/errors.ts';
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
  #bytesMax = Number.POSITIVE_INFINITY;
  #wasRejected = false;

  constructor(admin: Pick<Admin, 'describeConfigs'>, topic: string) {
    this.#admin = admin;
    this.#topic = topic;
  }

  letterOf(error: ProcessingError, { key, value, headers }: RawRecord): SerializedRecord {
    // These are the header names of Kafka Streams (KIP-1034).
    const origin = headersOf({
      '__streams.errors.exception': asError(error.cause).name,
      '__streams.errors.message': reasonOf(error.cause).replace(/\p{Surrogate}/gu, '?'),
      '__streams.errors.topic': error.topic,
      '__streams.errors.partition': String(error.partition),
      '__streams.errors.offset': String(error.offset),
    });
    const fitted = withErrorFitted(
      { key, value, headers: [...headers, ...origin] },
      this.#bytesMax,
      ERROR_TEXTS,
    );
    return { topic: this.#topic, key, value, serializedHeaders: fitted.headers };
  }

  /** Returns the error that restarts the session, if a letter that has failed may fit with less text. */
  retryAfter(failure: Error): RestartError | undefined {
    const cause = failure.cause ?? failure;
    if (!(cause instanceof KafkaError && TOO_LARGE.has(cause.code)) || this.#bytesMax === 0) return undefined;
    this.#wasRejected = true;
    return new RestartError(
      `a dead letter exceeds max.message.bytes of ${this.#topic}, so its error text will be shortened`,
      { cause },
    );
  }

  /** Lowers the limit after a rejection. Without a lower one to go by, letters get no error text. */
  async adjust(): Promise<void> {
    if (!this.#wasRejected) return;
    const configs = await this.#admin.describeConfigs({ topic: this.#topic }).catch((error: unknown) => {
      if (!(error instanceof KafkaError) || isRetriable(error)) throw error;
      return [];
    });
    const bytesMax = Number(configs.find(({ name }) => name === 'max.message.bytes')?.value);
    this.#bytesMax = bytesMax < this.#bytesMax ? bytesMax : 0;
    this.#wasRejected = false;
  }
}
