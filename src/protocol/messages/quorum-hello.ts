import { NODES_ONLY } from '../access.ts';
import { api } from '../api.ts';
import { OLDEST_PROTOCOL_VERSION } from '../protocol-version.ts';
import { array, bool, int16, int32, int64, string, struct, uuid } from '../schema.ts';

/**
 * A starting node asks another what it knows of the quorum. An observer registers by the same request, to be
 * sent entries.
 */
export const QuorumHello = api({
  key: 10002,
  name: 'QuorumHello',
  minVersion: 0,
  maxVersion: 0,
  access: NODES_ONLY,
  request: struct({
    clusterId: string().nullable(),
    nodeId: int32(),
    directoryId: uuid(),
    /** The sender follows the log without a vote and asks to be sent its entries. */
    observe: bool(),
    lastIndex: int64(),
    /**
     * The address of the sender. It may have moved, and then only the node that learns the new address from
     * this can tell it who leads.
     */
    host: string().sinceProtocol(3, { ignorable: true }).optional(),
    port: int32().sinceProtocol(3, { ignorable: true }).optional(),
    /**
     * The newest version of the catalogue that the sender can read. If the cluster's level is above it, the
     * sender is refused with UNSUPPORTED_VERSION.
     */
    catalogueVersion: int32().default(OLDEST_PROTOCOL_VERSION).sinceProtocol(3, { ignorable: true }),
  }),
  response: struct({
    errorCode: int16(),
    nodeId: int32(),
    directoryId: uuid(),
    /** null if the node is blank: it belongs to no cluster yet. */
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
  }),
});
