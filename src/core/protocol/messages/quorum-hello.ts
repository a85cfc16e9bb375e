import { NODES_ONLY } from '../access/access.ts';
import { api } from '../api.ts';
import { OLDEST_PROTOCOL_VERSION } from '../protocol-version.ts';
import { array, bool, int16, int32, int64, string, struct, uuid } from '../schema.ts';

/**
 * Lets a starting node discover the quorum's voters and leader. Observers also use it to register for
 * replication.
 */
export const QuorumHello = api({
  key: 10002,
  name: 'QuorumHello',
  access: NODES_ONLY,
  request: struct({
    clusterId: string().nullable(),
    nodeId: int32(),
    directoryId: uuid(),
    /** Registers the sender as a non-voting observer that receives log entries. */
    observe: bool(),
    lastIndex: int64(),
    /** The sender's current address. If the node has moved, the quorum needs it to reach the node. */
    host: string().sinceProtocol(3, { ignorable: true }).optional(),
    port: int32().sinceProtocol(3, { ignorable: true }).optional(),
    /**
     * The newest protocol version that the sender supports. If the feature level is higher, the request fails
     * with UNSUPPORTED_VERSION.
     */
    catalogueVersion: int32().default(OLDEST_PROTOCOL_VERSION).sinceProtocol(3, { ignorable: true }),
    /**
     * Identifies the sender's process. If it is set, and another process runs the same voter, the request fails
     * with DUPLICATE_BROKER_REGISTRATION.
     */
    incarnationId: string().sinceProtocol(25, { ignorable: true }).optional(),
  }),
  response: struct({
    errorCode: int16(),
    nodeId: int32(),
    directoryId: uuid(),
    /** The responding node's cluster id, or null if the node has not joined a cluster yet. */
    clusterId: string().nullable(),
    voters: array(
      struct({
        id: int32(),
        directoryId: uuid(),
        host: string().sinceProtocol(3, { ignorable: true }),
        port: int32().sinceProtocol(3, { ignorable: true }),
      }),
    ),
    leaderId: int32().default(-1),
    epoch: int32(),
    /** Identifies the responding process. */
    incarnationId: string().sinceProtocol(25, { ignorable: true }).optional(),
  }),
});
