/** Configures the AWS SDK, which is an optional dependency. Import this file only on demand. */

import { S3Client, type S3ClientConfig } from '@aws-sdk/client-s3';
import type { S3Settings } from './location.ts';

const CONNECT_MS_MAX = 10_000;
const IDLE_TIMEOUT_MS = 60_000;

/** Creates a client that works with Amazon S3 and with compatible servers. */
export function createS3Client(settings: S3Settings, overrides: S3ClientConfig = {}): S3Client {
  const {
    region,
    endpoint,
    forcePathStyle = endpoint !== undefined,
    accessKeyId,
    secretAccessKey,
  } = settings;
  // Most compatible servers have no regions, but a signature requires one.
  const fallback = region === undefined && endpoint !== undefined ? configuredRegion('us-east-1') : undefined;
  return new S3Client({
    ...(region !== undefined && { region }),
    ...(fallback && { region: () => fallback }),
    ...(endpoint !== undefined && { endpoint }),
    ...(accessKeyId && secretAccessKey && { credentials: { accessKeyId, secretAccessKey } }),
    forcePathStyle,
    // Callers retry, because the SDK cannot repeat a streamed upload or an interrupted download.
    maxAttempts: 1,
    // Many compatible servers do not support the SDK's automatic checksums. Callers add their own.
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
    // By default the SDK prints a warning for every failed upload.
    logger: { debug() {}, info() {}, warn() {}, error() {} },
    requestHandler: { connectionTimeout: CONNECT_MS_MAX, socketTimeout: IDLE_TIMEOUT_MS },
    ...overrides,
  });
}

/** Returns the region in the AWS environment variables or profile, which only a client can look up. */
const configuredRegion = (otherwise: string): Promise<string> =>
  new S3Client().config.region().catch(() => otherwise);
