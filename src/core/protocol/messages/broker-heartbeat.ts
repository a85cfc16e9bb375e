import { NODES_ONLY } from '../access/access.ts';
import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { FEATURE_LEVEL } from '../feature-levels.ts';
import { OLDEST_PROTOCOL_VERSION } from '../protocol-version.ts';
import { array, bool, int16, int32, int64, string, struct, uuid } from '../schema.ts';
import { reportedSettings } from './node-settings.ts';

/**
 * Keeps a broker's session with the controller alive. The broker is unfenced once its metadata has caught up.
 * `wantShutDown` requests a controlled shutdown, which first moves its partition leaderships.
 */
export const BrokerHeartbeat = api({
  key: 63,
  name: 'BrokerHeartbeat',
  access: NODES_ONLY,
  request: struct({
    brokerId: int32(),
    brokerEpoch: int64(),
    /** The last metadata index that the broker applied. */
    currentMetadataOffset: int64(),
    wantFence: bool(),
    wantShutDown: bool(),
    /** Repeats the protocol version from the registration, so that a new controller learns it. */
    catalogueVersion: int32().default(OLDEST_PROTOCOL_VERSION).sinceProtocol(3, { ignorable: true }),
    /** The broker's corrupt replicas (similar to the offline directories of KIP-858). */
    offlineReplicas: array(struct({ topicId: uuid(), partition: int32() })).sinceProtocol(3, {
      ignorable: true,
    }),
    /**
     * The name of the machine that hosts the broker. Heartbeats carry it because the broker may have
     * registered before the cluster's feature level supported machine names.
     */
    machine: string().nullable().sinceProtocol(6, { ignorable: true }).optional(),
    /** What the broker observes of its peers and its disk. The controller compares the reports of all brokers. */
    health: struct({
      /** The brokers that this one cannot reach, with the step at which its probes fail. */
      unreachable: array(struct({ brokerId: int32(), step: string() })),
      /** The brokers that are fenced, although they respond to this one's probes. */
      fencedButAlive: array(int32()),
      /** The brokers whose replicas fall behind the others in partitions that this one leads. */
      lagging: array(int32()),
      /** The typical duration of a recent sync, or -1 if there was none. */
      syncMs: int32().default(-1),
      /** True if the broker's load explains slow syncs. */
      isBusy: bool(),
      isDiskFull: bool(),
    })
      .nullable()
      .sinceProtocol(17, { ignorable: true })
      .optional(),
    /** Identifies this run of the node, which its log directory has recorded. The next registration must list it. */
    runId: uuid().nullable().sinceProtocol(FEATURE_LEVEL.outdatedReplicas, { ignorable: true }).optional(),
    /**
     * Where the broker's logs end, for the partitions without a leader. A partition that has a leader in `leaderEpoch`
     * is listed if that leader lacks records that this replica knows to be committed, or if the replica `isOutdated`.
     */
    logEnds: array(
      struct({
        topicId: uuid(),
        partition: int32(),
        leaderEpoch: int32(),
        /** The leader epoch of the last record, or -1 if there is none. */
        lastEpoch: int32(),
        endOffset: int64(),
        highWatermark: int64(),
        /** True if the replica lacks committed records, and asks to leave the ISR and ELR. */
        isOutdated: bool().optional(),
      }),
    )
      .nullable()
      .sinceProtocol(FEATURE_LEVEL.outdatedReplicas, { ignorable: true })
      .optional(),
    /** Repeats the settings from the registration until the metadata has them, so that a new controller learns them. */
    settings: reportedSettings()
      .sinceProtocol(FEATURE_LEVEL.comparedSettings, { ignorable: true })
      .optional(),
  }),
  response: struct({
    throttleTimeMs: int32(),
    errorCode: int16(),
    isCaughtUp: bool(),
    isFenced: bool(),
    shouldShutDown: bool(),
  }),
});

export type BrokerHeartbeatRequest = RequestOf<typeof BrokerHeartbeat>;
export type BrokerHeartbeatResponse = ResponseOf<typeof BrokerHeartbeat>;
export type HealthReport = NonNullable<BrokerHeartbeatRequest['health']>;
export type LogEnd = NonNullable<BrokerHeartbeatRequest['logEnds']>[number];
