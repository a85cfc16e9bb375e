/** Classifies the errors of the AWS SDK. */

import { asError } from '../../platform/as-error.ts';
import type { S3Settings } from './location.ts';
import type { StoreErrorKind } from './object-store.ts';

/** Errors with a 4xx status that a retry can fix. The SDK corrects its clock and refreshes credentials. */
const TRANSIENT = new Set([
  'BadDigest',
  'ExpiredToken',
  'IncompleteBody',
  'InvalidPart',
  'NoSuchUpload',
  'RequestTimeout',
  'RequestTimeTooSkewed',
  'XAmzContentSHA256Mismatch',
]);
const TRANSIENT_STATUSES = new Set([408, 409, 429, 499]);
const REMEDIES: ReadonlyMap<number, string> = new Map([
  [301, 'set the region of the bucket'],
  [401, 'check the credentials'],
  [403, 'check the credentials and their permissions'],
  [404, 'check the endpoint and that the bucket exists'],
  [501, 'check that the server supports the request and its headers, such as If-None-Match'],
]);
const REASON_LENGTH_MAX = 300;

/** Returns the HTTP status of an SDK error, or 0 if there was no response. */
export function statusOf(error: unknown): number {
  return (error as { $metadata?: { httpStatusCode?: number } }).$metadata?.httpStatusCode ?? 0;
}

/** Whether the server may accept the request with newer credentials. An expired token gets 400, without a name after HEAD. */
export const rejectsCredentials = (error: unknown): boolean => [400, 401, 403].includes(statusOf(error));

/** Whether an HTTP status means that the endpoint, region, bucket or credentials are wrong. */
export const isMisconfigured = (status: number): boolean => REMEDIES.has(status);

/**
 * Returns the kind of a failure, and a description without credentials. The SDK's error must not be kept as a
 * cause: it holds the signed request, and S3 repeats the access key and the session token in some responses.
 */
export function describeFailure(
  thrown: unknown,
  settings: S3Settings,
): { kind: StoreErrorKind; reason: string } {
  const { name, message, code }: NodeJS.ErrnoException = asError(thrown);
  if (name === 'CredentialsProviderError')
    return {
      kind: 'denied',
      reason:
        'found no credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or use an AWS profile or role',
    };
  if (message === 'Region is missing')
    return { kind: 'denied', reason: 'no region is configured; set it, or AWS_REGION' };
  const status = statusOf(thrown);
  let text = status >= 300 ? `HTTP ${status} ${name}: ${message}` : message || (code ?? name);
  for (const secret of [settings.secretAccessKey, settings.accessKeyId])
    if (secret) text = text.replaceAll(secret, '(hidden)');
  const reason = text
    .replace(/\p{Cc}.*/su, '')
    .slice(0, REASON_LENGTH_MAX)
    .replace(/\.$/, '');
  // A 404 alone proves nothing: a missing bucket or a misconfigured proxy returns it too.
  if (name === 'NoSuchKey') return { kind: 'not-found', reason };
  const isRejected = (status >= 300 && status < 500) || status === 501;
  if (!isRejected || TRANSIENT.has(name) || TRANSIENT_STATUSES.has(status))
    return { kind: 'unavailable', reason };
  return {
    kind: 'denied',
    reason: `${reason}; ${REMEDIES.get(status) ?? 'check the endpoint and the region'}`,
  };
}
