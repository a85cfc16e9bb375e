/** Without an inbox, a service retries an event in memory, and then moves it to the topic `GROUP.dead-events`. */

import { ensureTopic } from '../../client/ensure-topic.ts';
import { isUnrecoverable } from '../../client/errors.ts';
import { sendFitted } from '../../client/fitted-send.ts';
import { ClientError, type Deserializer, type Producer } from '../../client/node.ts';
import { lenientText } from '../../client/queue/replies.ts';
import { errorWithCauses, errorWithStack } from '../../client/queue/workers/error-report.ts';
import { asError } from '../../platform/as-error.ts';
import { captureContext } from '../../platform/process/async-context.ts';
import { atMost, backoffMs } from '../../platform/time/retry.ts';
import { nodeTimers } from '../../platform/time/timers.ts';
import {
  DEAD_LETTER_BYTES_MAX,
  DEAD_LETTER_HEADER,
  splitStack,
} from '../../protocol/queues/dead-letter-headers.ts';
import { withErrorFitted } from '../../protocol/queues/dead-letter-size.ts';
import { deadEventsOf } from '../../protocol/topics/nest-names.ts';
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
    return ensureTopic(this.#host.client, this.#topic, 'toWrite', {
      'max.message.bytes': DEAD_LETTER_BYTES_MAX,
    });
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
    const { topic, partition, offset, key, value, headers } = record;
    const [message, stack] = splitStack(errorWithStack(error));
    // The header names are those of KIP-1191, as in the dead letters of queues. The message comes last.
    const fields = { topic, partition, offset, group, ...(stack && { stack }), message };
    const added = Object.entries(fields).map(([name, text]) => ({
      key: DEAD_LETTER_HEADER[name as keyof typeof fields],
      value: new TextEncoder().encode(String(text)),
    }));
    const letter = { topic: this.#topic, key, value, headers: [...headers, ...added] };
    const shortened = [DEAD_LETTER_HEADER.stack, DEAD_LETTER_HEADER.message];
    await store(this.#topic, async () => {
      await this.createTopics();
      await sendFitted(client.admin(), this.#topic, (bytesMax) =>
        this.#producer.send(withErrorFitted(letter, bytesMax, shortened)),
      );
    });
    logger.error(`The event ${positionOf(record)} failed and was moved to ${this.#topic}: ${message}`);
    this.#host.onDead();
  }
}
