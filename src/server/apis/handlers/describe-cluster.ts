import { CLUSTER_NAME } from '../../../protocol/access/access.ts';
import type { RequestOf } from '../../../protocol/api.ts';
import { ERROR_CODE, KafkaError } from '../../../protocol/errors/errors.ts';
import {
  DescribeCluster,
  type DescribeClusterResponse,
} from '../../../protocol/messages/describe-cluster.ts';
import { authorizedOperations } from '../auth/authorized-operations.ts';
import { type BrokerContext, listenerOf } from '../context.ts';
import type { RequestContext } from '../request-context.ts';
import { serves } from '../serves.ts';

/** The endpoint types of KIP-919. */
const BROKER_ENDPOINT = 1;
const CONTROLLER_ENDPOINT = 2;

/** Describes the cluster as this node's metadata shows it. */
export const describeCluster = serves(DescribeCluster, (context, request, from) =>
  request.countsReplicas && context.access.may(from, 'describe', 'cluster', CLUSTER_NAME)
    ? context.catchUp.confirm().then(() => describe(context, request, from, countReplicas(context, from)))
    : describe(context, request, from),
);

type ReplicaCounts = Map<number, { total: number; hidden: number }>;

function countReplicas({ image, access }: BrokerContext, from: RequestContext): ReplicaCounts {
  const counts: ReplicaCounts = new Map(
    Array.from(image().brokers.keys(), (id) => [id, { total: 0, hidden: 0 }]),
  );
  for (const { name, partitions } of image().topics.values()) {
    // The topics of restores and standbys begin with a tilde. No caller can describe them, whatever its permissions.
    const isHidden = !name.startsWith('~') && !access.may(from, 'describe', 'topic', name);
    for (const { replicas } of partitions)
      for (const id of replicas) {
        const count = counts.get(id);
        if (!count) continue;
        count.total++;
        if (isHidden) count.hidden++;
      }
  }
  return counts;
}

function describe(
  context: BrokerContext,
  request: RequestOf<typeof DescribeCluster>,
  from: RequestContext,
  counts?: ReplicaCounts,
): DescribeClusterResponse {
  const { endpointType } = request;
  if (endpointType !== BROKER_ENDPOINT) {
    const code =
      endpointType === CONTROLLER_ENDPOINT ? 'MISMATCHED_ENDPOINT_TYPE' : 'UNSUPPORTED_ENDPOINT_TYPE';
    const message = `endpoint type ${endpointType} is not supported; request brokers (type ${BROKER_ENDPOINT})`;
    throw new KafkaError(code, message);
  }
  const brokers = context
    .image()
    .sortedBrokers()
    .filter((broker) => request.includeFencedBrokers || !broker.fenced)
    .flatMap((broker) => {
      const listener = listenerOf(broker, from);
      if (!listener) return [];
      const { host, port } = listener;
      const { id: brokerId, rack, fenced: isFenced, machine } = broker;
      const degradation = broker.degradation?.reason ?? null;
      const replicas = counts?.get(brokerId);
      return [{ brokerId, host, port, rack, isFenced, machine, degradation, ...(replicas && { replicas }) }];
    });
  return {
    throttleTimeMs: 0,
    errorCode: ERROR_CODE.NONE,
    errorMessage: null,
    clusterId: context.clusterId() ?? '',
    controllerId: context.controller.isOutdated?.() ? -1 : (context.controller.controllerId() ?? -1),
    brokers,
    ...(request.includeClusterAuthorizedOperations && {
      clusterAuthorizedOperations: authorizedOperations(context, from, 'cluster'),
    }),
  };
}
