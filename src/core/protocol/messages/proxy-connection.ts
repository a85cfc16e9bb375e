import { NODES_ONLY } from '../access/access.ts';
import { api, type RequestOf } from '../api.ts';
import { bool, int16, string, struct } from '../schema.ts';

/**
 * Identifies the client on whose behalf a node opened this connection, like the header of HAProxy's PROXY
 * protocol. All later messages come from that client.
 */
export const ProxyConnection = api({
  key: 10003,
  name: 'ProxyConnection',
  since: 7,
  access: NODES_ONLY,
  request: struct({
    /** The client's address. */
    remote: string(),
    /** The listener on which the client connected. */
    listener: string(),
    isEncrypted: bool(),
    /** The subject of the client's TLS certificate. */
    subject: string().nullable(),
  }),
  response: struct({ errorCode: int16() }),
});

/** The client of a proxied connection. */
export type OriginalCaller = RequestOf<typeof ProxyConnection>;
