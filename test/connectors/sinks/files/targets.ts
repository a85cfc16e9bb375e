/** Starts the servers that the file sink tests write to. */
import { Hdfs, hasHdfs } from '../../../counterparts/hdfs.ts';
import { hasS3, S3 } from '../../../counterparts/s3.ts';
import { GcsServer } from './gcs-server.ts';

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
  const server = new GcsServer();
  const endpoint = await server.start();
  return {
    config: { bucket: server.bucket, endpoint },
    env: {},
    files: async () => Array.from(server.objects, ([name, { bytes }]) => ({ name, bytes })),
    stop: async () => server.stop(),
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

/**
 * GCS and HDFS are opt-in: they differ from S3 only by a small adapter, and HDFS needs half a minute to
 * start.
 */
const includesAll = process.env.PLACES === 'all';

/** The stores to test. `PLACES=all` adds GCS and HDFS. */
export const targets = [
  { kind: 's3', isAvailable: hasS3, start: s3 },
  { kind: 'gcs', isAvailable: includesAll, start: gcs },
  { kind: 'hdfs', isAvailable: includesAll && hasHdfs, start: hdfs },
].filter(({ isAvailable }) => isAvailable);
