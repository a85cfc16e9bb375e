/** Identifies a value that an operator has sent, without storing it. */

import { javascriptDigests } from '../../platform/crypto/sha256.ts';
import { base64Of } from '../../values/base64.ts';

const DIGEST_BYTES = 15;

export const digestOf = (bytes: Uint8Array): string =>
  base64Of(javascriptDigests.hash('sha256', bytes).subarray(0, DIGEST_BYTES));
