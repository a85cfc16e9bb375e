/**
 * Kafka's feature flags (KIP-584), which tools use to detect a cluster's capabilities. Each Odradek release
 * supports exactly one level of each feature, so levels change by upgrading the nodes, never by a request.
 */

import { ERROR_CODE, KafkaError } from '../protocol/errors.ts';
import type { ApiVersionsResponse } from '../protocol/messages/api-versions.ts';
import { UpdateFeatures } from '../protocol/messages/update-features.ts';
import { PROTOCOL_VERSION } from '../protocol/protocol-version.ts';
import { serves } from './serves.ts';

/** The Kafka release whose admin APIs are implemented. Tools use it to choose their requests. */
export const METADATA_VERSION = { name: '4.0-IV3', level: 25 } as const;

const LEVELS: ReadonlyMap<string, number> = new Map([
  ['metadata.version', METADATA_VERSION.level],
  /** Server-side partition assignment (KIP-848). */
  ['group.version', 1],
  /** The producer epoch is bumped with each transaction, and partitions are added implicitly (KIP-890). */
  ['transaction.version', 2],
  /** Eligible leader replicas (KIP-966). */
  ['eligible.leader.replicas.version', 1],
]);

/** The features as reported by `ApiVersions`. */
export const FEATURES: Pick<
  ApiVersionsResponse,
  'supportedFeatures' | 'finalizedFeatures' | 'finalizedFeaturesEpoch'
> = {
  supportedFeatures: Array.from(LEVELS, ([name, level]) => ({ name, minVersion: level, maxVersion: level })),
  finalizedFeatures: Array.from(LEVELS, ([name, level]) => ({
    name,
    minVersionLevel: level,
    maxVersionLevel: level,
  })),
  // Clients use the features with the highest epoch, so the epoch must increase with each release.
  finalizedFeaturesEpoch: PROTOCOL_VERSION,
};

/** Accepts updates that keep the current feature levels, and rejects all others. */
export const updateFeatures = serves(UpdateFeatures, (_, { featureUpdates }) => {
  for (const { feature, maxVersionLevel } of featureUpdates) {
    // In Kafka, level 0 means that a feature is absent.
    const level = LEVELS.get(feature) ?? 0;
    if (level === maxVersionLevel) continue;
    throw new KafkaError(
      'INVALID_UPDATE_VERSION',
      `the level of ${feature} is ${level}, not ${maxVersionLevel}; it changes only when the nodes are upgraded`,
    );
  }
  const results = featureUpdates.map(({ feature }) => ({
    feature,
    errorCode: ERROR_CODE.NONE,
    errorMessage: null,
  }));
  return { throttleTimeMs: 0, errorCode: ERROR_CODE.NONE, errorMessage: null, results };
});
