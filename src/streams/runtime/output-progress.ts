/** Publishes the watermarks of one task's output topics, in the transactions that hold their records. */

import type { Delivery } from '../../core/client/producer/accumulator.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import {
  extendEnds,
  PROGRESS_CONFIGS,
  progressTopicOf,
  stampHeader,
  topicProgressRecord,
} from '../../core/protocol/reading/progress.ts';
import type { RecordHeader } from '../../core/protocol/records/record-batch-builder.ts';
import { UNKNOWN } from '../topology/clocks.ts';
import { utf8 } from '../topology/context.ts';
import type { Subtopology } from '../topology/types.ts';
import type { Context } from './context.ts';
import type { GroupProgress } from './group-progress.ts';
import { inputTopicsOf, type TaskParts } from './takeover.ts';
import type { Writer } from './writer.ts';

interface Output {
  readonly ends: number[];
  readonly delivery: Delivery;
  /** The number of the task among those that write the topic, and their count. */
  place: readonly [task: number, tasks: number];
  time: number;
  hasChanged: boolean;
}

/** Creates the progress topics of the outputs, and returns those that the principal may use. */
export async function createProgressTopics({ admin, topology, telemetry }: Context): Promise<Set<string>> {
  const outputs = topology.subtopologies.flatMap(({ promisedTopics }) => promisedTopics);
  const names = new Set(outputs.map(progressTopicOf));
  const isDenied = (error: unknown) =>
    error instanceof KafkaError && error.code.endsWith('AUTHORIZATION_FAILED');
  const create = async (name: string) => {
    try {
      await admin
        .createTopic({
          name,
          partitions: 1,
          configs: PROGRESS_CONFIGS,
          ifNotExists: true,
          allowsOffline: true,
        })
        // A principal that may not create topics can still use an existing one.
        .catch((error: unknown) =>
          isDenied(error) ? admin.describeConfigs({ topic: name }) : Promise.reject(error),
        );
    } catch (error) {
      if (!isDenied(error) && !(error instanceof KafkaError && error.code === 'UNKNOWN_TOPIC_OR_PARTITION'))
        throw error;
      names.delete(name);
      telemetry.warn(
        { topic: name },
        'The application may not write a progress topic, so the readers of its output get no watermarks. Grant the role streams again',
      );
    }
  };
  await Promise.all([...names].map(create));
  return names;
}

export class OutputProgress {
  readonly #context: Context;
  readonly #parts: TaskParts;
  readonly #writer: Writer;
  readonly #group: GroupProgress;
  readonly #outputs = new Map<string, Output>();

  constructor(context: Context, parts: TaskParts, writer: Writer, group: GroupProgress) {
    this.#context = context;
    this.#parts = parts;
    this.#writer = writer;
    this.#group = group;
  }

  /** Finds offsets that follow all records of the task's previous owners, which must have been fenced. */
  async load(progressTopics: ReadonlySet<string>): Promise<void> {
    const { admin } = this.#context;
    const load = async (topic: string) => {
      const [{ partitions }] = await admin.describeTopics([topic]);
      const found = await admin.listOffsets(
        partitions.map(({ partition }) => ({ topic, partition })),
        'latest',
      );
      const ends: number[] = [];
      for (const { partition, offset } of found) extendEnds(ends, partition, offset - 1);
      const delivery = this.#writer.delivery((offset, partition) => {
        extendEnds(ends, partition, offset);
        output.hasChanged = true;
      });
      const output: Output = { ends, delivery, place: this.#placeOf(topic), time: UNKNOWN, hasChanged: true };
      this.#outputs.set(topic, output);
    };
    const { promisedTopics } = this.#parts.subtopology;
    await Promise.all(promisedTopics.filter((topic) => progressTopics.has(progressTopicOf(topic))).map(load));
  }

  get hasChanges(): boolean {
    return [...this.#outputs.values()].some(({ hasChanged }) => hasChanged);
  }

  deliveryTo(topic: string): Delivery | undefined {
    return this.#outputs.get(topic)?.delivery;
  }

  /** Returns the headers of a record for a topic that has a `deliveryTo`. */
  stamped(topic: string, time: number, headers: readonly RecordHeader[]): RecordHeader[] {
    const { place, time: watermark } = this.#outputs.get(topic) as Output;
    return [...headers, stampHeader(topic, { time, kind: 'result', task: place[0], watermark })];
  }

  /** Sets the watermark for the records that follow. */
  promise(topic: string, time: number): void {
    const output = this.#outputs.get(topic);
    if (!output) return;
    const place = this.#placeOf(topic);
    output.hasChanged ||= time !== output.time || place.some((value, i) => value !== output.place[i]);
    output.time = time;
    output.place = place;
  }

  /** Writes what has changed. The other records of the transaction must have been acknowledged. */
  publish(): void {
    const { cluster, settings } = this.#context;
    for (const [topic, output] of this.#outputs) {
      if (!output.hasChanged) continue;
      output.hasChanged = false;
      const { time, ends } = output;
      const [task, tasks] = output.place;
      const record = topicProgressRecord({ topic, task, tasks, writer: settings.applicationId, time, ends });
      this.#writer.write(
        { ...record, key: utf8(record.key), value: utf8(record.value), serializedHeaders: [] },
        cluster.runtime.clock.wallMs(),
      );
    }
  }

  #placeOf(topic: string): Output['place'] {
    const { subtopology, partition } = this.#parts;
    let task = partition;
    let tasks = 0;
    const widthOf = (each: Subtopology) =>
      Math.max(...inputTopicsOf(each).map((input) => this.#group.partitionCount(input)));
    for (const each of this.#context.topology.subtopologies) {
      if (each === subtopology) task += tasks;
      if (each.promisedTopics.includes(topic)) tasks += widthOf(each);
    }
    return [task, Math.max(tasks, task + 1)];
  }
}
