import { string, type TopicPartition } from '../../src/client/index.ts';
import { splitBatches } from '../../src/core/protocol/records/record-batch.ts';
import { decodeRecords } from '../../src/core/protocol/records/record-decoder.ts';
import type { FetchedRecords } from '../../src/core/storage/log/log-state.ts';
import type { PartitionLog } from '../../src/core/storage/log/partition-log.ts';
import type { TextRecord } from '../workloads/recorder.ts';
import type { Workloads } from '../workloads/workloads.ts';
import { type HangingTransaction, markerName } from './marker-names.ts';
import type { SimCluster } from './sim-cluster.ts';

const READ_BYTES = 1_000_000;
const POLL_MS = 1000;

/**
 * Reads every written topic from start to end with new clients, then reads each replica's log directly.
 * `hanging` lists the transactions that a quorum recovery has left for their leaders to abort.
 */
export async function readFinalState(
  cluster: SimCluster,
  workloads: Workloads,
  hanging: readonly HangingTransaction[],
): Promise<void> {
  const { written } = workloads.recorder;
  const client = workloads.machine('final').client();
  const existing = (await client.admin().listTopics()).filter(({ name }) => written.has(name));
  const topics = await client.admin().describeTopics(existing.map(({ name }) => name));
  const all = topics.flatMap(({ name: topic, partitions }) =>
    partitions.map(({ partition }) => ({ topic, partition })),
  );
  await readAll(workloads, all);
  for (const { id, node } of cluster.nodes) {
    for (const { log, assignment, partition } of node?.replicas.partitions() ?? []) {
      const at = { topic: assignment.topicName, partition };
      if (log && written.has(at.topic))
        await readLog(workloads, `${id}`, at, log as unknown as PartitionLog, hanging);
    }
  }
}

/** Reads all partitions from the start up to their current end offsets. */
async function readAll(workloads: Workloads, all: readonly TopicPartition[]): Promise<void> {
  const { recorder } = workloads;
  const machine = workloads.machine('final');
  const client = machine.client();
  const ends = await client.admin().listOffsets(all, 'latest');
  const consumer = client.consumer({
    value: string,
    autoOffsetReset: 'earliest',
    isolationLevel: 'read_committed',
  });
  await consumer.assign(all);
  let left = [...ends];
  for (;;) {
    const positions = await Promise.all(left.map((at) => consumer.position(at)));
    left = left.filter(({ offset }, index) => (positions[index] ?? 0) < offset);
    if (left.length === 0) return;
    const records = (await consumer.poll(POLL_MS)).map((record) => recorder.seen(record));
    recorder.add({ type: 'poll', reader: machine.processName, isFinal: true, records });
  }
}

async function readLog(
  workloads: Workloads,
  node: string,
  at: TopicPartition,
  log: PartitionLog,
  hanging: readonly HangingTransaction[],
): Promise<void> {
  const { recorder } = workloads;
  const { logStartOffset: startOffset, highWatermark } = log;
  const found: TextRecord[] = [];
  for (let offset = startOffset; offset < highWatermark;) {
    const read = await readAt(log, offset, highWatermark);
    if (!read) return readLog(workloads, node, at, log, hanging);
    const { records, nextOffset } = read;
    for (const batch of records.flatMap(splitBatches)) {
      const marker = markerName(batch, log, hanging);
      for (const { offset, value } of decodeRecords(batch))
        found.push({ ...at, offset, value: marker ?? new TextDecoder().decode(value ?? undefined) });
    }
    if (nextOffset <= offset) throw new Error(`node ${node} cannot read its log at ${offset}`);
    offset = nextOffset;
  }
  const { partition } = recorder.stored({ ...at, offset: startOffset, value: null });
  const records = found
    .map((record) => recorder.stored(record))
    .filter(({ offset }) => offset >= startOffset);
  recorder.add({ type: 'nodeLog', node, partition, startOffset, highWatermark, records });
}

/** Returns undefined if retention has deleted the offset in the meantime. */
async function readAt(
  log: PartitionLog,
  offset: number,
  endOffset: number,
): Promise<FetchedRecords | undefined> {
  try {
    return await log.read(offset, READ_BYTES, endOffset);
  } catch (error) {
    if (offset < log.logStartOffset) return undefined;
    throw error;
  }
}
