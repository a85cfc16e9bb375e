import { ClientError, KafkaError } from '../../../src/client/index.ts';
import type { Send } from '../../checker/history.ts';
import { ActionLoop } from '../action-loop.ts';
import { together, type Workload, type WorkloadContext, type WorkloadKind } from '../workload.ts';
import { ConsumerLoop, type TextConsumer } from './consumer-loop.ts';
import { ProducerLoop } from './producer-loop.ts';

const NAME = 'again';
const PARTITIONS = 2;
const SEND_MS = 1000;
/** The mean time between deletion and re-creation. It is short because clients only poll metadata meanwhile. */
const MISSING_MS = 700;
/** The consumer's backoff after an error. */
const RETRY_MS = 1000;

/**
 * Deletes and re-creates a topic while clients use it. The history treats each topic id as a separate topic.
 * An acknowledged record must remain until the deletion, and must never appear in the next topic.
 */
export const recreated: WorkloadKind = {
  name: 'recreated',
  pausesMs: [0, 0, 0, 0, 8000],
  start: (context) => {
    const recreator = new TopicRecreator(context);
    const topic = { name: NAME, partitions: PARTITIONS };
    return together([
      recreator,
      new ProducerLoop(
        { ...context, pauseMs: SEND_MS },
        {
          name: 'again-p',
          topic,
          mayBeMissing: true,
          producer: { deliveryTimeoutMs: 15_000, maxBlockMs: 15_000 },
          partitionName: (partition) => recreator.partitionName(partition),
          record: (send) => recreator.record(send),
        },
      ),
      new ConsumerLoop(
        { ...context, pauseMs: SEND_MS },
        {
          name: 'again-r',
          topic,
          isRecorded: false,
          onError: async (error, consumer, client) => {
            if (!(error instanceof KafkaError) && !(error instanceof ClientError)) throw error;
            await client.sleep(RETRY_MS);
            startOver(consumer);
          },
        },
      ),
    ]);
  },
};

/** Recovers a consumer from an error caused by the deletion, by seeking to the beginning. */
function startOver(consumer: TextConsumer): void {
  if (consumer.assignment().length > 0) consumer.seekToBeginning();
}

class TopicRecreator implements Workload {
  readonly #context: WorkloadContext;
  readonly #loop: ActionLoop;
  /**
   * The topic ids of all acknowledged creations. A topic exists until its deletion commits, acknowledged or
   * not.
   */
  readonly #begun: string[] = [];

  constructor(context: WorkloadContext) {
    this.#context = context;
    const { recorder } = context;
    recorder.isWritten(NAME, ({ partition, offset, value }) => ({
      partition: nameOf(this.#present, partition),
      offset,
      value: value ?? '',
    }));
    recorder.began(() => this.#markDeletedTopics());
    const machine = context.machine('again-admin');
    const admin = machine.client().admin({ timeoutMs: 20_000 });
    const topic = { name: NAME, partitions: PARTITIONS, replicationFactor: 3 };
    this.#loop = new ActionLoop(context, machine, async () => {
      if (this.#present !== undefined) {
        await admin.deleteTopics([NAME]);
        await machine.sleep(context.random.exponential(MISSING_MS));
      }
      this.#begun.push(
        await admin.createTopic({
          ...topic,
          configs: { ...this.#context.topicConfigs, 'min.insync.replicas': '2' },
        }),
      );
    });
  }

  /** Returns the partition's name in the history, for a send that starts now. */
  partitionName(partition: number): string {
    return nameOf(this.#begun.at(-1), partition);
  }

  /** Records a send only if the topic had the same id from its start to its completion. */
  record(send: Send): void {
    const present = this.#present;
    if (present === undefined || !send.partition.startsWith(prefixOf(present))) return;
    this.#context.recorder.add(send);
  }

  stop(): void {
    this.#loop.stop();
  }

  waitingFor(): string[] {
    return this.#loop.isBusy ? [`the creation or deletion of ${NAME} waits for a response`] : [];
  }

  /** The topic's current id, or undefined while it is deleted. */
  get #present(): string | undefined {
    return this.#context.image().topicByName(NAME)?.id;
  }

  /** Marks all records of deleted topics as legitimately removed. */
  #markDeletedTopics(): void {
    for (const topicId of this.#begun.filter((each) => each !== this.#present))
      for (let index = 0; index < PARTITIONS; index += 1) {
        const partition = nameOf(topicId, index);
        const offset = Number.MAX_SAFE_INTEGER;
        this.#context.recorder.add({
          type: 'logStart',
          partition,
          offset,
          grounds: { deletableEnd: offset },
        });
      }
  }
}

const prefixOf = (topicId: string | undefined): string => `${NAME}@${topicId}-`;

const nameOf = (topicId: string | undefined, partition: number): string => `${prefixOf(topicId)}${partition}`;
