/** Errors for queue features that the cluster's nodes are too old for. */

import { KafkaError } from '../../protocol/errors.ts';

export const unsupported = (feature: string): KafkaError =>
  new KafkaError('UNSUPPORTED_VERSION', `${feature} requires feature level 15; upgrade all nodes`);

/** An older node does not know the feature's config, and would suggest one with a similar name. */
export const explainUnknownConfig = (feature: string, error: unknown): unknown =>
  error instanceof KafkaError && error.code === 'INVALID_CONFIG' && /\bunknown\b/.test(error.message)
    ? unsupported(feature)
    : error;
