import { ClientError, DeliveryError, string } from '../../../src/client/index.ts';
import { ATTRIBUTE, readBatchHeader } from '../../../src/core/protocol/records/record-batch.ts';
import { decodeRecords } from '../../../src/core/protocol/records/record-decoder.ts';
import type { PartitionLog } from '../../../src/core/storage/log/partition-log.ts';
import type { ProducerEntry } from '../../../src/core/storage/log/producers/producer-states.ts';
import { InvariantViolation } from '../../invariants/violation.ts';
import { ActionLoop } from '../action-loop.ts';
import type { ClientMachine } from '../client-machine.ts';
import { SideTopic } from '../side-topic.ts';
import type { Workload, WorkloadContext, WorkloadKind, WorkTopic } from '../workload.ts';
import { type Expected, NewestValues } from './newest-values.ts';

const NAME = 'compacted';
/** Each producer uses `KEYS` keys and is replaced after `WRITES` records. */
const KEYS = 8;
const WRITES = 100;
const READ_PAUSE_MS = 3000;
const POLL_MS = 500;
const READ_BYTES = 1_000_000;
/**
 * A reader can see an old value on one leader and miss its tombstone on the next, where compaction has
 * removed both. A mismatch therefore counts only if it persists over this many reads.
 */
const READS_MAX = 3;
/** The fraction of writes that are tombstones. */
const DELETIONS = 0.3;

/**
 * Writes to a compacted topic and tracks each key's latest value in a model. A reader from the start and
 * every replica's log must match the model, including deletions. Replicas must also agree on producer state.
 */
export const compacted: WorkloadKind = {
  name: NAME,
  pausesMs: [0, 0, 0, 500],
  start: (context) => {
    const configs = {
      'cleanup.policy': 'compact',
      'segment.bytes': '1024',
      'min.insync.replicas': '2',
      'min.cleanable.dirty.ratio': '0.2',
      'delete.retention.ms': '500',
    };
    const options = { name: NAME, partitions: 2, replicationFactor: 3, configs };
    return new SideTopic(context, options, (topic) => [new Compacted(context, topic)]);
  },
};

class Compacted implements Workload {
  readonly #context: WorkloadContext;
  readonly #topic: WorkTopic;
  readonly #model = new NewestValues();
  readonly #writing: ActionLoop;
  readonly #reading: ActionLoop;
  /** For each partition, the offset after its last acknowledged record. */
  readonly #acknowledgedEnds: number[] = [];
  #count = 0;

  constructor(context: WorkloadContext, topic: WorkTopic) {
    this.#context = context;
    this.#topic = topic;
    const [writer, reader] = [context.machine(`${NAME}-p`), context.machine(`${NAME}-r`)];
    const client = writer.client();
    const connect = () => client.producer({ key: string, value: string, lingerMs: 1, batchBytes: 300 });
    let producer = connect();
    this.#writing = new ActionLoop(context, writer, async () => {
      const { random } = context;
      // Replace the producer regularly, to check that compaction keeps the state of idle producers.
      const term = Math.floor(this.#count / WRITES);
      if (this.#count % WRITES === 0) producer = connect();
      const slot = term * KEYS + random.between(0, KEYS - 1);
      const key = this.#model.keyOf(slot);
      const number = this.#count++;
      const value = random.chance(DELETIONS) ? null : `${key} ${number} ${'x'.repeat(random.between(0, 60))}`;
      this.#model.begin(key, value);
      if (value === null && random.chance(0.5)) this.#model.leave(slot);
      // Do not await the send, so that several batches are in flight.
      producer.send({ topic: topic.name, partition: partitionOf(key), key, value }).then(
        ({ partition, offset }) => {
          this.#acknowledgedEnds[partition] = Math.max(this.#acknowledgedEnds[partition] ?? 0, offset + 1);
          this.#model.end(key);
        },
        (error: unknown) => {
          if (!(error instanceof DeliveryError)) context.recorder.unexpected.push(error as Error);
          this.#model.giveUp(key);
        },
      );
    });
    this.#reading = new ActionLoop({ ...context, pauseMs: READ_PAUSE_MS }, reader, () => this.#read(reader));
  }

  stop(): void {
    this.#writing.stop();
    this.#reading.stop();
  }

  waitingFor(): string[] {
    const pending = this.#model.pending.map((key) => `the writer of ${NAME} waits for the result of ${key}`);
    return this.#reading.isBusy ? [...pending, `a reader of ${NAME} waits for records`] : pending;
  }

