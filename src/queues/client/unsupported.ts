/** Errors for queue features that the cluster's nodes are too old for. */

import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { levelMessage, type Requirement } from '../../core/protocol/feature-levels.ts';

export const unsupported = (level: number, what: Requirement): KafkaError =>
  new KafkaError('UNSUPPORTED_VERSION', levelMessage(level, what));

/**
 * Use this only for a request whose configs are all chosen by the library. A node rejects those only if it is too
 * old to know one of them, and would suggest another with a similar name.
 */
export const explainUnknownConfig = (level: number, what: Requirement, error: unknown): unknown =>
  error instanceof KafkaError && error.code === 'INVALID_CONFIG' ? unsupported(level, what) : error;
