/** Identifies a value that an operator has sent, without storing it. */

import { sha256Base64 } from '../../core/platform/crypto/digests.ts';
import { encodeState } from './codec.ts';

/** 120 bits. */
const DIGEST_LENGTH = 20;

export const digestOf = (content: Uint8Array | string): string =>
  sha256Base64(content).slice(0, DIGEST_LENGTH);

export const digestOfValue = (value: unknown): string => digestOf(encodeState(value));
