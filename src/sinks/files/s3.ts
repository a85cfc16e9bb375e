import * as z from 'zod';
import { kindOf, loadPeerDependency } from '../kind.ts';
import { contentTypeOf } from './directory.ts';
import { fileKeys, previewOf } from './settings.ts';
import { FileStore } from './store.ts';

const keys = {
  bucket: z.string().min(1).describe('The bucket to write to'),
  region: z
    .string()
    .optional()
    .describe(
      'The region of the bucket; defaults to the region in the environment or in `~/.aws`, and otherwise to `us-east-1` if `endpoint` is set',
    ),
  endpoint: z.string().optional().describe('The URL of an S3-compatible store; defaults to Amazon S3'),
  forcePathStyle: z
    .boolean()
    .optional()
    .describe(
      'Puts the bucket name in the URL path instead of the host name; if `endpoint` is set, the sink tries the path first and then the host name',
    ),
  ...fileKeys,
};

/** The sink for Amazon S3 and S3-compatible stores. */
export const s3 = kindOf({
  keys,
  async open(settings, logger) {
    const { S3ObjectStore } = await loadPeerDependency(
      '@aws-sdk/client-s3',
      () => import('./s3-object-store.ts'),
    );
    const objectStore = await S3ObjectStore.open(settings, contentTypeOf(settings));
    return FileStore.open(objectStore, settings, logger);
  },
  preview: previewOf,
});
