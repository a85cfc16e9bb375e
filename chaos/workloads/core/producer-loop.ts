import { DeliveryError, KafkaError, type Producer, type ProducerOptions } from '../../../src/client/index.ts';
import type { Outcome, Send } from '../../checker/history.ts';
import type { Prng } from '../../sim/prng.ts';
import type { ClientMachine } from '../client-machine.ts';
import type { WorkloadContext, WorkTopic } from '../workload.ts';

const BURST_MAX = 6;
const VALUE_PADDING_MAX = 120;
const BATCH_BYTES = 600;
const LINGER_MS = 2;

export interface ProducerLoopOptions {
  /** The name of the producer's machine. */
  readonly name: string;
  /** The main topic by default. */
  readonly topic?: WorkTopic;
  /** Producer options. The default is an idempotent producer with acks=all. */
  readonly producer?: ProducerOptions;
  /** Tolerates send errors because the topic may temporarily not exist. */
  readonly mayBeMissing?: boolean;
  /** Returns the pause between bursts. By default it is random, with the workload's `pauseMs` as its mean. */
  readonly pause?: () => number;
  /** The maximum number of records per burst. */
  readonly burstMax?: number;
  /** Returns the number of padding bytes to add to a value. */
  readonly paddingBytes?: (random: Prng) => number;
  /** Returns the name of a partition in the history at this moment; `topic-0` by default. */
  readonly partitionName?: (partition: number) => string;
  /** Called with each record as it is sent. */
  readonly onSend?: (send: Omit<Send, 'outcome'>) => void;
  /** Called when a send completes. By default the send is added to the history. */
  readonly record?: (send: Send) => void;
}

/** A producer that sends bursts without awaiting them, so that several batches are in flight. */
export class ProducerLoop {
  readonly #context: WorkloadContext;
  readonly #options: ProducerLoopOptions;
  readonly #client: ClientMachine;
  readonly #random: Prng;
  readonly #topic: WorkTopic;
  #producer: Producer;
  #sequence = 0;
  #isStopped = false;
  readonly #pending = new Map<number, Omit<Send, 'outcome'>>();

  constructor(context: WorkloadContext, options: ProducerLoopOptions) {
    this.#context = context;
    this.#options = options;
    this.#client = context.machine(options.name);
    this.#random = context.random.fork(options.name);
    this.#topic = options.topic ?? context.topic;
    context.recorder.isWritten(this.#topic.name);
    this.#producer = this.#connect();
    void this.#run();
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Describes up to ten sends that have not completed. */
  waitingFor(): string[] {
    return [...this.#pending.values()]
      .slice(0, 10)
      .map(
        ({ process, sequence, partition }) =>
          `${process} waits for the result of send ${sequence} on ${partition}`,
      );
  }

  /** Kills and restarts the producer. Its pending sends are recorded with an unknown outcome. */
  crash(): void {
    this.#client.machine.processCrash();
    for (const send of this.#pending.values()) this.#record({ ...send, outcome: 'unknown' });
    this.#pending.clear();
    this.#client.machine.restart();
    this.#producer = this.#connect();
    void this.#run();
  }

  #connect(): Producer {
    const { producer } = this.#options;
    return this.#client.client().producer({ lingerMs: LINGER_MS, batchBytes: BATCH_BYTES, ...producer });
  }

  async #run(): Promise<void> {
    const pauseMs = () => this.#random.exponential(this.#context.pauseMs);
    const { burstMax = BURST_MAX, pause = pauseMs } = this.#options;
    while (!this.#isStopped) {
      for (let count = this.#random.between(1, burstMax); count > 0; count -= 1) this.#send();
      await this.#client.sleep(pause());
    }
  }

  #send(): void {
    const topic = this.#topic.name;
    const { paddingBytes, partitionName = (index: number) => `${topic}-${index}` } = this.#options;
    const process = this.#client.processName;
    const sequence = this.#sequence++;
    const partition = this.#random.between(0, this.#topic.partitions - 1);
    const padding = paddingBytes?.(this.#random) ?? this.#random.between(0, VALUE_PADDING_MAX);
    const value = `${process}-${sequence}-${'x'.repeat(padding)}`;
    const send = { type: 'send', process, sequence, partition: partitionName(partition), value } as const;
    this.#pending.set(sequence, send);
    this.#options.onSend?.(send);
    const { recorder } = this.#context;
    const { recoveries } = recorder;
    const settle = (outcome: Outcome, offset?: number) => {
      this.#pending.delete(sequence);
      for (let count = recoveries; count < recorder.recoveries; count++)
        recorder.resent({ topic, partition, offset: -1, value });
      this.#record({ ...send, outcome, ...(offset === undefined ? {} : { offset }) });
    };
    this.#producer.send({ topic, partition, value }).then(
      ({ offset }) => {
        // The offset is -1 if the batch was a late duplicate whose offset the broker no longer knows.
        settle('ok', offset < 0 ? undefined : offset);
      },
      (error: unknown) => {
        const { mayBeMissing = false } = this.#options;
        const isExpected = error instanceof DeliveryError || (mayBeMissing && error instanceof KafkaError);
        if (!isExpected) recorder.unexpected.push(error as Error);
        settle(error instanceof DeliveryError && error.maybeWritten ? 'unknown' : 'failed');
      },
    );
  }

  #record(send: Send): void {
    const { record = (each) => this.#context.recorder.add(each) } = this.#options;
    record(send);
  }
}
