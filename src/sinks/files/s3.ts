import * as z from 'zod';
import { kindOf, loadPeerDependency } from '../kind.ts';
import { contentTypeOf } from './directory.ts';
import { fileKeys, previewOf } from './settings.ts';
import { FileStore } from './store.ts';

const CONNECT_MS_MAX = 10_000;
/** The idle timeout of a connection, after which the sink retries. */
const IDLE_TIMEOUT_MS = 60_000;

const keys = {
  bucket: z.string().min(1).describe('The bucket to write to'),
  region: z
    .string()
    .optional()
    .describe('The region of the bucket; defaults to the region in the environment or in `~/.aws`'),
  endpoint: z.string().optional().describe('The URL of an S3-compatible store; defaults to Amazon S3'),
  forcePathStyle: z
    .boolean()
    .default(false)
    .describe(
      'Puts the bucket name in the URL path instead of the host name, as most S3-compatible stores require',
    ),
  ...fileKeys,
};

/** The sink for Amazon S3 and S3-compatible stores. */
export const s3 = kindOf({
  keys,
  async open(settings, logger) {
    const { S3Client } = await loadPeerDependency('@aws-sdk/client-s3', () => import('@aws-sdk/client-s3'));
    const { S3ObjectStore } = await import('./s3-object-store.ts');
    const { region, endpoint, forcePathStyle } = settings;
    const client = new S3Client({
      ...(region === undefined ? {} : { region }),
      ...(endpoint === undefined ? {} : { endpoint }),
      forcePathStyle,
      // Disable the SDK's retries, because the sink retries failed requests itself and logs each retry.
      maxAttempts: 1,
      // Disable the SDK's automatic checksums, which many S3-compatible stores do not support. The sink adds
      // its own checksum to each upload.
      requestChecksumCalculation: 'WHEN_REQUIRED',
      responseChecksumValidation: 'WHEN_REQUIRED',
      // Give the SDK a silent logger. By default it prints a warning for every failed upload, including the
      // expected HTTP 412 when a file already exists.
      logger: { debug() {}, info() {}, warn() {}, error() {} },
      requestHandler: { connectionTimeout: CONNECT_MS_MAX, socketTimeout: IDLE_TIMEOUT_MS },
    });
    const objectStore = new S3ObjectStore(client, settings.bucket, contentTypeOf(settings));
    await objectStore.check();
    return FileStore.open(objectStore, settings, logger);
  },
  preview: previewOf,
});
