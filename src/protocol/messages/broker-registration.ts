import { NODES_ONLY } from '../access.ts';
import type { RequestOf, ResponseOf } from '../api.ts';
import { api } from '../api.ts';
import { OLDEST_PROTOCOL_VERSION } from '../protocol-version.ts';
import { array, bool, int16, int32, int64, string, struct, uuid } from '../schema.ts';

/** A broker that started introduces itself; the answer is its broker epoch. */
export const BrokerRegistration = api({
  key: 62,
  name: 'BrokerRegistration',
  minVersion: 0,
  maxVersion: 0,
  access: NODES_ONLY,
  request: struct({
    brokerId: int32(),
    clusterId: string(),
    /** New at each start of the process. */
    incarnationId: uuid(),
    directoryId: uuid(),
    listeners: array(struct({ name: string(), host: string(), port: int32() })),
    rack: string().nullable(),
    /** Everything that its replicas had acknowledged is still there, page cache included (KIP-966). */
    cleanShutdown: bool(),
    /**
     * The newest version of the catalogue that the broker can read. The cluster's level rises to the newest
     * one that all can read.
     */
    catalogueVersion: int32().default(OLDEST_PROTOCOL_VERSION).sinceProtocol(3, { ignorable: true }),
  }),
  response: struct({
    throttleTimeMs: int32(),
    errorCode: int16(),
    errorMessage: string().nullable(),
    brokerEpoch: int64().default(-1),
  }),
});

export type BrokerRegistrationRequest = RequestOf<typeof BrokerRegistration>;
export type BrokerRegistrationResponse = ResponseOf<typeof BrokerRegistration>;
