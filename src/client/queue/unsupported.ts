/** Errors for queue features that the cluster's nodes are too old for. */

import { KafkaError } from '../../protocol/errors.ts';
import { levelMessage, type Requirement } from '../../protocol/feature-levels.ts';

export const unsupported = (level: number, what: Requirement): KafkaError =>
  new KafkaError('UNSUPPORTED_VERSION', levelMessage(level, what));

/** An older node does not know the feature's config, and would suggest one with a similar name. */
export const explainUnknownConfig = (level: number, what: Requirement, error: unknown): unknown =>
  error instanceof KafkaError && error.code === 'INVALID_CONFIG' && /\bunknown\b/.test(error.message)
    ? unsupported(level, what)
    : error;
