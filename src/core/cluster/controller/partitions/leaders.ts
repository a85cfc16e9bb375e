/** Handles ElectLeaders and the periodic preferred leader election. */

import { KafkaError } from '../../../protocol/errors/errors.ts';
import type { ElectLeadersRequest, ElectLeadersResponse } from '../../../protocol/messages/elect-leaders.ts';
import { type MetadataImage, NO_LEADER, type PartitionImage, type TopicImage } from '../../metadata/image.ts';
import type { RecordOf } from '../../metadata/records.ts';
import { type Decision, Draft } from '../draft.ts';
import { attempt, unknownPartition } from '../responses.ts';
import type { LogEnds } from './log-ends.ts';
import { changePartition, moveLeader } from './partition-change.ts';
import { changeAll, electionGoalOf } from './partitions.ts';

type TopicResponse = ElectLeadersResponse['replicaElectionResults'][number];
type PartitionResponse = TopicResponse['partitionResult'][number];

const PREFERRED = 0;
const UNCLEAN = 1;

export function electLeaders(
  image: MetadataImage,
  request: ElectLeadersRequest,
  logEnds: LogEnds,
): Decision<ElectLeadersResponse> {
  const { electionType, topicPartitions } = request;
  if (electionType !== PREFERRED && electionType !== UNCLEAN)
    throw new KafkaError(
      'INVALID_REQUEST',
      `election type ${electionType} is neither preferred (0) nor unclean (1)`,
    );
  const electOne: typeof electUnclean = electionType === PREFERRED ? electPreferred : electUnclean;
  const elected: RecordOf<'Partition'>[] = [];
  const elect = (topic: string, partitionId: number): PartitionResponse => {
    const outcome = attempt(() => elected.push(electOne(image, topic, partitionId, logEnds)));
    return { partitionId, ...outcome };
  };
  const replicaElectionResults = topicPartitions
    ? topicPartitions.map(({ topic, partitions }) => ({
        topic,
        partitionResult: [...new Set(partitions)].map((p) => elect(topic, p)),
      }))
    : electAll(image, elect);
  const draft = new Draft(image);
  draft.pushAll(elected);
  return { draft, reply: () => ({ throttleTimeMs: 0, errorCode: 0, replicaElectionResults }) };
}

/** Runs the election for all partitions. As in Kafka, the response omits partitions that need no election. */
function electAll(
  image: MetadataImage,
  elect: (topic: string, partition: number) => PartitionResponse,
): TopicResponse[] {
  const notNeeded = new KafkaError('ELECTION_NOT_NEEDED').errorCode;
  return image
    .sortedTopics()
    .map(({ name, partitions }) => ({
      topic: name,
      partitionResult: partitions
        .map(({ partition }) => elect(name, partition))
        .filter((result) => result.errorCode !== notNeeded),
    }))
    .filter((response) => response.partitionResult.length > 0);
}

function electPreferred(image: MetadataImage, topicName: string, index: number): RecordOf<'Partition'> {
  const { topic, partition } = find(image, topicName, index);
  const [preferred] = partition.replicas;
  if (preferred === undefined || partition.leader === preferred || image.rules.placesLeaders(image, topic))
    throw new KafkaError('ELECTION_NOT_NEEDED');
  if (partition.leader === NO_LEADER)
    throw new KafkaError(
      'PREFERRED_LEADER_NOT_AVAILABLE',
      'the partition has no leader; the controller elects one when an eligible replica is alive and the logs are compared',
    );
  if (!canMoveTo(image, partition, preferred))
    throw new KafkaError(
      'PREFERRED_LEADER_NOT_AVAILABLE',
      `the preferred leader, broker ${preferred}, is not alive and in sync${image.isDegraded(preferred) ? ', or is degraded' : ''}`,
    );
  return moveLeader(partition, preferred);
}

function electUnclean(
  image: MetadataImage,
  topicName: string,
  index: number,
  logEnds: LogEnds,
): RecordOf<'Partition'> {
  const { topic, partition } = find(image, topicName, index);
  if (partition.leader !== NO_LEADER) throw new KafkaError('ELECTION_NOT_NEEDED');
  const record = changePartition(
    partition,
    logEnds.refine({ ...electionGoalOf(image, topic, partition), unclean: true }, partition),
  );
  if (!record || record.leader === NO_LEADER)
    throw new KafkaError('ELIGIBLE_LEADERS_NOT_AVAILABLE', 'no replica of the partition is alive');
  return record;
}

function find(
  image: MetadataImage,
  topicName: string,
  index: number,
): { topic: TopicImage; partition: PartitionImage } {
  const topic = image.topicByName(topicName);
  const partition = topic?.partitions[index];
  if (topic && partition) return { topic, partition };
  throw unknownPartition(topicName, index);
}

/**
 * True if a broker can take over from a partition's leader. The ISR of a partition without a leader can list brokers
 * that are fenced or have returned with an older disk, so its election must compare their logs (`log-ends.ts`).
 */
export function canMoveTo(image: MetadataImage, partition: PartitionImage, brokerId: number): boolean {
  if (partition.leader === NO_LEADER) return false;
  const isHealthy = image.isActive(brokerId) && !image.isDegraded(brokerId);
  return isHealthy && partition.isr.includes(brokerId) && image.serves(brokerId, partition);
}

/** Moves leadership back to preferred replicas that are in sync, to balance the load. */
export function rebalanceLeaders(image: MetadataImage, partitionsMax: number): Draft {
  const draft = new Draft(image);
  changeAll(
    draft,
    (topic, partition) => {
      const [preferred] = partition.replicas;
      if (
        preferred === undefined ||
        partition.leader === preferred ||
        image.rules.placesLeaders(image, topic)
      )
        return undefined;
      return canMoveTo(image, partition, preferred) ? moveLeader(partition, preferred) : undefined;
    },
    partitionsMax,
  );
  return draft;
}
