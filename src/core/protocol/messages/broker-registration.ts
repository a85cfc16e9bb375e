import { NODES_ONLY } from '../access/access.ts';
import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { FEATURE_LEVEL } from '../feature-levels.ts';
import { OLDEST_PROTOCOL_VERSION } from '../protocol-version.ts';
import { array, bool, int16, int32, int64, string, struct, uuid } from '../schema.ts';
import { reportedSettings } from './node-settings.ts';

/** Registers a starting broker with the controller, which returns its broker epoch. */
export const BrokerRegistration = api({
  key: 62,
  name: 'BrokerRegistration',
  access: NODES_ONLY,
  request: struct({
    brokerId: int32(),
    clusterId: string(),
    /** A random id generated at each process start. */
    incarnationId: uuid(),
    directoryId: uuid(),
    listeners: array(struct({ name: string(), host: string(), port: int32() })),
    rack: string().nullable(),
    /**
     * Whether the broker still has all data that it acknowledged, including data in the page cache (KIP-966).
     */
    cleanShutdown: bool(),
    /**
     * The newest protocol version that the broker supports. The feature level rises to the highest version
     * supported by all nodes.
     */
    catalogueVersion: int32().default(OLDEST_PROTOCOL_VERSION).sinceProtocol(3, { ignorable: true }),
    /** True if entries of the broker's journal are gone, so that any of its replicas may lack synced records. */
    lostJournal: bool().optional().sinceProtocol(FEATURE_LEVEL.journal),
    /** The latest runs that the log directory has recorded (see `BrokerHeartbeat`), or null if they are unknown. */
    runIds: array(uuid())
      .nullable()
      .sinceProtocol(FEATURE_LEVEL.outdatedReplicas, { ignorable: true })
      .optional(),
    /** The broker's values of the settings that must agree between nodes. */
    settings: reportedSettings()
      .sinceProtocol(FEATURE_LEVEL.comparedSettings, { ignorable: true })
      .optional(),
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
