/** The restore APIs. Partition leaders receive the records, and the controller handles the rest. */

import { ERROR_CODE, errorFor, KafkaError } from '../../core/protocol/errors/errors.ts';
import { forwardedToController } from '../../core/server/apis/forward.ts';
import { serves } from '../../core/server/apis/serves.ts';
import { stagedById } from '../controller/restores.ts';
import {
  BeginRestore,
  DescribeRestores,
  EndRestore,
  RestoreRecords,
  RestoreState,
} from '../protocol/messages/restore.ts';

export const beginRestore = forwardedToController(BeginRestore);
export const restoreState = forwardedToController(RestoreState);
export const endRestore = forwardedToController(EndRestore);
export const describeRestores = forwardedToController(DescribeRestores);

export const restoreRecords = serves(RestoreRecords, async ({ image, replicas }, request) => {
  const { topicId, partition, records, startOffset, timeoutMs } = request;
  // The error is retriable, because this broker may not have applied BeginRestore yet.
  if (!image().topics.has(topicId)) throw new KafkaError('UNKNOWN_TOPIC_ID');
  stagedById(image(), topicId);
  const appended = await replicas.restore(topicId, partition, records, timeoutMs);
  if (appended.errorCode !== ERROR_CODE.NONE) throw errorFor(appended.errorCode, appended.errorMessage);
  if (startOffset > 0) {
    const { errorCode } = await replicas.deleteRecords(topicId, partition, startOffset, timeoutMs);
    if (errorCode !== ERROR_CODE.NONE) throw errorFor(errorCode);
  }
  return { endOffset: appended.baseOffset };
});
