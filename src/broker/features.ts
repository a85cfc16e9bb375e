/**
 * Kafka's feature levels (KIP-584), by which tools tell what a cluster can do. Each release has one level of each:
 * it changes by upgrading the nodes, never by a request.
 */

import { ERROR_CODE, KafkaError } from '../protocol/errors.ts';
import type { ApiVersionsResponse } from '../protocol/messages/api-versions.ts';
import { UpdateFeatures } from '../protocol/messages/update-features.ts';
import { PROTOCOL_VERSION } from '../protocol/protocol-version.ts';
import { serves } from './serves.ts';

/** The release of Kafka whose administration is served. Tools choose their requests by it. */
export const METADATA_VERSION = { name: '4.0-IV3', level: 25 } as const;

const LEVELS: ReadonlyMap<string, number> = new Map([
  ['metadata.version', METADATA_VERSION.level],
  /** The coordinator can assign partitions (KIP-848). */
  ['group.version', 1],
  /** Epochs rise with each transaction, and partitions join it by themselves (KIP-890). */
  ['transaction.version', 2],
  /** KIP-966. */
  ['eligible.leader.replicas.version', 1],
]);

/** The features as `ApiVersions` tells of them. */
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
  // Clients believe the highest epoch that they hear of, so that of a newer release has to be higher.
  finalizedFeaturesEpoch: PROTOCOL_VERSION,
};

/** Agrees to the levels that are in force, and refuses any other. */
export const updateFeatures = serves(UpdateFeatures, (_, { featureUpdates }) => {
  for (const { feature, maxVersionLevel } of featureUpdates) {
    // Kafka's name for a feature that is not there is level 0.
    const level = LEVELS.get(feature) ?? 0;
    if (level === maxVersionLevel) continue;
    throw new KafkaError(
      'INVALID_UPDATE_VERSION',
      `the level of ${feature} is ${level}, not ${maxVersionLevel}; it changes with the release of the nodes`,
    );
  }
  const results = featureUpdates.map(({ feature }) => ({
    feature,
    errorCode: ERROR_CODE.NONE,
    errorMessage: null,
  }));
  return { throttleTimeMs: 0, errorCode: ERROR_CODE.NONE, errorMessage: null, results };
});
