/** Serves backups: the controller grants holds and takes cuts, and partition leaders return offsets and batches. */

import type { RequestOf, ResponseOf } from '../../core/protocol/api.ts';
import { CorruptRecords } from '../../core/protocol/errors/corrupt-records.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import type { BrokerContext } from '../../core/server/apis/context.ts';
import { forwardedToController } from '../../core/server/apis/forward.ts';
import { serves } from '../../core/server/apis/serves.ts';
import type { PartitionLeader } from '../../core/storage/replication/partition-leader.ts';
import type { PartitionId, ReplicaLog } from '../../core/storage/replication/types.ts';
import {
  BeginBackup,
  DescribeBackups,
  EndBackup,
  ListBackupOffsets,
  ReadBackupMetadata,
  ReadBackupRecords,
  RenewBackup,
} from '../protocol/messages/backups.ts';

const READ_BYTES_MAX = 4 * 2 ** 20;

type Context = Pick<BrokerContext, 'image' | 'replicas' | 'catchUp'>;

export const beginBackup = forwardedToController(BeginBackup);
export const readBackupMetadata = forwardedToController(ReadBackupMetadata);
export const renewBackup = forwardedToController(RenewBackup);
export const endBackup = forwardedToController(EndBackup);
export const describeBackups = forwardedToController(DescribeBackups);
export const listBackupOffsets = serves(ListBackupOffsets, localBackupOffsets);

/** Returns the offsets of partitions that this broker leads. Fails unless it can report all of them. */
export async function localBackupOffsets(
  context: Context,
  { metadataIndex, partitions }: RequestOf<typeof ListBackupOffsets>,
): Promise<ResponseOf<typeof ListBackupOffsets>> {
  await untilApplied(context, metadataIndex);
  return {
    partitions: partitions.map(({ leaderEpoch, ...id }) => {
      const { led, log } = leaderOf(context, id, leaderEpoch);
      // A new leader's high watermark may not include all acknowledged records yet (KIP-207).
      if (!led.core.isHighWatermarkCurrent)
        throw new KafkaError(
          'OFFSET_NOT_AVAILABLE',
          `the new leader of ${nameOf(context, id)} waits for its followers`,
        );
      const { logStartOffset: startOffset, highWatermark: endOffset } = log;
      const { remote } = log.tiers;
      // Records that are in both tiers count once.
      const localOnly =
        (endOffset - (remote?.endOffset ?? 0)) / Math.max(1, endOffset - log.localLogStartOffset);
      const sizeBytes =
        (remote?.sizeBytes ?? 0) + Math.round(log.sizeBytes * Math.min(1, Math.max(0, localOnly)));
      const stableOffset = Math.max(startOffset, log.lastStableOffset);
      return {
        ...id,
        startOffset,
        stableOffset,
        endOffset,
        lastEpoch: log.epochAt(endOffset - 1),
        sizeBytes,
        compactedOffset: log.compactedOffset,
      };
    }),
  };
}

export const readBackupRecords = serves(ReadBackupRecords, async (context, request, from) => {
  const { topic, topicId, offset, endOffset } = request;
  await untilApplied(context, request.metadataIndex);
  // The request was authorized by name, so the id must belong to that name.
  if (context.image().topicByName(topic)?.id !== topicId)
    throw new KafkaError('OFFSET_OUT_OF_RANGE', `the topic ${topic} was deleted`);
  const { led, log } = leaderOf(context, request, -1);
  const { leaderEpoch } = led.core;
  checkHistory(log, request);
  const bytesMax = from.reserveResponse(Math.max(0, Math.min(request.bytesMax, READ_BYTES_MAX)));
  if (bytesMax <= 0 && request.bytesMax > 0)
    throw new KafkaError('THROTTLING_QUOTA_EXCEEDED', 'too many responses are waiting to be sent');
  const read = async () => log.read(offset, bytesMax, bytesMax > 0 ? endOffset : offset);
  // A tiered block may have been corrupted on its way from the store, so a gap requires two failures.
  const found = await read()
    .catch((error: unknown) => (error instanceof CorruptRecords ? read() : Promise.reject(error)))
    .catch((error: unknown) =>
      error instanceof CorruptRecords && request.reportsGaps ? error : Promise.reject(error),
    );
  const gapEndOffset = found instanceof CorruptRecords ? Math.min(found.endOffset, endOffset) : 0;
  const { records, nextOffset } =
    found instanceof CorruptRecords ? { records: [], nextOffset: offset } : found;
  if (records.length > 0) from.afterSent?.(() => context.slabs.releaseAll(records));
  const aborted = records.length > 0 ? await log.abortedBetween(offset, nextOffset) : [];
  // A log that was truncated or trimmed during the read may have forgotten aborted transactions.
  checkHistory(leaderOf(context, request, leaderEpoch).log, request);
  return {
    leaderEpoch,
    previousEpoch: log.epochAt(offset - 1),
    nextOffset,
    aborted: aborted.filter(({ lastOffset }) => lastOffset < endOffset),
    records,
    gapEndOffset,
  };
});

function checkHistory(log: ReplicaLog, request: RequestOf<typeof ReadBackupRecords>): void {
  const { topic, partition, offset, endOffset, lastEpoch } = request;
  if (offset < log.logStartOffset)
    throw new KafkaError(
      'OFFSET_OUT_OF_RANGE',
      `the records of ${topic}-${partition} below offset ${log.logStartOffset} were deleted`,
    );
  if (endOffset > log.logEndOffset || log.epochAt(endOffset - 1) !== lastEpoch)
    throw new KafkaError(
      'OFFSET_OUT_OF_RANGE',
      `${topic}-${partition} lost records in an unclean leader election`,
    );
}

async function untilApplied({ catchUp, image }: Context, metadataIndex: number): Promise<void> {
  await catchUp.confirm({ until: ({ index }) => index >= metadataIndex }).catch(() => {});
  if (image().index < metadataIndex)
    throw new KafkaError('NOT_LEADER_OR_FOLLOWER', 'the metadata of the node is out of date');
}

function leaderOf(
  context: Context,
  id: PartitionId,
  leaderEpoch: number,
): { readonly led: PartitionLeader; readonly log: ReplicaLog } {
  const found = context.replicas.partition(id.topicId, id.partition);
  const led = found?.ledFor(leaderEpoch, -1);
  if (typeof led === 'object' && found?.log) return { led, log: found.log };
  throw new KafkaError(
    'NOT_LEADER_OR_FOLLOWER',
    `the leader of ${nameOf(context, id)} is offline or has changed`,
  );
}

const nameOf = ({ image }: Context, { topicId, partition }: PartitionId): string =>
  `${image().topics.get(topicId)?.name ?? topicId}-${partition}`;
