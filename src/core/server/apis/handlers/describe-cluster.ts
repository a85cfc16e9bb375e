import { ERROR_CODE, KafkaError } from '../../../protocol/errors/errors.ts';
import { DescribeCluster } from '../../../protocol/messages/describe-cluster.ts';
import { authorizedOperations } from '../auth/authorized-operations.ts';
import { listenerOf } from '../context.ts';
import { serves } from '../serves.ts';

/** The endpoint types of KIP-919. */
const BROKER_ENDPOINT = 1;
const CONTROLLER_ENDPOINT = 2;

/** Describes the cluster as this node's metadata shows it. */
export const describeCluster = serves(DescribeCluster, (context, request, from) => {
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
      return [
        { brokerId, host, port, rack, isFenced, machine, degradation: broker.degradation?.reason ?? null },
      ];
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
});
