/** The settings that select an object store. */

import { isObjectName } from './object-store.ts';

/** How to reach an S3 server. Unset values come from the AWS environment variables, profile or role. */
export interface S3Settings {
  /** The URL of an S3-compatible server. Defaults to Amazon S3. */
  readonly endpoint?: string | undefined;
  readonly region?: string | undefined;
  /** Puts the bucket in the URL's path instead of its host name. Defaults to true if `endpoint` is set. */
  readonly forcePathStyle?: boolean | undefined;
  readonly accessKeyId?: string | undefined;
  readonly secretAccessKey?: string | undefined;
}

/** The values of the header `x-amz-server-side-encryption`: SSE-S3, SSE-KMS and DSSE-KMS. */
export const ENCRYPTIONS = ['AES256', 'aws:kms', 'aws:kms:dsse'] as const;

/** A bucket or a directory. */
export interface StoreSettings extends S3Settings {
  /** The server-side encryption that uploads request. Defaults to that of the bucket. */
  readonly sse?: (typeof ENCRYPTIONS)[number] | undefined;
  /** The id, alias or ARN of the KMS key. Defaults to the AWS managed key. */
  readonly sseKmsKeyId?: string | undefined;
  /** `s3://bucket`, `s3://bucket/prefix`, or the path of a directory. */
  readonly url: string;
}

/** A bucket, and the prefix of all keys, which is empty or ends with a slash. */
export interface BucketLocation {
  readonly bucket: string;
  readonly prefix: string;
}

/** Parses `s3://bucket/prefix`. Returns undefined for anything else. */
export function bucketOf(url: string): BucketLocation | undefined {
  const path = url.slice('s3://'.length).replace(/\/$/, '');
  if (!url.startsWith('s3://') || !isObjectName(path)) return undefined;
  const [bucket = '', ...parts] = path.split('/');
  return { bucket, prefix: parts.map((part) => `${part}/`).join('') };
}

/** Returns the first invalid setting and its rule. Values are never quoted, because they may hold credentials. */
export function invalidSetting(
  settings: StoreSettings,
): [key: keyof StoreSettings, rule: string] | undefined {
  const { url, endpoint, accessKeyId, secretAccessKey, sse, sseKmsKeyId } = settings;
  if (!bucketOf(url)) {
    // A misspelled URL must not become a local directory. A single letter is a Windows drive.
    if (url.trim() === '' || /^\s*([a-z][a-z\d+.-]+:(\/|$)|s3(:|\/\/))/i.test(url))
      return [
        'url',
        'must be the path of a directory, or s3://bucket/prefix with only letters, digits and "._=-" in its parts',
      ];
    const stray = (
      ['endpoint', 'region', 'accessKeyId', 'secretAccessKey', 'sse', 'sseKmsKeyId'] as const
    ).find((key) => settings[key] !== undefined);
    return stray && [stray, 'requires a location that starts with s3://'];
  }
  if (endpoint !== undefined && !(/^https?:\/\/[^@?#]+$/.test(endpoint) && URL.canParse(endpoint)))
    return ['endpoint', 'must be an http:// or https:// URL without credentials or a query'];
  if (sseKmsKeyId !== undefined && !sse?.startsWith('aws:kms'))
    return ['sse', 'must be aws:kms or aws:kms:dsse if a KMS key is set'];
  if (accessKeyId === undefined && secretAccessKey !== undefined)
    return ['accessKeyId', 'must be set with secretAccessKey'];
  if (accessKeyId !== undefined && secretAccessKey === undefined)
    return ['secretAccessKey', 'must be set with accessKeyId'];
  return undefined;
}
