import { ERROR_CODE, KafkaError } from '../../../protocol/errors/errors.ts';
import { UpdateFeatures } from '../../../protocol/messages/update-features.ts';
import { KAFKA_FEATURE_LEVELS } from '../features.ts';
import { serves } from '../serves.ts';

/** Accepts updates that keep the current feature levels, and rejects all others. */
export const updateFeatures = serves(UpdateFeatures, (_, { featureUpdates }) => {
  for (const { feature, maxVersionLevel } of featureUpdates) {
    // In Kafka, level 0 means that a feature is absent.
    const level = KAFKA_FEATURE_LEVELS.get(feature) ?? 0;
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