  /** Replicas compact independently. Checks that all have the latest values and the same producer state. */
  async finalCheck(): Promise<void> {
    const expected = this.#model.settled();
    const sequences = new Map<string, string>();
    for (const { id, node } of this.#context.cluster.nodes) {
      const logs = (node?.replicas.partitions() ?? []).filter(
        ({ assignment }) => assignment.topicName === NAME,
      );
      if (logs.length === 0) continue;
      const found = new Map<string, string>();
      for (const { log } of logs) await readLog(log as unknown as PartitionLog, found);
      // With more than three nodes, a node may host only one of the partitions.
      const own = [...expected].filter(([key]) =>
        logs.some(({ partition }) => partition === partitionOf(key)),
      );
      this.#compare(new Map(own), found, `the log of node ${id}`);
      for (const { partition, log } of logs)
        this.#compareProducers(sequences, partition, log?.producers() ?? [], id);
    }
  }

  #compareProducers(
    sequences: Map<string, string>,
    partition: number,
    producers: readonly ProducerEntry[],
    nodeId: number,
  ): void {
    const known = producers.flatMap(({ producerId, epoch, batches }) => {
      const last = batches.at(-1);
      return last ? [`${producerId} epoch ${epoch}: ${last.lastSequence} at ${last.lastOffset}`] : [];
    });
    const text = known.sort().join(', ');
    const others = sequences.get(`${partition}`) ?? text;
    sequences.set(`${partition}`, others);
    if (text === others) return;
    const where = `${NAME}-${partition} on node ${nodeId}: ${text || 'none'}; elsewhere ${others || 'none'}`;
    this.#context.recorder.unexpected.push(
      new InvariantViolation('replicas know different sequences', where),
    );
  }

  async #read(machine: ClientMachine): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      const expected = this.#model.settled();
      const found = await this.#readAll(machine);
      const isLast = attempt === READS_MAX;
      if (this.#differences(expected, found).length === 0) return;
      if (isLast) this.#compare(expected, found, machine.processName);
      if (isLast) return;
    }
  }

  /** Builds a key-value table by reading the topic up to its current end with a new consumer. */
  async #readAll(machine: ClientMachine): Promise<Map<string, string>> {
    const client = machine.client();
    const all = Array.from({ length: this.#topic.partitions }, (_, partition) => ({
      topic: NAME,
      partition,
    }));
    const acknowledged = [...this.#acknowledgedEnds];
    const listed = await client.admin({ timeoutMs: 20_000 }).listOffsets(all, 'latest');
    // A leader that is cut off from the other nodes does not know that it was deposed, and lists an older end.
    let left = listed.map((at) => ({ ...at, offset: Math.max(at.offset, acknowledged[at.partition] ?? 0) }));
    const consumer = client.consumer({ key: string, value: string, autoOffsetReset: 'earliest' });
    const found = new Map<string, string>();
    try {
      await consumer.assign(all);
      for (;;) {
        const positions = await Promise.all(left.map((at) => consumer.position(at)));
        left = left.filter(({ offset }, index) => (positions[index] ?? 0) < offset);
        if (left.length === 0) return found;
        for (const { key, value } of await consumer.poll(POLL_MS)) note(found, key ?? '', value);
      }
    } finally {
      await consumer.close().catch((error: unknown) => {
        if (!(error instanceof ClientError)) throw error;
      });
    }
  }

  #differences(expected: ReadonlyMap<string, Expected>, found: ReadonlyMap<string, string>): string[] {
    return [...expected].flatMap(([key, { value, version }]) => {
      const shown = found.get(key) ?? null;
      if (shown === value || !this.#model.isStill(key, version)) return [];
      return [`${key} is ${shown}, and not ${value}`];
    });
  }

  #compare(expected: ReadonlyMap<string, Expected>, found: ReadonlyMap<string, string>, who: string): void {
    const [difference] = this.#differences(expected, found);
    if (difference === undefined) return;
    this.#context.recorder.unexpected.push(
      new InvariantViolation('newest value of a key lost', `${who}: ${difference}`),
    );
  }
}

function partitionOf(key: string): number {
  return key.length % 2;
}

function note(found: Map<string, string>, key: string, value: string | null): void {
  if (value === null) found.delete(key);
  else found.set(key, value);
}

async function readLog(log: PartitionLog, found: Map<string, string>): Promise<void> {
  const decoder = new TextDecoder();
  for (let offset = log.logStartOffset; offset < log.highWatermark;) {
    const { records, nextOffset } = await log.read(offset, READ_BYTES, log.highWatermark);
    for (const batch of records) {
      if ((readBatchHeader(batch).attributes & ATTRIBUTE.control) !== 0) continue;
      for (const { key, value } of decodeRecords(batch))
        note(found, decoder.decode(key ?? undefined), value && decoder.decode(value));
    }
    offset = nextOffset;
  }
}
