/** The config keys under `tieredStorage`, and the object store that they select. */

import * as z from 'zod';
import { boundedLogger } from '../../platform/logging/bounded-logger.ts';
import { counter } from '../../platform/metrics/declare.ts';
import type { Platform } from '../../platform/ports.ts';
import { ENCRYPTIONS, invalidSetting } from '../../storage/object-store/location.ts';
import type { ObjectStore } from '../../storage/object-store/object-store.ts';
import { REMOTE_READ_DEFAULTS } from '../../storage/tiering/read/remote-reader.ts';
import { count } from './limits-config.ts';
import { text } from './listener-config.ts';

export const tieredStorage = z
  .strictObject({
    url: text
      .optional()
      .describe(
        'The object store for topics with `remote.storage.enable`: `s3://bucket/prefix`, or the path of a directory that all nodes share. Set the same value on every node. S3 requires the package `@aws-sdk/client-s3`.',
      ),
    endpoint: text.optional().describe('The URL of an S3-compatible server. Defaults to Amazon S3.'),
    region: text
      .optional()
      .describe(
        'The region of the bucket. Defaults to the region in the environment or in `~/.aws`, and otherwise to `us-east-1` if `endpoint` is set.',
      ),
    forcePathStyle: z
      .boolean()
      .optional()
      .describe(
        'Puts the bucket name in the URL path instead of the host name. Defaults to true if `endpoint` is set.',
      ),
    accessKeyId: text
      .optional()
      .meta({ writeOnly: true })
      .describe(
        'The access key for the bucket. If unset, the credentials come from the AWS environment variables, profile or role.',
      ),
    secretAccessKey: text
      .optional()
      .meta({ writeOnly: true })
      .describe('The secret of `tieredStorage.accessKeyId`.'),
    sse: z
      .enum(ENCRYPTIONS)
      .optional()
      .describe(
        'The server-side encryption that uploads request: `AES256` (SSE-S3), `aws:kms` (SSE-KMS) or `aws:kms:dsse`. Defaults to the encryption of the bucket. Set it if a bucket policy requires the header.',
      ),
    sseKmsKeyId: text
      .optional()
      .describe(
        'The id, alias or ARN of the KMS key for `tieredStorage.sse`. Defaults to the AWS managed key.',
      ),
    ownershipDelayMs: count(0, 2 ** 40)
      .default(86_400_000)
      .describe(
        'A node deletes no objects for this long after its data directory may have been copied: after a reboot, or on another machine or volume. If it is a copy, the original must run within this time to be noticed.',
      ),
    cacheBytesMax: count(64 * 1024, 2 ** 40)
      .default(REMOTE_READ_DEFAULTS.cacheBytesMax)
      .describe(
        'The memory for records and indexes that were read from the object store. Allow at least 2 MiB for each partition whose tiered records are read from this node at the same time. More memory means fewer, larger requests.',
      ),
    readsMax: count(1, 40)
      .default(REMOTE_READ_DEFAULTS.readsMax)
      .describe(
        "The maximum number of concurrent downloads from the object store. A hundred times as many may wait; further reads fail and are retried. Equivalent to Kafka's `remote.log.reader.threads`.",
      ),
  })
  .superRefine(({ url, ...settings }, context) => {
    const reject = (key: string, message: string) =>
      context.addIssue({ code: 'custom', path: [key], message });
    const invalid = url === undefined ? undefined : invalidSetting({ url, ...settings });
    if (invalid) reject(...invalid);
    if (
      url === undefined &&
      (settings.endpoint ??
        settings.region ??
        settings.accessKeyId ??
        settings.secretAccessKey ??
        settings.sse)
    )
      reject('url', 'required when an endpoint, a region or credentials are set');
  });

export const OBJECT_STORE_METRICS = {
  retries: counter('odradek_object_store_retries_total', {
    help: 'Requests to S3 that were repeated after a timeout, a network error or a server error',
  }),
} as const;

/** Opens the configured store on the real platform. @throws ObjectStoreError if the AWS SDK is not installed */
export async function openTieredStore(
  { url, ...settings }: z.output<typeof tieredStorage>,
  { logger, clock, meter }: Pick<Platform, 'logger' | 'clock' | 'meter'>,
): Promise<ObjectStore | undefined> {
  if (url === undefined) return undefined;
  const { openObjectStore } = await import('../../storage/object-store/open.ts');
  const [bounded, retries] = [boundedLogger(logger, clock), meter?.counter(OBJECT_STORE_METRICS.retries)];
  return openObjectStore({ url, ...settings }, (reason) => {
    retries?.add();
    bounded.info({ reason }, 'Retrying a request to the object store');
  });
}
