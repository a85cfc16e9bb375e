/** Sends AcceptRecordLoss to a partition's leader. */

import type { RequestOf, ResponseOf } from '../../protocol/api.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import { AcceptRecordLoss } from '../../protocol/messages/accept-record-loss.ts';
import type { Cluster } from '../cluster/cluster.ts';

const RETRY_MS = 30_000;

/** Returns the corrupt ranges of a partition. Unless `validateOnly` is set, readers skip them from now on. */
export async function acceptRecordLoss(
  cluster: Cluster,
  request: RequestOf<typeof AcceptRecordLoss>,
): Promise<ResponseOf<typeof AcceptRecordLoss>['ranges']> {
  const { topic, partition } = request;
  const { ranges } = await cluster.retry(cluster.runtime.clock.monotonicMs() + RETRY_MS, async () => {
    try {
      const leaderId = cluster.metadata.partition(topic, partition)?.leaderId ?? -1;
      if (leaderId < 0) throw new KafkaError('LEADER_NOT_AVAILABLE', `${topic}-${partition} has no leader`);
      return await cluster.send(leaderId, AcceptRecordLoss, request);
    } catch (error) {
      cluster.addInterest(topic);
      cluster.requestUpdate();
      throw error;
    }
  });
  return ranges;
}
