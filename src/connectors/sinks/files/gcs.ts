import * as z from 'zod';
import { checkPeer } from '../../../core/platform/process/peers.ts';
import { peerImportError } from '../../runtime/errors.ts';
import { kindOf } from '../kind.ts';
import { contentTypeOf } from './directory.ts';
import { fileKeys, previewOf } from './settings.ts';
import { FileStore } from './store.ts';

/** The request timeout, after which the sink retries. */
const REQUEST_TIMEOUT_MS = 300_000;

const GOOGLE_ENDPOINT = 'https://storage.googleapis.com';

/**
 * Returns the library's options for an endpoint. Version 9 searches for credentials and a project even for an emulator,
 * so an emulator gets placeholders.
 */
export function endpointOptions(endpoint: string | undefined): Record<string, string> {
  if (endpoint === undefined || endpoint === GOOGLE_ENDPOINT) return {};
  return { apiEndpoint: endpoint, apiKey: 'none', projectId: 'none' };
}

const keys = {
  bucket: z.string().min(1).describe('The bucket to write to'),
  endpoint: z
    .string()
    .optional()
    .describe('The URL of an emulator that needs no credentials; defaults to Google Cloud Storage'),
  ...fileKeys,
};

/** The sink that writes files to a Google Cloud Storage bucket. */
export const gcs = kindOf({
  keys,
  async open(settings, logger) {
    const { Storage } = await loadLibrary();
    const { GcsObjectStore } = await import('./gcs-object-store.ts');
    const storage = new Storage({
      ...endpointOptions(settings.endpoint),
      // Disable the client library's retries, because the sink retries failed requests itself and logs each
      // retry.
      retryOptions: { autoRetry: false },
      timeout: REQUEST_TIMEOUT_MS,
    });
    const objectStore = new GcsObjectStore(storage, settings.bucket, contentTypeOf(settings));
    await objectStore.check();
    return FileStore.open(objectStore, settings, logger);
  },
  preview: previewOf,
});

async function loadLibrary() {
  checkPeer('@google-cloud/storage');
  try {
    return await import('@google-cloud/storage');
  } catch (cause) {
    throw peerImportError('@google-cloud/storage', cause);
  }
}
