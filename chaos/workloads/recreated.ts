import { ClientError, KafkaError } from '../../src/client/index.ts';
import type { Send } from '../checker/history.ts';
import { Acting } from './acting.ts';
import { Producing } from './producing.ts';
import { Reading, type TextConsumer } from './reading.ts';
import { together, type Workload, type WorkloadContext, type WorkloadKind } from './workload.ts';

const NAME = 'again';
const PARTITIONS = 2;
const SEND_MS = 1000;
/** The mean time for which there is no such topic. It is short, since its clients only ask for the topic meanwhile. */
const MISSING_MS = 700;
/** The pause before a client that was thrown back looks again. */
const LOOK_AGAIN_MS = 1000;

/**
 * A topic is deleted and created anew, under the same name, while clients use it. Each life of it is a topic of its own
 * in the history: what was acknowledged in one is there to its end, and never in the next.
 */
export const recreated: WorkloadKind = {
  name: 'recreated',
  pausesMs: [0, 0, 0, 0, 8000],
  start: (context) => {
    const lives = new Lives(context);
    const topic = { name: NAME, partitions: PARTITIONS };
    return together([
      lives,
      new Producing(
        { ...context, pauseMs: SEND_MS },
        {
          name: 'again-p',
          topic,
          mayBeMissing: true,
          producer: { deliveryTimeoutMs: 15_000, maxBlockMs: 15_000 },
          partitionName: (partition) => lives.partitionName(partition),
          record: (send) => lives.record(send),
        },
      ),
      new Reading(
        { ...context, pauseMs: SEND_MS },
        {
          name: 'again-r',
          topic,
          isRecorded: false,
          onError: async (error, consumer, client) => {
            if (!(error instanceof KafkaError) && !(error instanceof ClientError)) throw error;
            await client.sleep(LOOK_AGAIN_MS);
            startOver(consumer);
          },
        },
      ),
    ]);
  },
};

/** Whatever a consumer of a topic that is gone is told, it goes on once told where. */
function startOver(consumer: TextConsumer): void {
  if (consumer.assignment().length > 0) consumer.seekToBeginning();
}

class Lives implements Workload {
  readonly #context: WorkloadContext;
  readonly #acting: Acting;
  /** The ids of those that are known to have begun. Each ends once its deletion is committed, whatever its client was told. */
  readonly #begun: string[] = [];

  constructor(context: WorkloadContext) {
    this.#context = context;
    const { recorder } = context;
    recorder.isWritten(NAME, ({ partition, offset, value }) => ({
      partition: nameOf(this.#present, partition),
      offset,
      value: value ?? '',
    }));
    recorder.began(() => this.#forgetThePast());
    const machine = context.machine('again-admin');
    const admin = machine.client().admin({ timeoutMs: 20_000 });
    const topic = { name: NAME, partitions: PARTITIONS, replicationFactor: 3 };
    this.#acting = new Acting(context, machine, async () => {
      if (this.#present !== undefined) {
        await admin.deleteTopics([NAME]);
        await machine.sleep(context.random.exponential(MISSING_MS));
      }
      this.#begun.push(await admin.createTopic({ ...topic, configs: { 'min.insync.replicas': '2' } }));
    });
  }

  /** As the history calls it for a send that begins now. */
  partitionName(partition: number): string {
    return nameOf(this.#begun.at(-1), partition);
  }

  /** Only what surely happened within one life tells anything: it had begun before the send, and is not over. */
  record(send: Send): void {
    const present = this.#present;
    if (present === undefined || !send.partition.startsWith(lifeOf(present))) return;
    this.#context.recorder.add(send);
  }

  stop(): void {
    this.#acting.stop();
  }

  waitingFor(): string[] {
    return this.#acting.isActing ? [`who creates and deletes ${NAME} waits for an answer`] : [];
  }

  /** The id of the topic that has the name now. */
  get #present(): string | undefined {
    return this.#context.image().topicByName(NAME)?.id;
  }

  /** Nothing of a life that is over has to be there any more. */
  #forgetThePast(): void {
    for (const topicId of this.#begun.filter((each) => each !== this.#present))
      for (let index = 0; index < PARTITIONS; index += 1) {
        const partition = nameOf(topicId, index);
        this.#context.recorder.add({ type: 'logStart', partition, offset: Number.MAX_SAFE_INTEGER });
      }
  }
}

const lifeOf = (topicId: string | undefined): string => `${NAME}@${topicId}-`;

const nameOf = (topicId: string | undefined, partition: number): string => `${lifeOf(topicId)}${partition}`;
