import { api, type ResponseOf } from '../api.ts';
import { array, bool, int16, int32, int64, string, struct } from '../schema.ts';

/** The `clientSoftwareName` of the commands `sink` and `source`, whose client id is that of all commands. */
export const CONNECTOR_SOFTWARE_NAME = 'odradek-connector';

/**
 * The first request on a connection. The client identifies its software, and the server lists its supported
 * API versions.
 */
export const ApiVersions = api({
  key: 18,
  name: 'ApiVersions',
  kafka: { versions: [0, 5], flexible: 3 },
  access: 'everybody',
  request: struct({
    /** The name of the client library. Some clients send null, although Kafka's schema does not allow it. */
    clientSoftwareName: string().since(3).nullable(),
    clientSoftwareVersion: string().since(3).nullable(),
    /** The newest protocol version that the client supports. */
    catalogueVersion: int32().notInKafka(),
    /** The cluster and the node that the client expects at this address (KIP-1242). */
    clusterId: string().since(5).nullable().sinceProtocol(13, { ignorable: true }).optional(),
    nodeId: int32().since(5).default(-1).sinceProtocol(13, { ignorable: true }).optional(),
  }),
  response: struct({
    errorCode: int16(),
    apiKeys: array(struct({ apiKey: int16(), minVersion: int16(), maxVersion: int16() })),
    throttleTimeMs: int32().since(1),
    /** Before version 4, features whose minVersion is 0 must be left out (KAFKA-17011). */
    supportedFeatures: array(struct({ name: string(), minVersion: int16(), maxVersion: int16() }))
      .since(3)
      .tagged(0)
      .optional(),
    finalizedFeaturesEpoch: int64().since(3).tagged(1).default(-1).optional(),
    finalizedFeatures: array(struct({ name: string(), maxVersionLevel: int16(), minVersionLevel: int16() }))
      .since(3)
      .tagged(2)
      .optional(),
    zkMigrationReady: bool().since(3).tagged(3).optional(),
    catalogueVersion: int32().notInKafka(),
    /** The id of the responding node. */
    nodeId: int32().notInKafka().sinceProtocol(3, { ignorable: true }).default(-1).optional(),
    /** The id of the node's cluster, which a client checks before it sends credentials. Empty until the node has joined one. */
    clusterId: string().nullable().notInKafka().sinceProtocol(23, { ignorable: true }).optional(),
    /** The id of the cluster to which a planned switch redirects this caller. Metadata then names its nodes. */
    successorId: string().nullable().notInKafka().sinceProtocol(23, { ignorable: true }).optional(),
  }),
  // The only possible rejection is an unsupported version, which the listener handles itself (KIP-511).
  errorResponse: () => undefined,
});

export type ApiVersionsResponse = ResponseOf<typeof ApiVersions>;
