import type { Send } from '../../checker/history.ts';
import type { Naming } from '../recorder.ts';
import { SideTopic } from '../side-topic.ts';
import type { WorkloadContext, WorkloadKind } from '../workload.ts';
import { ConsumerLoop } from './consumer-loop.ts';
import { ProducerLoop } from './producer-loop.ts';

const NAME = 'weak';

/**
 * These producers are not idempotent and may write duplicates, so the offset is appended to keep values
 * unique.
 */
const withOffset: Naming = ({ topic, partition, offset, value }) => ({
  partition: `${topic}-${partition}`,
  offset,
  value: `${value} at ${offset}`,
});

/**
 * Producers with acks=1 and acks=0. Their records may be lost in a failover, or in transit with acks=0. An
 * acknowledged record must survive as long as the leader epoch does not change.
 */
export const weakAcks: WorkloadKind = {
  name: 'weakAcks',
  pausesMs: [0, 0, 0, 2000],
  start: (context) => {
    context.recorder.isWritten(NAME, withOffset);
    const kept = new KeptByLeader(context);
    return new SideTopic(context, { name: NAME, partitions: 2, replicationFactor: 3 }, (topic) => [
      new ProducerLoop(context, {
        name: 'weak-1',
        topic,
        producer: { acks: 1 },
        onSend: (send) => kept.onSend(send),
        record: (send) => kept.onResponse(send),
      }),
      new ProducerLoop(context, { name: 'weak-0', topic, producer: { acks: 0 }, record: () => {} }),
      new ConsumerLoop(context, { name: 'weak-r', topic }),
    ]);
  },
};

/** Adds an acks=1 send to the history only if its leader was the sole leader then and still is at the end. */
class KeptByLeader {
  readonly #context: WorkloadContext;
  /** The leader epoch at send time, by process and sequence. */
  readonly #sentIn = new Map<string, number>();

  constructor(context: WorkloadContext) {
    this.#context = context;
  }

  onSend(send: Omit<Send, 'outcome'>): void {
    const epoch = this.#onlyEpoch(partitionOf(send));
    if (epoch !== undefined) this.#sentIn.set(nameOf(send), epoch);
  }

  onResponse(send: Send): void {
    const { offset, value, outcome } = send;
    const name = nameOf(send);
    const epoch = this.#sentIn.get(name);
    this.#sentIn.delete(name);
    if (outcome !== 'ok' || offset === undefined || epoch === undefined) return;
    const { recorder } = this.#context;
    // Retries can reorder batches, so each send gets its own process name to exempt it from the order check.
    recorder.began(() => {
      if (this.#onlyEpoch(partitionOf(send)) === epoch)
        recorder.add({ ...send, process: name, value: `${value} at ${offset}` });
    });
  }

  /** Returns the committed leader epoch if exactly one node acts as leader and it has that epoch. */
  #onlyEpoch(partition: number): number | undefined {
    const { cluster, image } = this.#context;
    const { topicId = '', leaderEpoch } = image().topicByName(NAME)?.partitions[partition] ?? {};
    const leading = cluster.nodes.flatMap(({ node }) => {
      const led = node?.replicas.partition(topicId, partition)?.led;
      return led ? [led.core.leaderEpoch] : [];
    });
    return leading.length === 1 && leading[0] === leaderEpoch ? leaderEpoch : undefined;
  }
}

const partitionOf = ({ partition }: Omit<Send, 'outcome'>) => Number(partition.slice(NAME.length + 1));
const nameOf = ({ process, sequence }: Omit<Send, 'outcome'>) => `${process}#${sequence}`;
