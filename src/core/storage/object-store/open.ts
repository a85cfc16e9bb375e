/** Opens an object store on Node.js. */

import { checkPeer } from '../../platform/process/peers.ts';
import { nodeTimers } from '../../platform/time/timers.ts';
import { DirectoryStore } from './directory-store.ts';
import { bucketOf, invalidSetting, type StoreSettings } from './location.ts';
import { type ObjectStore, ObjectStoreError } from './object-store.ts';

/**
 * Returns the store without contacting it, so that a node can start while its store is down.
 * `onRetry` is called for each failed request that the store repeats by itself.
 * @throws ObjectStoreError if a setting is invalid or the AWS SDK is not installed
 */
export async function openObjectStore(
  settings: StoreSettings,
  onRetry?: (reason: string) => void,
): Promise<ObjectStore> {
  const invalid = invalidSetting(settings);
  if (invalid) throw new ObjectStoreError('denied', '', `the object store's ${invalid.join(' ')}`);
  const bucket = bucketOf(settings.url);
  if (!bucket) return new DirectoryStore(settings.url, nodeTimers);
  const sdk = await loadSdk(settings.url);
  const { S3Store } = await import('./s3-store.ts');
  return new S3Store(sdk, bucket, settings, nodeTimers, onRetry);
}

async function loadSdk(url: string) {
  checkPeer('@aws-sdk/client-s3');
  try {
    return await import('@aws-sdk/client-s3');
  } catch (cause) {
    // The code differs between `import` (the library) and `require` (the bundled CLI).
    if (!(cause as NodeJS.ErrnoException).code?.endsWith('MODULE_NOT_FOUND')) throw cause;
    const message = `${url} requires the package @aws-sdk/client-s3: npm install @aws-sdk/client-s3`;
    throw new ObjectStoreError('denied', '', message, { cause });
  }
}
