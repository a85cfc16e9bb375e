import { ERROR_CODE, type ErrorName, KafkaError } from '../../../protocol/errors/errors.ts';
import {
  DescribeQuorum,
  type DescribeQuorumRequest,
  type DescribeQuorumResponse,
} from '../../../protocol/messages/describe-quorum.ts';
import type { BrokerContext } from '../context.ts';
import { isPeer } from '../request-context.ts';
import { serves } from '../serves.ts';

type TopicResponse = NonNullable<DescribeQuorumResponse['topics']>[number];
type Replicas = DescribeQuorumResponse['currentVoters'];

/** The timeout for forwarding the request to the quorum leader. */
const TIMEOUT_MS = 5_000;
/** Kafka's name for the log of the quorum, which has one partition. */
const METADATA_TOPIC = '__cluster_metadata';

/**
 * Describes the metadata quorum. Only the leader knows each replica's progress, so other nodes forward the
 * request.
 */
export const describeQuorum = serves(
  DescribeQuorum,
  async (context, request, from) => {
    const { controller } = context;
    const controllerId = controller.controllerId();
    if (controllerId !== context.nodeId && (controllerId === undefined || isPeer(from)))
      throw new KafkaError('NOT_CONTROLLER');
    // A node already shares one request among its readers, so it need not wait for another read to finish here.
    if (request.isLinearizable) await context.catchUp.confirm(isPeer(from) ? { timeoutMs: 10_000 } : {});
    const quorum =
      controllerId === context.nodeId
        ? context.describeQuorum()
        : await controller.send(DescribeQuorum, {}, TIMEOUT_MS);
    return from.caller.encoding === 'kafka' ? toKafkaResponse(context, quorum, request) : quorum;
  },
  { isForwarded: true },
);

function toKafkaResponse(
  context: BrokerContext,
  quorum: DescribeQuorumResponse,
  { topics = [] }: DescribeQuorumRequest,
): DescribeQuorumResponse {
  const { brokers } = context.image();
  const isOurs =
    topics.length === 1 && topics.every(({ topicName, partitions }) => isMetadata(topicName, partitions));
  const code: ErrorName = isOurs ? 'NONE' : 'UNKNOWN_TOPIC_OR_PARTITION';
  const described = isOurs ? quorum : { ...quorum, currentVoters: [], observers: [] };
  const nowMs = context.clock.wallMs();
  return {
    ...quorum,
    topics: topics.map(
      ({ topicName, partitions }): TopicResponse => ({
        topicName,
        partitions: partitions.map(({ partitionIndex }) => ({
          partitionIndex,
          errorCode: ERROR_CODE[code],
          errorMessage: null,
          leaderId: quorum.leaderId,
          leaderEpoch: quorum.leaderEpoch,
          highWatermark: quorum.highWatermark,
          currentVoters: replicaStates(described.currentVoters, quorum, nowMs),
          observers: replicaStates(described.observers, quorum, nowMs),
        })),
      }),
    ),
    nodes: quorum.currentVoters.map(({ replicaId }) => ({
      nodeId: replicaId,
      // The Java admin client discards a response whose listener names are not in upper case.
      listeners: (brokers.get(replicaId)?.listeners ?? []).map(({ name, host, port }) => ({
        name: name.toUpperCase(),
        host,
        port,
      })),
    })),
  };
}

function isMetadata(topicName: string, partitions: readonly { readonly partitionIndex: number }[]): boolean {
  return topicName === METADATA_TOPIC && partitions.length === 1 && partitions[0]?.partitionIndex === 0;
}

/**
 * Converts replica states to Kafka's format. `lastCaughtUpTimestamp` is known only for a replica that has the
 * leader's whole log, and is then the time of its last response.
 */
function replicaStates(
  replicas: Replicas,
  { currentVoters, leaderId }: DescribeQuorumResponse,
  nowMs: number,
) {
  const leader = currentVoters.find(({ replicaId }) => replicaId === leaderId);
  return replicas.map(({ replicaId, directoryId, logEndOffset, lastResponseMsAgo }) => {
    const lastFetchTimestamp = lastResponseMsAgo < 0 ? -1 : nowMs - lastResponseMsAgo;
    return {
      replicaId,
      replicaDirectoryId: directoryId,
      logEndOffset,
      lastFetchTimestamp,
      lastCaughtUpTimestamp: logEndOffset >= (leader?.logEndOffset ?? 0) ? lastFetchTimestamp : -1,
    };
  });
}
