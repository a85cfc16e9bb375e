/** Builds and writes the dead letters of `consumer.run`, and those of the NestJS transport. */

import type { RecordHeader } from '../../../protocol/records/record-batch-builder.ts';
import {
  DEAD_LETTER_BYTES_MAX,
  DEAD_LETTER_HEADER,
  splitStack,
} from '../../../protocol/topics/dead-letter-headers.ts';
import { withErrorFitted } from '../../../protocol/topics/dead-letter-size.ts';
import { CoreAdmin } from '../../admin/core-admin.ts';
import type { Cluster } from '../../cluster/cluster.ts';
import { ensureTopic } from '../../ensure-topic.ts';
import { errorWithStack } from '../../error-report.ts';
import { messageBytesMaxOf, sendFitted } from '../../fitted-send.ts';
import { Producer } from '../../producer/producer.ts';
import { headersOf } from '../../producer/record-serializer.ts';
import type { OutputRecord } from './output.ts';
import type { RawRecord, Task } from './partition-tasks.ts';

const SHORTENED = [DEAD_LETTER_HEADER.stack, DEAD_LETTER_HEADER.message];

type DeadLetter = Pick<OutputRecord, 'topic' | 'key' | 'value'> & {
  readonly headers: readonly RecordHeader[];
};

/** Each field that has a value becomes a header, in the order in which the caller lists them. */
type Origin = Partial<
  Record<
    'topic' | 'partition' | 'offset' | 'timestamp' | 'group' | 'deliveryCount',
    string | number | undefined
  >
>;

/** Returns a copy of a record for a dead letter topic, with its origin and its error in headers. */
export function deadLetterOf(
  topic: string,
  { key, value, headers }: Pick<RawRecord, 'key' | 'value' | 'headers'>,
  origin: Origin,
  error: Error,
): DeadLetter {
  const [message, stack] = splitStack(errorWithStack(error));
  // The header names are those of KIP-1191, as in the dead letters of queues. The message comes last.
  const added = Object.entries({ ...origin, stack, message })
    .filter(([, text]) => text !== undefined)
    .map(([name, text]) => ({ key: DEAD_LETTER_HEADER[name as keyof Origin], value: String(text) }));
  return { topic, key, value, headers: [...headers, ...headersOf(added)] };
}

/** Every dead letter needs this check, because a write to a topic that was deleted would wait until it times out. */
export const ensureDeadLetterTopic = (admin: CoreAdmin, topic: string): Promise<void> =>
  ensureTopic({ admin: () => admin }, topic, 'toWrite', { 'max.message.bytes': DEAD_LETTER_BYTES_MAX });

/** Creates the topic if necessary, and sends the dead letter. If that is too large, its error is shortened. */
export async function writeDeadLetter(
  admin: CoreAdmin,
  letter: DeadLetter,
  send: (fitted: DeadLetter) => Promise<unknown>,
): Promise<void> {
  await ensureDeadLetterTopic(admin, letter.topic);
  await sendFitted(admin, letter.topic, (bytesMax) => send(withErrorFitted(letter, bytesMax, SHORTENED)));
}

/** The `deadLetterTopic` of one call of `run`. */
export class DeadLetterTopic {
  readonly name: string;
  readonly #cluster: Cluster;
  readonly #admin: CoreAdmin;
  readonly #group: string | undefined;
  #producer: Producer | undefined;

  constructor(cluster: Cluster, name: string, group: string | undefined) {
    this.name = name;
    this.#cluster = cluster;
    this.#admin = new CoreAdmin(cluster);
    this.#group = group;
  }

  /** Resolves once the dead letter is stored. */
  send(task: Task, error: Error, signal: AbortSignal): Promise<void> {
    this.#producer ??= new Producer(this.#cluster, {});
    const producer = this.#producer;
    return writeDeadLetter(this.#admin, this.#letterOf(task, error), (letter) =>
      producer.send(letter, { signal }),
    );
  }

  /** Returns the dead letter as the output of a transaction. */
  async output(task: Task, error: Error): Promise<OutputRecord[]> {
    await ensureDeadLetterTopic(this.#admin, this.name);
    return outputOf(this.#letterOf(task, error));
  }

  /** Returns the output again after the topic has rejected it, with an error that is shortened to fit. */
  async fittedOutput(task: Task, error: Error): Promise<OutputRecord[]> {
    const bytesMax = await messageBytesMaxOf(this.#admin, this.name);
    return outputOf(withErrorFitted(this.#letterOf(task, error), bytesMax, SHORTENED));
  }

  async close(): Promise<void> {
    await this.#producer?.close({ timeoutMs: 0 });
  }

  #letterOf({ raw, partition: { state }, failures }: Task, error: Error): DeadLetter {
    const { topic, partition } = state;
    const { offset, timestamp } = raw;
    const origin = { topic, partition, offset, timestamp, group: this.#group, deliveryCount: failures };
    return deadLetterOf(this.name, raw, origin, error);
  }
}

const outputOf = ({ headers, ...letter }: DeadLetter): OutputRecord[] => [
  { ...letter, serializedHeaders: headers },
];
