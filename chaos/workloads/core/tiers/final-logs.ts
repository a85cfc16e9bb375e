/** Compares what a tiered replica reports about its log with a plain scan of the batches in both tiers. */

import {
  ATTRIBUTE,
  lastOffsetOf,
  lastSequenceOf,
  type RecordBatchHeader,
  readBatchHeader,
  splitBatches,
} from '../../../../src/core/protocol/records/record-batch.ts';
import { decodeRecords } from '../../../../src/core/protocol/records/record-decoder.ts';
import { readMarker } from '../../../../src/core/protocol/records/transaction-marker.ts';
import type { PartitionLog } from '../../../../src/core/storage/log/partition-log.ts';
import type { AbortedTransaction } from '../../../../src/core/storage/log/producers/transactions.ts';
import { InvariantViolation } from '../../../invariants/violation.ts';
import type { WorkloadContext } from '../../workload.ts';

const READ_BYTES = 1_000_000;
const SEARCHES = 4;

type Batch = RecordBatchHeader & { readonly bytes: Uint8Array };
type Fail = (rule: string, detail: string) => never;

/** Checks one replica. If retention moves the log start meanwhile, the check starts again. */
export async function checkTieredLog(
  context: WorkloadContext,
  topic: string,
  nodeId: number,
  log: PartitionLog,
): Promise<void> {
  const { logStartOffset, partition } = log;
  const fail: Fail = (rule, detail) => {
    throw new InvariantViolation(
      rule,
      `${topic}-${partition}, node ${nodeId}, from ${logStartOffset}: ${detail}`,
    );
  };
  try {
    const batches = await scan(log);
    await checkAborted(context, log, batches, fail);
    await checkSearches(context, log, batches, fail);
    // A leader that was elected without the uploaded records starts without their epochs and producers.
    if (context.mayHaveLost(topic, partition)) return;
    checkState(log, batches, fail);
  } catch (error) {
    if (log.logStartOffset === logStartOffset) throw error;
    await checkTieredLog(context, topic, nodeId, log);
  }
}

async function scan(log: PartitionLog): Promise<Batch[]> {
  const batches: Batch[] = [];
  for (let offset = log.logStartOffset; offset < log.highWatermark;) {
    const { records, nextOffset } = await log.read(offset, READ_BYTES, log.highWatermark);
    if (nextOffset <= offset) throw new Error(`${log.name} cannot be read at ${offset}`);
    for (const bytes of records.flatMap(splitBatches)) batches.push({ ...readBatchHeader(bytes), bytes });
    offset = nextOffset;
  }
  return batches;
}

/** A transactional batch must be reported as aborted exactly if its producer's next marker is an abort. */
async function checkAborted(
  { coverage }: WorkloadContext,
  log: PartitionLog,
  batches: readonly Batch[],
  fail: Fail,
): Promise<void> {
  const aborts = new Map<number, boolean>();
  for (const batch of batches.toReversed()) {
    const { attributes, producerId } = batch;
    if (attributes & ATTRIBUTE.control) aborts.set(producerId, readMarker(batch.bytes)?.isCommit === false);
    else if (attributes & ATTRIBUTE.transactional && aborts.has(producerId)) {
      const offset = lastOffsetOf(batch);
      const covers = (each: AbortedTransaction) =>
        each.producerId === producerId && each.firstOffset <= offset && offset < each.lastOffset;
      const isReported = (await log.abortedBetween(offset, offset + 1)).some(covers);
      if (isReported !== aborts.get(producerId))
        fail(
          'wrong aborted transactions',
          `offset ${offset} is reported as ${isReported ? 'aborted' : 'committed'}`,
        );
      if (isReported && offset < log.localLogStartOffset)
        coverage.note('situation', 'aborted records only in the store');
    }
  }
}

async function checkSearches(
  { random }: WorkloadContext,
  log: PartitionLog,
  batches: readonly Batch[],
  fail: Fail,
): Promise<void> {
  const records = batches
    .flatMap(({ bytes }) => decodeRecords(bytes))
    .filter(({ offset }) => offset >= log.logStartOffset);
  if (records.length === 0) return;
  for (const time of [0, ...Array.from({ length: SEARCHES }, () => random.pick(records).timestamp)]) {
    const expected = records.find(({ timestamp }) => timestamp >= time)?.offset;
    const found = (await log.offsetForTimestamp(time))?.offset;
    if (found !== expected) fail('wrong offset for a time', `${found} instead of ${expected} for ${time}`);
  }
}

/** A replica needs the epochs and producers of all records, even of those that it never had on its disk. */
function checkState(log: PartitionLog, batches: readonly Batch[], fail: Fail): void {
  const latest = new Map<number, Batch>();
  for (const batch of batches) {
    const offset = lastOffsetOf(batch);
    const epoch = log.epochAt(offset);
    if (epoch !== batch.partitionLeaderEpoch)
      fail('wrong leader epoch', `${epoch} instead of ${batch.partitionLeaderEpoch} at ${offset}`);
    if (batch.producerId >= 0) latest.set(batch.producerId, batch);
  }
  for (const [producerId, batch] of latest) {
    const state = log.producers().find((each) => each.producerId === producerId);
    const hasSequence =
      batch.baseSequence < 0 || state?.batches.at(-1)?.lastSequence === lastSequenceOf(batch);
    if (state?.epoch !== batch.producerEpoch || !hasSequence)
      fail('producer state lost', `the batch at ${batch.baseOffset} is not in ${JSON.stringify(state)}`);
  }
}
