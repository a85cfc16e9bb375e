/**
 * Copies a group's events to a queue of its own, and runs them as jobs. Retries, dead letters and redrives are then
 * those of any queue, and never reach another group.
 */

import {
  ClientError,
  type Job,
  type Producer,
  UnrecoverableError,
  type Worker,
  type WorkerOptions,
} from '../../client/node.ts';
import { ensureTopic, onMissingTopic } from '../../core/client/ensure-topic.ts';
import { errorWithCauses } from '../../core/client/error-report.ts';
import { captureContext } from '../../core/platform/process/async-context.ts';
import { murmur2 } from '../../core/protocol/keys/murmur2.ts';
import {
  DEAD_LETTER_BYTES_MAX,
  DEAD_LETTER_HEADER_PREFIX,
} from '../../core/protocol/topics/dead-letter-headers.ts';
import { inboxOf } from '../../core/protocol/topics/nest-names.ts';
import { checkQueueName, queueTopicConfigs, queueTopicNames } from '../../queues/client/names.ts';
import { checkOptions } from '../../queues/client/options.ts';
import { headerText } from '../../queues/client/replies.ts';
import { type Grant, readerGrants } from './access.ts';
import type { EventControl, EventHost, EventRecord, EventTarget } from './event-reader.ts';
import type { MessageRecord } from './messages.ts';
import { OrderedWriter } from './ordered-writer.ts';

/** Has the event's topic, partition, offset and timestamp, separated by spaces. */
const SOURCE_HEADER = 'odradek.event.source';
/** Hides those headers of an event that the queue would read as its own, such as a job id. */
const ESCAPE_PREFIX = 'odradek.event.header.';
/** Half of a batch. The rest is for the headers that the inbox and tracing add. */
const ROUND_BYTES_MAX = 400_000;

const isReserved = (name: string) =>
  name.startsWith('odradek.') || name.startsWith(DEAD_LETTER_HEADER_PREFIX);

export class Inbox implements EventTarget {
  /** Copying an event only waits for the cluster, so many can share a batch. */
  readonly concurrency: number = 500;
  readonly orderBy = 'none';
  readonly name: string;
  readonly grants: readonly Grant[];
  readonly #host: EventHost;
  readonly #options: WorkerOptions;
  readonly #producer: Producer;
  readonly #writer = new OrderedWriter(ROUND_BYTES_MAX);

  /** @throws ClientError `INVALID_CONFIG` if an option is invalid */
  constructor(host: EventHost, options: WorkerOptions) {
    const name = inboxOf(host.group);
    checkQueueName(name);
    checkOptions('work', options);
    this.name = name;
    this.grants = [{ operation: 'write', resource: 'topic', name }, ...readerGrants(name, [name])];
    this.#host = host;
    this.#options = { orderBy: 'key', ...options };
    this.#producer = host.client.producer({ lingerMs: 0, batchBytes: 2 * ROUND_BYTES_MAX });
    onMissingTopic(this.#producer, () => this.createTopics());
  }

  /** The queue would create them with the default size limit, which an event and its added headers can exceed. */
  async createTopics(): Promise<void> {
    const { client } = this.#host;
    for (const role of ['normal', 'dead', 'delayed'] as const) {
      const configs = { ...queueTopicConfigs(this.name, role), 'max.message.bytes': DEAD_LETTER_BYTES_MAX };
      await ensureTopic(client, queueTopicNames(this.name)[role], 'toWrite', configs, 1);
    }
  }

  /** @throws ClientError `INVALID_CONFIG` if the inbox would copy its own jobs */
  checkSources(topics: readonly string[]): void {
    if (topics.includes(this.name))
      throw new ClientError(
        'INVALID_CONFIG',
        `nest: the pattern ${this.name} has the name of the group's inbox`,
      );
  }

  take(
    { topic, partition, offset, timestamp, key, value, headers }: EventRecord,
    { store }: EventControl,
  ): Promise<void> {
    const job = {
      topic: this.name,
      key,
      value,
      headers: [
        ...headers.map((header) =>
          isReserved(header.key) ? { ...header, key: ESCAPE_PREFIX + header.key } : header,
        ),
        { key: SOURCE_HEADER, value: `${topic} ${partition} ${offset} ${timestamp}` },
      ],
    };
    let sizeBytes = (key?.length ?? 0) + (value?.length ?? 0);
    for (const header of headers) sizeBytes += header.key.length + (header.value?.length ?? 0);
    // The job continues the trace of its own event, whichever event starts the round.
    const isolate = captureContext();
    const send = () => isolate(() => this.#producer.send(job));
    return this.#writer.write({
      // A hash collision is harmless: it only makes two keys wait for each other.
      key: `${topic} ${partition} ${key ? murmur2(key) : `@${offset}`}`,
      sizeBytes,
      send,
      retry: (error) =>
        store(this.name, async (failures) => {
          if (failures === 0) throw error;
          await this.createTopics();
          await send();
        }),
    });
  }

  work(): Worker {
    const { client, logger } = this.#host;
    const worker = client.queue(this.name).work(async (job) => {
      const error = await this.#host.handle(job.value, eventOf(job));
      if (error) throw error;
    }, this.#options);
    worker.on('failed', ({ job, error, willRetry }) => {
      const failed = `The job ${job.id} of the queue ${this.name} failed`;
      if (willRetry) logger.warn(`${failed} and will be retried: ${errorWithCauses(error)}`);
      else logger.error(`${failed} and is a dead letter: ${errorWithCauses(error)}`);
    });
    return worker;
  }
}

/** Returns the metadata of the original event, which stays the same through retries and redrives. */
function eventOf({ key, headers, attempt }: Job): MessageRecord {
  const [, topic, partition, offset, timestamp] =
    /^(\S+) (\d+) (\d+) (-?\d+)$/.exec(headerText(headers, SOURCE_HEADER) ?? '') ?? [];
  if (topic === undefined)
    throw new UnrecoverableError(`a job of an inbox must be an event, with the header ${SOURCE_HEADER}`);
  return {
    topic,
    partition: Number(partition),
    offset: Number(offset),
    timestamp: Number(timestamp),
    key,
    attempt,
    headers: headers.flatMap((header) => {
      if (header.key.startsWith(ESCAPE_PREFIX))
        return { ...header, key: header.key.slice(ESCAPE_PREFIX.length) };
      return isReserved(header.key) ? [] : header;
    }),
  };
}
