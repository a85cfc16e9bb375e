import * as z from 'zod';
import { checkPeer } from '../../../core/platform/process/peers.ts';
import { ENCRYPTIONS } from '../../../core/storage/object-store/location.ts';
import { peerImportError } from '../../runtime/errors.ts';
import { SinkError } from '../errors.ts';
import { kindOf } from '../kind.ts';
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
  sse: z
    .enum(ENCRYPTIONS)
    .optional()
    .describe(
      'The server-side encryption to request: `AES256` (SSE-S3), `aws:kms` (SSE-KMS) or `aws:kms:dsse`; defaults to that of the bucket',
    ),
  sseKmsKeyId: z
    .string()
    .min(1)
    .optional()
    .describe('The id, alias or ARN of the KMS key for `sse`; defaults to the AWS managed key'),
  ...fileKeys,
};

/** The sink for Amazon S3 and S3-compatible stores. */
export const s3 = kindOf({
  keys,
  async open(settings, logger) {
    if (settings.sseKmsKeyId !== undefined && !settings.sse?.startsWith('aws:kms'))
      throw new SinkError('INVALID_CONFIG', 'sseKmsKeyId requires sse to be aws:kms or aws:kms:dsse');
    const sdk = await loadLibrary();
    const { S3ObjectStore } = await import('./s3-object-store.ts');
    const objectStore = await S3ObjectStore.open(sdk, settings, contentTypeOf(settings));
    return FileStore.open(objectStore, settings, logger);
  },
  preview: previewOf,
});

async function loadLibrary() {
  checkPeer('@aws-sdk/client-s3');
  try {
    return await import('@aws-sdk/client-s3');
  } catch (cause) {
    throw peerImportError('@aws-sdk/client-s3', cause);
  }
}
