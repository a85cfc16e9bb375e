/** The rule by which readers with `autoRecover` wait for their credentials to be repaired. */

import { KafkaError } from '../protocol/errors/errors.ts';

/**
 * Returns whether a node has rejected a password or token, which an operator or a rotation can repair. A sign-out has
 * the same code, but is the application's own decision.
 */
export const isRejectedCredential = (error: unknown): boolean =>
  error instanceof KafkaError &&
  error.code === 'SASL_AUTHENTICATION_FAILED' &&
  !error.message.startsWith('the user is signed out');
