/** Checks that a partition's leader has no successor, before it tells a reader that records do not exist. */

import type { MetadataImage } from '../../cluster/metadata/image.ts';
import { ERROR_CODE } from '../../protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../protocol/feature-levels.ts';
import type { PartitionId, ReplicationPeers } from '../../storage/replication/types.ts';

export interface LeadershipOptions extends Pick<ReplicationPeers, 'alterPartition'> {
  readonly nodeId: number;
  brokerEpoch(): number;
  image(): MetadataImage;
  /** Resolves once this node has applied all metadata that was committed before the call. */
  confirmMetadata(): Promise<void>;
}

/** Any reader can cause this check, so it uses a shared read index, which writes nothing, if the feature level allows. */
export async function isLeader(
  options: LeadershipOptions,
  id: PartitionId,
  leaderEpoch: number,
): Promise<boolean> {
  try {
    if (options.image().featureLevel < FEATURE_LEVEL.confirmedReadIndex)
      return await askController(options, id, leaderEpoch);
    await options.confirmMetadata();
    return options.image().partition(id.topicId, id.partition)?.leaderEpoch === leaderEpoch;
  } catch {
    return false;
  }
}

/**
 * Sends an AlterPartition request with an invalid partition epoch, for which the controller confirms its leadership.
 * Only the current leader gets `INVALID_UPDATE_VERSION`; any other broker fails the leader check first.
 */
async function askController(
  { nodeId, brokerEpoch, alterPartition }: LeadershipOptions,
  { topicId, partition }: PartitionId,
  leaderEpoch: number,
): Promise<boolean> {
  const change = { partitionIndex: partition, leaderEpoch, partitionEpoch: -1, newIsrWithEpochs: [] };
  const topics = [{ topicId, partitions: [change] }];
  const response = await alterPartition({ brokerId: nodeId, brokerEpoch: brokerEpoch(), topics });
  return response.topics[0]?.partitions[0]?.errorCode === ERROR_CODE.INVALID_UPDATE_VERSION;
}
