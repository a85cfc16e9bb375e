/**
 * Kafka's feature flags (KIP-584), which tools use to detect a cluster's capabilities. Each Odradek release
 * supports exactly one level of each feature, so levels change by upgrading the nodes, never by a request.
 */

import type { ApiVersionsResponse } from '../../protocol/messages/api-versions.ts';
import { PROTOCOL_VERSION } from '../../protocol/protocol-version.ts';

/** The Kafka release whose admin APIs are implemented. Tools use it to choose their requests. */
export const METADATA_VERSION = { name: '4.0-IV3', level: 25 } as const;

export const KAFKA_FEATURE_LEVELS: ReadonlyMap<string, number> = new Map([
  ['metadata.version', METADATA_VERSION.level],
  /** Server-side partition assignment (KIP-848). */
  ['group.version', 1],
  /** The producer epoch is bumped with each transaction, and partitions are added implicitly (KIP-890). */
  ['transaction.version', 2],
  /** Share groups (KIP-932). */
  ['share.version', 1],
  /** Eligible leader replicas (KIP-966). */
  ['eligible.leader.replicas.version', 1],
]);

/** The features as reported by `ApiVersions`. */
export const FEATURES: Pick<
  ApiVersionsResponse,
  'supportedFeatures' | 'finalizedFeatures' | 'finalizedFeaturesEpoch'
> = {
  supportedFeatures: Array.from(KAFKA_FEATURE_LEVELS, ([name, level]) => ({
    name,
    minVersion: level,
    maxVersion: level,
  })),
  finalizedFeatures: Array.from(KAFKA_FEATURE_LEVELS, ([name, level]) => ({
    name,
    minVersionLevel: level,
    maxVersionLevel: level,
  })),
  // When brokers report different features, clients use those with the highest epoch. Using the protocol
  // version as the epoch gives precedence to the newer release.
  finalizedFeaturesEpoch: PROTOCOL_VERSION,
};
