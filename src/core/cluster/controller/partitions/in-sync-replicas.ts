/** AlterPartition: a leader changes its partitions' ISRs by compare-and-set (KIP-497, KIP-841, KIP-903). */

import { ERROR_CODE, type ErrorName } from '../../../protocol/errors/errors.ts';
import type {
  AlterPartitionRequest,
  AlterPartitionResponse,
} from '../../../protocol/messages/alter-partition.ts';
import type { MetadataImage, PartitionImage } from '../../metadata/image.ts';
import type { RecordOf } from '../../metadata/records.ts';
import { brokerOfEpoch } from '../brokers/brokers.ts';
import { type Decision, Draft } from '../draft.ts';
import { changePartition, fenceChanges } from './partition-change.ts';
import { goalOf } from './partitions.ts';

type PartitionRequest = AlterPartitionRequest['topics'][number]['partitions'][number];
type PartitionResponse = AlterPartitionResponse['topics'][number]['partitions'][number];

export function alterPartition(
  image: MetadataImage,
  request: AlterPartitionRequest,
): Decision<AlterPartitionResponse> {
  brokerOfEpoch(image, request.brokerId, request.brokerEpoch);
  // Collect the partition changes and apply them with one `draft.pushAll` call, because each call copies the
  // partition arrays of the affected topics. One request can change thousands of ISRs after a broker
  // restarts.
  const changes = new Map<PartitionImage, RecordOf<'Partition'>>();
  const topics = request.topics.map(({ topicId, partitions }) => ({
    topicId,
    partitions: partitions.map((requested) => alterOne(image, changes, request.brokerId, topicId, requested)),
  }));
  const draft = new Draft(image);
  draft.pushAll([...changes.values()]);
  return { draft, reply: () => ({ throttleTimeMs: 0, errorCode: 0, topics }) };
}

function alterOne(
  image: MetadataImage,
  changes: Map<PartitionImage, RecordOf<'Partition'>>,
  brokerId: number,
  topicId: string,
  requested: PartitionRequest,
): PartitionResponse {
  const topic = image.topics.get(topicId);
  const partition = topic?.partitions[requested.partitionIndex];
  if (!topic) return errorResponse(requested, 'UNKNOWN_TOPIC_ID');
  if (!partition) return errorResponse(requested, 'UNKNOWN_TOPIC_OR_PARTITION');
  const problem = problemOf(image, brokerId, changes.get(partition) ?? partition, requested);
  if (problem) return errorResponse(requested, problem);
  const isr = requested.newIsrWithEpochs.map((member) => member.brokerId);
  // Bump the partition epoch even if the ISR is unchanged. A partition leader sends an unchanged ISR to
  // cancel an earlier AlterPartition request that may still be in flight. That request then fails because its
  // epoch is stale.
  const change =
    changePartition(partition, { ...goalOf(image, topic, partition), isr }) ?? fenceChanges(partition);
  changes.set(partition, change);
  return successResponse(change);
}

function problemOf(
  image: MetadataImage,
  brokerId: number,
  current: PartitionImage,
  requested: PartitionRequest,
): ErrorName | undefined {
  // Only a controller increments these epochs. If the request has a higher epoch than this node knows, a
  // newer controller must have taken over.
  if (requested.leaderEpoch > current.leaderEpoch) return 'NOT_CONTROLLER';
  if (requested.partitionEpoch > current.partitionEpoch) return 'NOT_CONTROLLER';
  if (requested.leaderEpoch < current.leaderEpoch) return 'FENCED_LEADER_EPOCH';
  if (brokerId !== current.leader) return 'INVALID_REQUEST';
  if (requested.partitionEpoch < current.partitionEpoch) return 'INVALID_UPDATE_VERSION';
  const isr = requested.newIsrWithEpochs.map((member) => member.brokerId);
  if (new Set(isr).size !== isr.length) return 'INVALID_REQUEST';
  if (!isr.includes(current.leader)) return 'INVALID_REQUEST';
  if (!isr.every((id) => current.replicas.includes(id))) return 'INVALID_REQUEST';
  const added = requested.newIsrWithEpochs.filter((member) => !current.isr.includes(member.brokerId));
  if (!added.every((member) => isEligible(image, current, member))) return 'INELIGIBLE_REPLICA';
  return undefined;
}

/**
 * A replica may join the ISR if it is not corrupt, its broker is neither fenced nor shutting down (KIP-841),
 * and the broker has not restarted since the fetch that showed it in sync (KIP-903).
 */
function isEligible(
  image: MetadataImage,
  partition: PartitionImage,
  member: PartitionRequest['newIsrWithEpochs'][number],
): boolean {
  if (!image.isActive(member.brokerId) || image.isCorrupt(member.brokerId, partition)) return false;
  return member.brokerEpoch === -1 || image.brokers.get(member.brokerId)?.epoch === member.brokerEpoch;
}

function successResponse(partition: PartitionImage): PartitionResponse {
  const { partition: partitionIndex, leader: leaderId, leaderEpoch, isr, partitionEpoch } = partition;
  return { partitionIndex, errorCode: 0, leaderId, leaderEpoch, isr: isr.slice(), partitionEpoch };
}

function errorResponse({ partitionIndex }: PartitionRequest, error: ErrorName): PartitionResponse {
  const errorCode = ERROR_CODE[error];
  return { partitionIndex, errorCode, leaderId: -1, leaderEpoch: -1, isr: [], partitionEpoch: -1 };
}
