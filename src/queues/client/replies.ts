/**
 * Request and reply. A request is a job with a reply id in a header. The worker writes the result to partition 0
 * of the queue's reply topic, with that id as the key. Each caller reads the topic and picks out its own replies.
 */

import { Consumer } from '../../core/client/consumer/consumer.ts';
import type { ConsumerRecord } from '../../core/client/consumer/options.ts';
import { errorText, errorWithCauses } from '../../core/client/error-report.ts';
import { ClientError, closedError } from '../../core/client/errors.ts';
import { held } from '../../core/client/producer/held-value.ts';
import { headersOf } from '../../core/client/producer/record-serializer.ts';
import { type Abortable, Alarm, bounded } from '../../core/client/waiting.ts';
import { uuidFrom } from '../../core/protocol/bytes/uuid.ts';
import type { RecordHeader } from '../../core/protocol/records/record-batch-builder.ts';
import { REPLY_ERROR_HEADER, REPLY_ID_HEADER } from '../protocol/delay-headers.ts';
import { ACKNOWLEDGEMENT_ERROR_CHARS_MAX } from '../protocol/messages/share-acknowledge.ts';
import type { JobAdder } from './adding/adder.ts';
import type { QueueContext } from './context.ts';
import type { RequestOptions } from './types.ts';

export type Reply<R> = { readonly result: R } | { readonly error: Error };
type ReplyRecord = ConsumerRecord<Uint8Array, Uint8Array>;

export const REQUEST_TIMEOUT_MS = 30_000;
/** A caller without pending requests stops reading the replies of others after this long. */
const IDLE_MS = 60_000;
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

/** Decodes UTF-8 without failing, because any Kafka producer can write keys and headers. */
export const lenientText = (bytes: Uint8Array): string => decoder.decode(bytes);

/** Returns the text of the last header with this name. */
export function headerText(headers: readonly RecordHeader[], name: string): string | undefined {
  const value = headers.length === 0 ? undefined : headers.findLast(({ key }) => key === name)?.value;
  return value ? lenientText(value) : undefined;
}

/** Sends a reply. If the result cannot be sent, the caller receives that error, which is also thrown. */
export async function sendReply<R>(
  queue: QueueContext<unknown, R>,
  key: string,
  reply: Reply<R>,
): Promise<void> {
  const topic = queue.topics.replies;
  const record = { topic, partition: 0, key, value: null };
  const sendError = async (message: string) => {
    await queue.producer.send({
      ...record,
      headers: { [REPLY_ERROR_HEADER]: message.slice(0, ACKNOWLEDGEMENT_ERROR_CHARS_MAX) },
    });
  };
  await queue.ensure('replies');
  if ('error' in reply) return sendError(errorWithCauses(reply.error));
  try {
    await queue.result.prepare?.(topic);
    const value = reply.result === undefined ? null : queue.result.serialize(reply.result, topic);
    await queue.producer.send({ ...record, value, headers: queue.result.headersFor?.(topic, []) ?? [] });
  } catch (error) {
    await sendError(`its handler succeeded, but the result could not be sent: ${errorText(error)}`);
    throw error;
  }
}

export class Requester<V, R> {
  readonly #queue: QueueContext<V, R>;
  readonly #adder: JobAdder<V>;
  readonly #idle: Alarm;
  readonly #pending = new Map<string, { resolve(reply: ReplyRecord): void; reject(error: unknown): void }>();
  /** `positioned` resolves once the consumer is going to see every new reply. */
  #reader: { readonly consumer: Consumer; readonly positioned: Promise<unknown> } | undefined;

  constructor(queue: QueueContext<V, R>, adder: JobAdder<V>) {
    this.#queue = queue;
    this.#adder = adder;
    this.#idle = new Alarm(queue.cluster.runtime, () => {
      if (this.#pending.size === 0) void this.close();
    });
  }

  async request(value: V, { timeoutMs = REQUEST_TIMEOUT_MS, ...options }: RequestOptions): Promise<R> {
    const { clock, random } = this.#queue.cluster.runtime;
    const id = uuidFrom(random.bytes(16));
    const headers = [...headersOf(options.headers ?? []), { key: REPLY_ID_HEADER, value: id }];
    // The application may modify the value before the job is added.
    const kept = held(value, this.#queue.value);
    const replied = new Promise<ReplyRecord>((resolve, reject) => this.#pending.set(id, { resolve, reject }));
    replied.catch(() => {}); // Nothing awaits it if the signal has already fired.
    const fail = (error: unknown) => this.#pending.get(id)?.reject(error);
    const ask = async ({ signal }: Abortable) => {
      this.#listen()
        .then(() =>
          this.#pending.has(id) ? this.#adder.add(kept(), { ...options, headers, signal }) : undefined,
        )
        .catch(fail);
      return await this.#resultOf(await replied);
    };
    try {
      return await bounded(this.#queue.cluster, { timeoutMs, signal: options.signal }, ask, () => {
        const message = `no worker of ${this.#queue.name} replied within ${timeoutMs} ms (timeoutMs); the job may still run`;
        return new ClientError('TIMED_OUT', message);
      });
    } finally {
      this.#pending.delete(id);
      if (this.#pending.size === 0 && this.#reader !== undefined)
        this.#idle.set(clock.monotonicMs() + IDLE_MS);
    }
  }

  close(): Promise<void> | undefined {
    return this.#stop(closedError('queue'));
  }

  #stop(error: unknown): Promise<void> | undefined {
    for (const { reject } of this.#pending.values()) reject(error);
    const consumer = this.#reader?.consumer;
    this.#reader = undefined;
    this.#idle.clear();
    return consumer?.close();
  }

  #listen(): Promise<unknown> {
    if (this.#reader === undefined) {
      const consumer: Consumer = new Consumer(this.#queue.cluster, {
        autoOffsetReset: 'earliest',
        isolationLevel: 'read_uncommitted',
      });
      const positioned = this.#seekToEnd(consumer);
      this.#reader = { consumer, positioned };
      positioned
        .then(() => this.#read(consumer))
        .catch((error) => (this.#reader?.consumer === consumer ? this.#stop(error) : undefined));
    }
    return this.#reader.positioned;
  }

  async #seekToEnd(consumer: Consumer): Promise<void> {
    const partition = { topic: this.#queue.topics.replies, partition: 0 };
    await this.#queue.create('replies');
    await consumer.assign([partition]);
    consumer.seekToEnd();
    await consumer.position(partition);
  }

  async #read(consumer: Consumer): Promise<void> {
    for await (const record of consumer)
      if (record.key !== null) this.#pending.get(lenientText(record.key))?.resolve(record);
  }

  async #resultOf({ topic, value, headers }: ReplyRecord): Promise<R> {
    const { name, result } = this.#queue;
    const error = headerText(headers, REPLY_ERROR_HEADER);
    if (error !== undefined) throw new ClientError('JOB_FAILED', `a job of ${name} failed: ${error}`);
    if (value === null) return undefined as R;
    try {
      await result.prepareFor?.(value, topic, headers);
      return result.deserialize(value, topic, headers);
    } catch (cause) {
      throw new ClientError(
        'SERIALIZATION_FAILED',
        `the result of a job of ${name} cannot be deserialized: ${errorText(cause)}`,
        { cause },
      );
    }
  }
}
