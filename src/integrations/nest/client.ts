import { Logger } from '@nestjs/common';
import { ClientProxy, type ReadPacket, type WritePacket } from '@nestjs/microservices';
import {
  ClientError,
  type Deserializer,
  json,
  Odradek,
  type OdradekOptions,
  type Producer,
  type Queue,
} from '../../client/node.ts';
import { ensureTopic, onMissingTopic } from '../../core/client/ensure-topic.ts';
import { errorText, errorWithCauses } from '../../core/client/error-report.ts';
import { withLimits } from '../../core/client/limits.ts';
import { check, knownOptions, ofType } from '../../core/client/option-rules.ts';
import { forClient } from '../../core/client/serde.ts';
import { asError } from '../../core/platform/as-error.ts';
import { EDITION } from '../../core/platform/editions.ts';
import { checkPeer } from '../../core/platform/process/peers.ts';
import { nodeClock } from '../../core/platform/time/clock.ts';
import { nodeTimers } from '../../core/platform/time/timers.ts';
import { topicOf } from '../../core/protocol/topics/nest-names.ts';
import {
  fromKafkaMessage,
  isKafkaMessage,
  isMeantAsMessage,
  type Message,
  strayFieldOf,
} from './kafka-message.ts';
import { OdradekRecord, queueOf, type Reply, type Request } from './messages.ts';

/** The options of `ClientOdradek`. */
export interface ClientOdradekOptions {
  /** The options of the underlying client, such as `bootstrap` and `sasl`. */
  readonly client: OdradekOptions;
  /** The time after which `send` fails with `TIMED_OUT`, in milliseconds. Default 30,000. */
  readonly timeoutMs?: number;
  /**
   * With true, an object that has `key` or `value`, and otherwise only `headers`, `partition` and `timestamp`, describes
   * a record, as in Nest's Kafka transport. With false, it is a payload like any other. With an edition, the
   * default is true for a `value` with a `key` or `headers`. Any other such object is a payload, and causes one warning.
   */
  readonly kafkaMessages?: boolean;
}

/** The `ClientProxy` of the transport. `emit` completes once the event is durable. */
export class ClientOdradek extends ClientProxy {
  readonly #client: Odradek;
  readonly #producer: Producer<string, unknown>;
  readonly #timeoutMs: number;
  readonly #kafkaMessages: boolean | undefined;
  readonly #json: Deserializer<unknown>;
  readonly #logger = new Logger('ClientOdradek');
  readonly #warnedTopics = new Set<string>();
  readonly #topics = new Map<string, Promise<void>>();
  readonly #queues = new Map<string, Queue<Request, Reply>>();

  /** Creates the proxy, which connects on first use. */
  constructor(options: ClientOdradekOptions) {
    super();
    checkPeer('@nestjs/common');
    checkPeer('@nestjs/microservices');
    this.#timeoutMs = withLimits('nest', { timeoutMs: 30_000 }, options).timeoutMs;
    check('nest', knownOptions({ kafkaMessages: ofType('boolean') }), options);
    this.#kafkaMessages = options.kafkaMessages;
    this.#client = new Odradek(options.client);
    this.#producer = this.#client.producer({ value: json() });
    onMissingTopic(this.#producer, (topic) => ensureTopic(this.#client, topic, 'toWrite'));
    this.#json = forClient(json(), this.#client.internalCluster().runtime);
  }

  /** Resolves at once, because the client connects and reconnects by itself. */
  async connect(): Promise<void> {}

  /** Stores an event. A failure is logged, because Nest drops it if nothing subscribes to the result. */
  // biome-ignore lint/suspicious/noExplicitAny: these are the defaults of the method in `ClientProxy`
  override emit<Result = any, Input = any>(
    pattern: unknown,
    data: Input,
  ): ReturnType<typeof ClientProxy.prototype.emit<Result, Input>> {
    const emitted = super.emit<Result, Input>(pattern, data);
    emitted.subscribe({
      error: (error: unknown) =>
        this.#logger.error(
          `An event for ${errorText(pattern)} could not be emitted: ${errorWithCauses(asError(error))}`,
        ),
    });
    return emitted;
  }

  /** Sends the events that were emitted, and fails the requests that still wait for a reply. */
  async close(): Promise<void> {
    // Nest dispatches an event a few microtasks after `emit` has returned.
    await new Promise<void>((resolve) => nodeTimers.soon(resolve));
    await Promise.allSettled(this.#topics.values());
    await this.#client.close();
  }

  /** Returns the underlying `Odradek` client. */
  unwrap<T = Odradek>(): T {
    return this.#client as T;
  }

  protected async dispatchEvent<T>({ pattern, data }: ReadPacket): Promise<T> {
    const topic = topicOf(this.normalizePattern(pattern));
    const message = this.#messageOf(data, topic);
    let ensured = this.#topics.get(topic);
    if (!ensured) {
      ensured = ensureTopic(this.#client, topic, 'toWrite');
      this.#topics.set(topic, ensured);
      ensured.catch(() => this.#topics.delete(topic));
    }
    await ensured;
    return (await this.#producer.send({ ...message, topic })) as T;
  }

  protected publish({ pattern, data }: ReadPacket, callback: (packet: WritePacket) => void): () => void {
    const route = this.normalizePattern(pattern);
    const queue = this.#queues.get(route) ?? queueOf(this.#client, route);
    this.#queues.set(route, queue);
    const { value, partition, timestamp, ...options } = this.#messageOf(data, topicOf(route));
    if (partition !== undefined || timestamp !== undefined)
      throw new ClientError('INVALID_CONFIG', 'nest: a request cannot have a partition or a timestamp');
    const timeoutMs = this.#timeoutMs;
    const unsubscribed = new AbortController();
    const request = { data: value, expiresAt: nodeClock.wallMs() + timeoutMs };
    queue
      .request(request, { ...options, timeoutMs, signal: unsubscribed.signal })
      .then(({ responses, err }) => {
        for (const response of responses) callback({ response });
        callback({ err, isDisposed: true });
      })
      .catch((err: unknown) => callback({ err }));
    return () => unsubscribed.abort();
  }

  #messageOf(data: unknown, topic: string): Message {
    if (data instanceof OdradekRecord) return { ...data.options, value: data.data };
    if (this.#kafkaMessages === false) return { value: data };
    if (isKafkaMessage(data)) {
      const { edition } = this.#client;
      if (this.#kafkaMessages ?? (edition && isMeantAsMessage(data)))
        return fromKafkaMessage(data, this.#json, topic);
      this.#warnOnce(
        topic,
        'is sent as it is, without a key or headers. ' +
          'Set the option kafkaMessages to true to unwrap such payloads, or to false if they are data' +
          (isMeantAsMessage(data) ? `. Edition ${EDITION} unwraps them` : ''),
      );
    }
    const stray = strayFieldOf(data);
    if (stray !== undefined)
      this.#warnOnce(
        topic,
        `also has the field ${stray}, so it is sent as it is, without a key or headers. ` +
          'Remove that field, or wrap the payload in an OdradekRecord if it is data',
      );
    return { value: data };
  }

  #warnOnce(topic: string, problem: string): void {
    if (this.#warnedTopics.has(topic)) return;
    this.#warnedTopics.add(topic);
    this.#logger.warn(`A payload for ${topic} has the form of a Kafka message, but ${problem}`);
  }
}
