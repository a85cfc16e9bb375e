/** Preferred and unclean leader elections. */

import { ERROR_CODE, errorFor } from '../../protocol/errors/errors.ts';
import { ElectLeaders } from '../../protocol/messages/elect-leaders.ts';
import type { Attempt } from '../cluster/rpc.ts';
import type { TopicPartition } from '../consumer/options.ts';
import { byTopic } from '../grouping.ts';
import type { AdminCalls } from './calls.ts';
import { check } from './retry.ts';
import type { ElectionResult } from './types.ts';

const PREFERRED = 0;
const UNCLEAN = 1;

/** `null` selects all partitions. */
export function electLeaders(
  calls: AdminCalls,
  partitions: readonly TopicPartition[] | null,
  unclean: boolean,
): Promise<ElectionResult[]> {
  const elect = (attempt: Attempt) => sendElection(calls, partitions, unclean, attempt);
  // Do not retry an unclean election that may already have succeeded. If the leader that it elected is briefly down,
  // the retry would elect another replica and lose the records written since the first election.
  return unclean ? calls.changeOnce(elect) : calls.retry(elect);
}

async function sendElection(
  { cluster, timeoutMs }: AdminCalls,
  partitions: readonly TopicPartition[] | null,
  unclean: boolean,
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
