/** What the handlers that write to the log of a mirrored topic share. */

import { ERROR_CODE, errorFor } from '../../core/protocol/errors/errors.ts';
import type { ReplicaManager } from '../../core/storage/replication/replica-manager.ts';
import type { ProducerEntry } from '../../core/storage/replication/types.ts';

/** Writes the marker of an open transaction whose coordinator is in another cluster. @throws KafkaError */
export async function endTransaction(
  replicas: Pick<ReplicaManager, 'writeMarker'>,
  { topicId, partition, timeoutMs }: { topicId: string; partition: number; timeoutMs: number },
  { producerId, epoch, coordinatorEpoch }: ProducerEntry,
  isCommit: boolean,
): Promise<void> {
  const marker = {
    producerId,
    producerEpoch: epoch,
    isCommit,
    transactionVersion: 0,
    coordinatorEpoch: Math.max(coordinatorEpoch, 0),
  };
  succeeded(await replicas.writeMarker(topicId, partition, marker, timeoutMs));
}

/** Returns a result that has no error. @throws KafkaError */
export function succeeded<T extends { readonly errorCode: number; readonly errorMessage?: string | null }>(
  result: T,
): T {
  if (result.errorCode !== ERROR_CODE.NONE) throw errorFor(result.errorCode, result.errorMessage);
  return result;
}
