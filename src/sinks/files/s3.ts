import * as z from 'zod';
import { kindOf, peer } from '../kind.ts';
import { contentTypeOf } from './directory.ts';
import { fileKeys, previewOf } from './settings.ts';
import { FileStore } from './store.ts';

const CONNECT_MS_MAX = 10_000;
/** Without a byte in either direction, the sink tries again. */
const SILENCE_MS_MAX = 60_000;

const keys = {
  bucket: z.string().min(1).describe('The bucket to write to'),
  region: z.string().optional().describe('Its region; that of the environment or of `~/.aws` unless set'),
  endpoint: z.string().optional().describe('The URL of a store that is not Amazon’s'),
  forcePathStyle: z
    .boolean()
    .default(false)
    .describe('Names the bucket in the path of a URL instead of its host, as most other stores want it'),
  ...fileKeys,
};

/** Files in a bucket of Amazon S3, or of a store that speaks its protocol. */
export const s3 = kindOf({
  keys,
  async open(settings, logger) {
    const { S3Client } = await peer('@aws-sdk/client-s3', () => import('@aws-sdk/client-s3'));
    const { S3Place } = await import('./s3-place.ts');
    const { region, endpoint, forcePathStyle } = settings;
    const client = new S3Client({
      ...(region === undefined ? {} : { region }),
      ...(endpoint === undefined ? {} : { endpoint }),
      forcePathStyle,
      // The sink itself tries again, and says so.
      maxAttempts: 1,
      // The MD5 of a file goes with it. Other stores do not know the newer sums.
      requestChecksumCalculation: 'WHEN_REQUIRED',
      responseChecksumValidation: 'WHEN_REQUIRED',
      // Without a logger, the SDK prints a warning for every failed upload, also for the expected 412.
      logger: { debug() {}, info() {}, warn() {}, error() {} },
      requestHandler: { connectionTimeout: CONNECT_MS_MAX, socketTimeout: SILENCE_MS_MAX },
    });
    const place = new S3Place(client, settings.bucket, contentTypeOf(settings));
    await place.check();
    return FileStore.open(place, settings, logger);
  },
  preview: previewOf,
});
