import { ClientError, type ClientEvents, type Consumer, string } from '../../../src/client/index.ts';
import type { ClientMachine } from '../client-machine.ts';
import { pollAgain } from '../poll-again.ts';
import type { TextRecord } from '../recorder.ts';
import type { WorkloadContext, WorkTopic } from '../workload.ts';

/** The share of consumers that use long polling, as Kafka's clients and older releases do. */
const FETCH_CHANCE = 1 / 3;

export type TextConsumer = Consumer<Uint8Array, string>;

export interface ConsumerLoopOptions {
  /** The name of the consumer's machine. */
  readonly name: string;
  /** The main topic by default. */
  readonly topic?: WorkTopic;
  /** The delay before the first poll. */
  readonly afterMs?: number;
  /** One poll returns at most this many records. */
  readonly pollRecordsMax?: number;
  /** Fetches from an in-sync replica in this rack, if there is one. */
  readonly rackId?: string;
  /** Defaults to `read_uncommitted`. */
  readonly isolationLevel?: 'read_committed';
  /** Called between polls, for example to sleep or seek. */
  readonly between?: (consumer: TextConsumer, client: ClientMachine) => Promise<void>;
  /** Handles an error from `assign` or `poll`. Rethrow it to fail the run. */
  readonly onError?: (error: unknown, consumer: TextConsumer, client: ClientMachine) => void | Promise<void>;
  /** Called when consumed records were truncated. The consumer resumes at the point of divergence. */
  readonly onTruncated?: (lost: ClientEvents['truncated'], client: ClientMachine) => void;
  /** Whether polls are added to the history. Defaults to true. */
  readonly isRecorded?: boolean;
  /** Called with the records of each poll, regardless of `isRecorded`. */
  readonly onRecords?: (records: readonly TextRecord[], client: ClientMachine) => void;
}

/**
 * A consumer without a group that reads all partitions of a topic from the beginning, including new
 * partitions.
 */
export class ConsumerLoop {
  readonly #context: WorkloadContext;
  readonly #options: ConsumerLoopOptions;
  readonly #topic: WorkTopic;
  readonly #client: ClientMachine;
  #consumer: TextConsumer;
  #isStopped = false;

  constructor(context: WorkloadContext, options: ConsumerLoopOptions) {
    this.#context = context;
    this.#options = options;
    this.#topic = options.topic ?? context.topic;
    this.#client = context.machine(options.name);
    this.#consumer = this.#connect();
    this.#begin();
  }

  stop(): void {
    this.#isStopped = true;
  }

  waitingFor(): string[] {
    return [];
  }

  /** Kills and restarts the consumer, which then reads from the beginning again. */
  crash(): void {
    this.#client.machine.processCrash();
    this.#client.machine.restart();
    this.#consumer = this.#connect();
    this.#begin();
  }

  #connect(): TextConsumer {
    const { pollRecordsMax, isolationLevel = 'read_uncommitted', onTruncated, rackId } = this.#options;
    // A consumer that waits for a minimum size never uses push.
    const onlyFetches = this.#context.random.fork(`${this.#client.processName} fetches`).chance(FETCH_CHANCE);
    if (onlyFetches) this.#context.coverage.note('situation', 'consumer that only fetches');
    const options = {
      fetchBytesMin: onlyFetches ? 2 : 1,
      ...(pollRecordsMax && { pollRecordsMax }),
      ...(rackId && { rackId }),
    };
    const consumer = this.#client
      .client()
      .consumer({ value: string, autoOffsetReset: 'earliest', isolationLevel, ...options });
    consumer.on('truncated', (lost) => {
      const { recorder } = this.#context;
      onTruncated?.(lost, this.#client);
      if (recorder.recoveries === 0) return;
      const { partition } = recorder.seen({ ...lost, value: null });
      recorder.add({ type: 'reposition', reader: this.#client.processName, partitions: [partition] });
    });
    return consumer;
  }

  #begin(): void {
    this.#run().catch((error: unknown) => this.#context.recorder.unexpected.push(error as Error));
  }

  async #run(): Promise<void> {
    const { afterMs = 0, between, onError } = this.#options;
    await this.#client.sleep(afterMs);
    while (!this.#isStopped) {
      try {
        await this.#turn();
        await between?.(this.#consumer, this.#client);
      } catch (error) {
        if (onError === undefined) throw error;
        await onError(error, this.#consumer, this.#client);
      }
    }
  }

  async #turn(): Promise<void> {
    const { recorder, pauseMs } = this.#context;
    const { isRecorded = true, onRecords } = this.#options;
    const { name: topic, partitions: count } = this.#topic;
    if (this.#consumer.assignment().length < count) await this.#assign(topic, count);
    const read = await pollAgain(this.#consumer, pauseMs);
    onRecords?.(read, this.#client);
    if (read.length === 0 || !isRecorded) return;
    const records = read.map((record) => recorder.seen(record));
    recorder.add({ type: 'poll', reader: this.#client.processName, records });
  }

  /** Assigns all partitions. If stale metadata lacks the new ones, the next iteration tries again. */
  async #assign(topic: string, count: number): Promise<void> {
    const all = Array.from({ length: count }, (_, partition) => ({ topic, partition }));
    try {
      await this.#consumer.assign(all);
    } catch (error) {
      const isAhead = error instanceof ClientError && error.code === 'INVALID_STATE';
      if (!isAhead || this.#consumer.assignment().length === 0) throw error;
    }
  }
}
