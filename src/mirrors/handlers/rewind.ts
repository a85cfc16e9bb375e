/** The APIs that rewind read-only topics. Partition leaders describe and close the logs, and the controller decides. */

import { remoteLogIn, rewindOffsetIn } from '../../core/cluster/metadata/sections/remote-logs.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { mirroredProducerId } from '../../core/protocol/records/producer-id-ranges.ts';
import { RESTORE_OFFSETS_MAX, resumeOffsetAfter } from '../../core/protocol/recovery/offset-gaps.ts';
import type { BrokerContext } from '../../core/server/apis/context.ts';
import { forwardedToController } from '../../core/server/apis/forward.ts';
import { serves } from '../../core/server/apis/serves.ts';
import { skippingBatches } from '../../core/storage/replication/restored-records.ts';
import type { ReplicaLog } from '../../core/storage/replication/types.ts';
import { MIRROR_STATE } from '../protocol/messages/mirror.ts';
import {
  DescribeRewind,
  ReverseMirror,
  type RewindableLog,
  RewindMirror,
  SkipOffsets,
} from '../protocol/messages/rewind.ts';
import { endTransaction, succeeded } from './copied-logs.ts';

export const rewindMirror = forwardedToController(RewindMirror);
export const reverseMirror = forwardedToController(ReverseMirror);

export const describeRewind = serves(DescribeRewind, async (context, { partitions }) => {
  await context.catchUp.confirm();
  const logs: RewindableLog[] = [];
  for (const { topic, topicId, partition, offset } of partitions) {
    if (context.image().topicIds.get(topic) !== topicId) throw new KafkaError('UNKNOWN_TOPIC_ID');
    const log = ledLog(context, topicId, partition);
    const { isCompacted, deleteRetentionMs } = log.config;
    const retainedOffset = await retainedOffsetOf(log, context.clock.wallMs());
    logs.push({
      startOffset: log.logStartOffset,
      endOffset: log.logEndOffset,
      compactedOffset: isCompacted ? log.compactedOffset : 0,
      deleteRetentionMs: isCompacted ? Math.min(deleteRetentionMs, Number.MAX_SAFE_INTEGER) : -1,
      retainedOffset,
      rewindOffset: rewindOffsetIn(remoteLogIn(context.image(), topicId, partition), offset),
    });
  }
  return { logs };
});

export const skipOffsets = serves(SkipOffsets, async (context, request) => {
  const { image, replicas, catchUp } = context;
  const { topicId, partition, timeoutMs, resumeOffset } = request;
  await catchUp.confirm();
  // Each append directly follows this check, so that it cannot reach a topic that has become writable.
  const rewoundLog = () => {
    const topic = image().mirrorTopics.get(topicId);
    const cutOffset = topic?.state === MIRROR_STATE.promoting ? topic.endOffsets[partition] : undefined;
    if (cutOffset === undefined)
      throw new KafkaError(
        'POLICY_VIOLATION',
        'only a promotion that has rewound a topic can skip its offsets',
      );
    if (resumeOffset > resumeOffsetAfter(cutOffset, Number.POSITIVE_INFINITY))
      throw new KafkaError('INVALID_REQUEST', `offset ${resumeOffset} is too far beyond ${cutOffset}`);
    return ledLog(context, topicId, partition);
  };
  const committed = new Set(request.committedProducerIds.map(mirroredProducerId));
  await Promise.all(
    rewoundLog()
      .producers()
      .filter(({ txnStartOffset }) => txnStartOffset >= 0)
      .map((open) =>
        endTransaction(replicas, request, open, committed.has(mirroredProducerId(open.producerId))),
      ),
  );
  // The last append may be empty. It then waits for the replication of an earlier attempt.
  for (;;) {
    const from = rewoundLog().logEndOffset;
    const batches = skippingBatches(from, Math.min(resumeOffset, from + RESTORE_OFFSETS_MAX));
    const { baseOffset: endOffset } = succeeded(
      await replicas.restore(topicId, partition, batches, timeoutMs),
    );
    if (endOffset >= resumeOffset) return { endOffset };
  }
});

async function retainedOffsetOf(log: ReplicaLog, wallMs: number): Promise<number> {
  const { retentionMs, retentionBytes } = log.config;
  // Retention by size depends on where each replica has rolled its segments.
  if (retentionBytes >= 0) return log.logEndOffset;
  if (retentionMs < 0) return log.logStartOffset;
  return (await log.offsetForTimestamp(Math.max(0, wallMs - retentionMs)))?.offset ?? log.logEndOffset;
}

function ledLog({ replicas }: BrokerContext, topicId: string, partition: number): ReplicaLog {
  const replica = replicas.partition(topicId, partition);
  if (replica?.log && typeof replica.ledFor(-1, -1) === 'object') return replica.log;
  throw new KafkaError('NOT_LEADER_OR_FOLLOWER');
}
