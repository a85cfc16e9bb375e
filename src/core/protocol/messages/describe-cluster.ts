import { api, type ResponseOf } from '../api.ts';
import { array, bool, int8, int16, int32, string, struct } from '../schema.ts';
import { authorizedOperations } from './authorized-operations.ts';

/** Returns the cluster id, the controller and the brokers, optionally including fenced ones. */
export const DescribeCluster = api({
  key: 60,
  name: 'DescribeCluster',
  kafka: { versions: [0, 2], flexible: 0 },
  access: 'everybody',
  request: struct({
    includeClusterAuthorizedOperations: bool().optional(),
    /** The type of node to describe: 1 for brokers, 2 for controllers (KIP-919). */
    endpointType: int8().since(1).default(1).optional(),
    includeFencedBrokers: bool().since(2),
  }),
  response: struct({
    throttleTimeMs: int32(),
    errorCode: int16(),
    errorMessage: string().nullable(),
    endpointType: int8().since(1).default(1).optional(),
    clusterId: string(),
    controllerId: int32().default(-1),
    brokers: array(
      struct({
        brokerId: int32(),
        host: string(),
        port: int32(),
        rack: string().nullable(),
        isFenced: bool().since(2),
        /** Odradek extension: the name of the broker's machine, which is unique within its rack. */
        machine: string().nullable().notInKafka().sinceProtocol(6, { ignorable: true }).optional(),
        /** Odradek extension: the reason why the controller keeps work away from the broker. */
        degradation: string().nullable().notInKafka().sinceProtocol(17, { ignorable: true }).optional(),
      }),
    ),
    clusterAuthorizedOperations: authorizedOperations(),
  }),
  errorResponse: (_, { code, message }) => ({
    throttleTimeMs: 0,
    errorCode: code,
    errorMessage: message,
    clusterId: '',
    controllerId: -1,
    brokers: [],
  }),
});

export type DescribeClusterResponse = ResponseOf<typeof DescribeCluster>;
