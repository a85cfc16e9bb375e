/**
 * Without an inbox, a service retries an event in memory, and then moves it to the topic `GROUP.dead-events`.
 *
 * All of that is one handler call of `consumer.run`, whose own retries and dead letters would change what a service
 * observes. Here, an event has one span for all attempts, and keeps its share of `concurrency` during a backoff. A dead
 * event that cannot be written is retried after `retryBackoffMs`, and shows in Nest's log and in `checkHealth`.
 */

import { ClientError, type Deserializer, type Producer } from '../../client/node.ts';
import {
  deadLetterOf,
  ensureDeadLetterTopic,
  writeDeadLetter,
} from '../../core/client/consumer/run/dead-letters.ts';
import { errorWithCauses } from '../../core/client/error-report.ts';
import { isUnrecoverable } from '../../core/client/errors.ts';
import { asError } from '../../core/platform/as-error.ts';
import { captureContext } from '../../core/platform/process/async-context.ts';
import { atMost, backoffMs } from '../../core/platform/time/retry.ts';
import { nodeTimers } from '../../core/platform/time/timers.ts';
import { deadEventsOf } from '../../core/protocol/topics/nest-names.ts';
import { lenientText } from '../../queues/client/replies.ts';
import type { Grant } from './access.ts';
import {
  BACKOFF_MS_MAX,
  type EventControl,
  type EventHost,
  type EventRecord,
  type EventTarget,
  positionOf,
} from './event-reader.ts';
import type { MessageRecord } from './messages.ts';

const ATTEMPT_MS_MAX = 300_000;

interface Limits {
  readonly concurrency: number;
  readonly attempts: number;
  readonly retryBackoffMs: number;
}

export class DeadEvents implements EventTarget {
  readonly concurrency: number;
  readonly orderBy = 'key';
  readonly grants: readonly Grant[];
  readonly #host: EventHost;
  readonly #limits: Limits;
  readonly #json: Deserializer<unknown>;
  readonly #topic: string;
  readonly #producer: Producer;

  constructor(host: EventHost, limits: Limits, json: Deserializer<unknown>) {
    this.#topic = deadEventsOf(host.group);
    this.concurrency = limits.concurrency;
    this.grants = [{ operation: 'write', resource: 'topic', name: this.#topic }];
    this.#host = host;
    this.#limits = limits;
    this.#json = json;
    this.#producer = host.client.producer();
  }

  createTopics(): Promise<void> {
    return ensureDeadLetterTopic(this.#host.client.admin(), this.#topic);
  }

  async take(record: EventRecord, control: EventControl): Promise<void> {
    const { topic, partition, offset, timestamp, headers, value } = record;
    const metadata = {
      topic,
      partition,
      offset,
      timestamp,
      headers,
      key: record.key && lenientText(record.key),
    };
    const isolate = captureContext();
    for (let attempt = 1; ; attempt++) {
      let data: unknown;
      try {
        data = value && this.#json.deserialize(value, topic, headers);
      } catch (error) {
        this.#host.failSpan(error);
        return this.#move(record, asError(error), control);
      }
      const error = await isolate(() => this.#attempt(data, { ...metadata, attempt }));
      if (error === undefined) return;
      this.#host.failSpan(error);
      if (attempt >= this.#limits.attempts || isUnrecoverable(error))
        return this.#move(record, error, control);
      const delayMs = backoffMs(attempt, this.#limits.retryBackoffMs, BACKOFF_MS_MAX);
      this.#host.logger.warn(
        `The event ${positionOf(record)} failed; retrying in ${delayMs} ms: ${errorWithCauses(error)}`,
      );
      await control.wait(delayMs);
    }
  }

  async #attempt(data: unknown, record: MessageRecord): Promise<Error | undefined> {
    let outcome: { readonly error: Error | undefined } | undefined;
    const handled = this.#host.handle(data, record).then((error) => (outcome = { error }));
    await atMost(nodeTimers, ATTEMPT_MS_MAX, handled);
    return outcome
      ? outcome.error
      : new ClientError('TIMED_OUT', `the handler did not finish within ${ATTEMPT_MS_MAX} ms`);
  }

  async #move(record: EventRecord, error: Error, { store }: EventControl): Promise<void> {
    const { client, group, logger } = this.#host;
    const { topic, partition, offset } = record;
    const letter = deadLetterOf(this.#topic, record, { topic, partition, offset, group }, error);
    await store(this.#topic, () =>
      writeDeadLetter(client.admin(), letter, (fitted) => this.#producer.send(fitted)),
    );
    logger.error(
      `The event ${positionOf(record)} failed and was moved to ${this.#topic}: ${errorWithCauses(error)}`,
    );
    this.#host.onDead();
  }
}
