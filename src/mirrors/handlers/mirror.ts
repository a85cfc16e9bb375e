/** The APIs of mirrors. Partition leaders receive the records, and the controller handles the rest. */

import type { MetadataImage } from '../../core/cluster/metadata/image.ts';
import type { RequestOf } from '../../core/protocol/api.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { mirroredProducerId } from '../../core/protocol/records/producer-id-ranges.ts';
import { forwardedToController } from '../../core/server/apis/forward.ts';
import { serves } from '../../core/server/apis/serves.ts';
import {
  DescribeMirrors,
  MIRROR_STATE,
  MirrorHeartbeat,
  MirrorPositions,
  MirrorRecords,
  MirrorTopics,
  NO_LEASE,
  PromoteMirror,
} from '../protocol/messages/mirror.ts';
import { endTransaction, succeeded } from './copied-logs.ts';

type Request = RequestOf<typeof MirrorRecords>;

export const mirrorHeartbeat = forwardedToController(MirrorHeartbeat);
export const mirrorTopics = forwardedToController(MirrorTopics);
export const mirrorPositions = forwardedToController(MirrorPositions);
export const promoteMirror = forwardedToController(PromoteMirror);
export const describeMirrors = forwardedToController(DescribeMirrors);

export const mirrorRecords = serves(MirrorRecords, async ({ image, replicas, catchUp }, request) => {
  const { topicId, partition, records, startOffset, timeoutMs } = request;
  await catchUp.confirm({ until: (current) => isKnown(current, request) }).catch(() => {});
  // No await separates this check from the append, so a promotion cannot come between them.
  checkWriter(image(), request);
  const { baseOffset: endOffset } = succeeded(await replicas.restore(topicId, partition, records, timeoutMs));
  if (startOffset > 0) succeeded(await replicas.deleteRecords(topicId, partition, startOffset, timeoutMs));
  const producers = replicas.describeProducers(topicId, partition);
  if (typeof producers === 'string') throw new KafkaError(producers);
  // After a reversal, these include transactions that began in this cluster.
  const open = producers.filter((each) => each.txnStartOffset >= 0);
  // The cut decides the transactions of a rewound topic.
  if (request.state === MIRROR_STATE.promoting && image().mirrorTopics.get(topicId)?.endOffsets.length === 0)
    await Promise.all(open.map((each) => endTransaction(replicas, request, each, false)));
  return {
    endOffset,
    openTransactions: open.map(({ producerId, epoch, txnStartOffset }) => ({
      producerId: mirroredProducerId(producerId),
      producerEpoch: epoch,
      firstOffset: txnStartOffset,
    })),
  };
});

/** True if this broker has applied the metadata on which the request is based. */
function isKnown(image: MetadataImage, { topicId, partition, epoch, state }: Request): boolean {
  const topic = image.mirrorTopics.get(topicId);
  if (!topic || !image.topics.get(topicId)?.partitions[partition]) return false;
  return topic.state >= state && (image.mirrors.get(topic.mirror)?.epoch ?? 0) >= epoch;
}

function checkWriter(image: MetadataImage, request: Request): void {
  const topic = image.mirrorTopics.get(request.topicId);
  if (!topic || !isKnown(image, request)) throw new KafkaError('UNKNOWN_TOPIC_ID');
  if (request.epoch === NO_LEASE && request.records.length === 0 && request.startOffset <= 0) return;
  if (request.epoch !== image.mirrors.get(topic.mirror)?.epoch)
    throw new KafkaError('PRODUCER_FENCED', `another process has taken over the mirror ${topic.mirror}`);
  if (topic.state !== MIRROR_STATE.mirroring)
    throw new KafkaError('PRODUCER_FENCED', 'the topic is no longer mirrored');
}
