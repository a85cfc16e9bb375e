/** Reads a group's events in order by key. No single event can stop it, because a restart repeats finished events. */

import { ClientError, type Consumer, type ConsumerRecord, type Odradek } from '../../client/node.ts';
import { errorWithCauses } from '../../core/client/error-report.ts';
import { asError } from '../../core/platform/as-error.ts';
import { backoffMs, sleep } from '../../core/platform/time/retry.ts';
import { nodeTimers } from '../../core/platform/time/timers.ts';
import type { Grant } from './access.ts';
import type { MessageRecord } from './messages.ts';

export type EventRecord = ConsumerRecord<Uint8Array, Uint8Array>;

/** What the handling of events needs of the server. */
export interface EventHost {
  /** Called when an event has moved to the topic of dead events. */
  onDead(): void;
  readonly client: Odradek;
  readonly group: string;
  readonly logger: { warn(message: string): unknown; error(message: unknown): unknown };
  /** Runs the handlers of the record's topic, and returns their error. */
  handle(data: unknown, record: MessageRecord): Promise<Error | undefined>;
  /** Marks the active span as failed. */
  failSpan(error: unknown): void;
}

/** The reader's services for one event. Both throw if the event must be left to the partition's next owner. */
export interface EventControl {
  wait(delayMs: number): Promise<void>;
  /** Repeats a write to `topic` until it succeeds. Meanwhile the event holds up its key. */
  store(topic: string, write: (failures: number) => Promise<unknown>): Promise<void>;
}

/** Takes over events from the reader, and is responsible for their failures. */
export interface EventTarget {
  /** The number of events that it takes at the same time. */
  readonly concurrency: number;
  /** With `none`, it gets events in partition order without waiting, and must keep the order of each key itself. */
  readonly orderBy: 'key' | 'none';
  readonly grants: readonly Grant[];
  createTopics(): Promise<void>;
  /** Once it resolves, the event may be committed. */
  take(record: EventRecord, control: EventControl): Promise<void>;
}

export const BACKOFF_MS_MAX = 30_000;
const CLOSE_MS_MIN = 10_000;
const TIMEOUT_MS_MAX = 2 ** 31 - 1;
const JOIN = { timeoutMs: 30_000, checkMs: 10 };

export const positionOf = ({
  topic,
  partition,
  offset,
}: Pick<EventRecord, 'topic' | 'partition' | 'offset'>): string => `${topic}-${partition}@${offset}`;

export class EventReader {
  readonly #host: EventHost;
  readonly #retryMs: number;
  readonly #consumer: Consumer;
  readonly #closing = new AbortController();
  /** The reason why each blocked event cannot be stored. */
  readonly #blocked = new Map<EventRecord, Error>();
  #lastError: Error | undefined;

  constructor(host: EventHost, retryMs: number) {
    this.#host = host;
    this.#retryMs = retryMs;
    this.#consumer = host.client.consumer({
      group: host.group,
      autoOffsetReset: 'earliest',
      isolationLevel: 'read_committed',
      // Each attempt has its own time limit, and a blocked event waits for an operator.
      maxPollIntervalMs: TIMEOUT_MS_MAX,
      rebalanceTimeoutMs: 300_000,
    });
  }

  /** The error of the event that has been blocked the longest. */
  get problem(): Error | undefined {
    return this.#blocked.values().next().value;
  }

  start(topics: readonly string[], target: EventTarget): void {
    this.#consumer.subscribe(topics);
    void this.#run(topics, target);
  }

  /** Resolves once the consumer is a member of its group, and rejects with the first error that prevents it. */
  async joined(): Promise<void> {
    for (let waitedMs = 0; !this.#consumer.groupMetadata()?.memberEpoch; waitedMs += JOIN.checkMs) {
      this.#closing.signal.throwIfAborted();
      if (this.#lastError) throw this.#lastError;
      if (waitedMs >= JOIN.timeoutMs)
        throw new ClientError(
          'TIMED_OUT',
          `nest: could not join the group ${this.#host.group} within ${waitedMs} ms`,
        );
      await sleep(nodeTimers, JOIN.checkMs);
    }
  }

  /** Waits up to `handlersMs` for the running events, and commits. */
  close(handlersMs: number): Promise<void> {
    this.#closing.abort();
    // The consumer keeps the last fifth of its timeout for the commit.
    return this.#consumer.close({
      timeoutMs: Math.min(TIMEOUT_MS_MAX, Math.max(CLOSE_MS_MIN, Math.ceil(handlersMs * 1.25))),
    });
  }

  async #run(topics: readonly string[], target: EventTarget): Promise<void> {
    const { signal: closing } = this.#closing;
    while (!closing.aborted) {
      try {
        return await this.#consumer.run(
          (record, { signal }) => target.take(record, this.#controlOf(record, signal)),
          { concurrency: target.concurrency, orderBy: target.orderBy },
        );
      } catch (error) {
        // The next run resumes at the first unfinished event.
        if (closing.aborted) return;
        this.#lastError = asError(error);
        this.#host.logger.error(error);
        await sleep(nodeTimers, this.#retryMs, closing);
        // After a fatal error of its group, such as a denial, a consumer joins again only when it subscribes.
        if (!closing.aborted && !this.#consumer.groupMetadata()) this.#consumer.subscribe(topics);
      }
    }
  }

  #controlOf(record: EventRecord, revoked: AbortSignal): EventControl {
    const wait = async (delayMs: number) => {
      const interrupted = AbortSignal.any([revoked, this.#closing.signal]);
      await sleep(nodeTimers, delayMs, interrupted);
      interrupted.throwIfAborted();
    };
    const store: EventControl['store'] = async (topic, write) => {
      try {
        for (let failures = 0; ; failures++) {
          try {
            await write(failures);
            return;
          } catch (cause) {
            const reason = errorWithCauses(asError(cause));
            const error = new Error(
              `The event ${positionOf(record)} cannot be written to ${topic}: ${reason}`,
            );
            const delayMs = backoffMs(failures + 1, this.#retryMs, BACKOFF_MS_MAX);
            this.#blocked.set(record, error);
            this.#host.logger.error(`${error.message}; retrying in ${delayMs} ms`);
            await wait(delayMs);
          }
        }
      } finally {
        this.#blocked.delete(record);
      }
    };
    return { wait, store };
  }
}
