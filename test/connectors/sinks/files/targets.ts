/** Starts the servers that the file sink tests write to. */

import { GCS_ENV, Gcs, hasGcs } from '../../../counterparts/gcs.ts';
import { Hdfs, hasHdfs } from '../../../counterparts/hdfs.ts';
import { hasS3, S3 } from '../../../counterparts/s3.ts';

export interface StoredFile {
  readonly name: string;
  readonly bytes: Uint8Array;
}

export interface Target {
  /** The store-specific part of the sink's config. */
  readonly config: Readonly<Record<string, unknown>>;
  readonly env: Readonly<Record<string, string>>;
  files(): Promise<readonly StoredFile[]>;
  stop(): Promise<void>;
}

async function s3(): Promise<Target> {
  const server = await S3.start();
  const { bucket, region, endpoint, accessKeyId, secretAccessKey } = server;
  return {
    config: { bucket, region, endpoint, forcePathStyle: true },
    env: {
      AWS_ACCESS_KEY_ID: accessKeyId,
      AWS_SECRET_ACCESS_KEY: secretAccessKey,
      AWS_EC2_METADATA_DISABLED: 'true',
    },
    files: () => server.objects(),
    stop: () => server.stop(),
  };
}

async function gcs(): Promise<Target> {
  const server = await Gcs.start();
  return {
    config: { bucket: server.bucket, endpoint: server.endpoint },
    env: GCS_ENV,
    files: () => server.objects(),
    stop: () => server.stop(),
  };
}

async function hdfs(): Promise<Target> {
  const server = await Hdfs.start();
  return {
    config: { url: server.url, user: server.user },
    env: {},
    files: () => server.files(),
    stop: () => server.stop(),
  };
}

/** HDFS is opt-in: it differs from S3 only by a small adapter, and needs half a minute to start. */
const includesAll = process.env.PLACES === 'all';

/** The stores to test. `PLACES=all` adds HDFS. */
export const targets = [
  { kind: 's3', isAvailable: hasS3, start: s3 },
  { kind: 'gcs', isAvailable: hasGcs, start: gcs },
  { kind: 'hdfs', isAvailable: includesAll && hasHdfs, start: hdfs },
].filter(({ isAvailable }) => isAvailable);
