/** Preferred and unclean leader elections. */

import { ERROR_CODE, errorFor } from '../../protocol/errors/errors.ts';
import { ElectLeaders } from '../../protocol/messages/elect-leaders.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { Attempt } from '../cluster/rpc.ts';
import type { TopicPartition } from '../consumer/options.ts';
import { byTopic } from '../grouping.ts';
import { check } from './retry.ts';
import type { ElectionResult } from './types.ts';

const PREFERRED = 0;
const UNCLEAN = 1;

/** Sends ElectLeaders, without retrying. `null` selects all partitions. */
export async function electLeaders(
  cluster: Cluster,
  partitions: readonly TopicPartition[] | null,
  { unclean, timeoutMs }: { readonly unclean: boolean; readonly timeoutMs: number },
  attempt: Attempt,
): Promise<ElectionResult[]> {
  const request = {
    electionType: unclean ? UNCLEAN : PREFERRED,
    topicPartitions: partitions && byTopic(partitions),
    timeoutMs,
  };
  const response = await cluster.sendAny(ElectLeaders, request, attempt);
  check(response);
  return response.replicaElectionResults.flatMap(({ topic, partitionResult }) =>
    partitionResult.map(({ partitionId, errorCode, errorMessage }) => ({
      topic,
      partition: partitionId,
      error: errorCode === ERROR_CODE.NONE ? undefined : errorFor(errorCode, errorMessage),
    })),
  );
}
