/** Writes the records that `consumer.run` gives up on to its `deadLetterTopic`. */

import {
  DEAD_LETTER_BYTES_MAX,
  DEAD_LETTER_HEADER,
  splitStack,
} from '../../../protocol/queues/dead-letter-headers.ts';
import { withErrorFitted } from '../../../protocol/queues/dead-letter-size.ts';
import type { RecordHeader } from '../../../protocol/records/record-batch-builder.ts';
import { Admin } from '../../admin/admin.ts';
import type { Cluster } from '../../cluster/cluster.ts';
import { ensureTopic } from '../../ensure-topic.ts';
import { sendFitted } from '../../fitted-send.ts';
import { Producer } from '../../producer/producer.ts';
import { headersOf } from '../../producer/record-serializer.ts';
import { errorWithStack } from '../../queue/workers/error-report.ts';
import type { OutputRecord } from './output.ts';
import type { Task } from './partition-tasks.ts';

const SHORTENED = [DEAD_LETTER_HEADER.stack, DEAD_LETTER_HEADER.message];

export class DeadLetterTopic {
  readonly name: string;
  readonly #cluster: Cluster;
  readonly #admin: Admin;
  readonly #group: string | undefined;
  #producer: Producer | undefined;
  #created: Promise<void> | undefined;

  constructor(cluster: Cluster, name: string, group: string | undefined) {
    this.name = name;
    this.#cluster = cluster;
    this.#admin = new Admin(cluster);
    this.#group = group;
  }

  /** Resolves once the dead letter is stored. */
  async send(task: Task, error: Error, signal: AbortSignal): Promise<void> {
    await this.#create();
    this.#producer ??= new Producer(this.#cluster, {});
    const producer = this.#producer;
    const letter = this.#letterOf(task, error);
    await sendFitted(this.#admin, this.name, (bytesMax) =>
      producer.send(withErrorFitted(letter, bytesMax, SHORTENED), { signal }),
    ).catch((cause: unknown) => {
      // The topic may have been deleted.
      this.#created = undefined;
      throw cause;
    });
  }

  /** Returns the dead letter as the output of a transaction. */
  async output(task: Task, error: Error): Promise<OutputRecord[]> {
    await this.#create();
    const { headers, ...letter } = this.#letterOf(task, error);
    return [{ ...letter, serializedHeaders: headers }];
  }

  async close(): Promise<void> {
    await this.#producer?.close({ timeoutMs: 0 });
  }

  #create(): Promise<void> {
    const configs = { 'max.message.bytes': DEAD_LETTER_BYTES_MAX };
    this.#created ??= ensureTopic({ admin: () => this.#admin }, this.name, 'toWrite', configs).catch(
      (error: unknown) => {
        this.#created = undefined;
        throw error;
      },
    );
    return this.#created;
  }

  #letterOf(
    { raw, partition: { state }, failures }: Task,
    error: Error,
  ): Pick<OutputRecord, 'topic' | 'key' | 'value'> & { readonly headers: readonly RecordHeader[] } {
    const { key, value, offset, timestamp } = raw;
    const [message, stack] = splitStack(errorWithStack(error));
    // The header names are those of KIP-1191, as in the dead letters of queues. The message comes last.
    const { topic, partition } = state;
    const fields = {
      topic,
      partition,
      offset,
      timestamp,
      group: this.#group,
      deliveryCount: failures,
      stack,
      message,
    };
    const added = Object.entries(fields)
      .filter(([, text]) => text !== undefined)
      .map(([name, text]) => ({ key: DEAD_LETTER_HEADER[name as keyof typeof fields], value: String(text) }));
    return { topic: this.name, key, value, headers: [...raw.headers, ...headersOf(added)] };
  }
}
