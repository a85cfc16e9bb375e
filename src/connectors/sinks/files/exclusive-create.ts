/**
 * Checks at startup that the object store rejects overwrites and preserves object metadata. Exactly-once
 * delivery requires both, and some stores silently provide neither.
 */

import type { Logger } from '../../../core/platform/ports.ts';
import { SinkError } from '../errors.ts';
import { pathIn } from './names.ts';
import { ScratchFile } from './scratch-file.ts';
import { AccessDenied, type Metadata, type WriteOnceStore } from './write-once-store.ts';

/**
 * The name of the probe file that tests the object store. Hive, Spark and pyarrow skip names with a leading
 * underscore. Other readers do not, so the file is removed after the test.
 */
export const PROBE = '_odradek-write-check';
const KEY = 'odradek-check';
/**
 * The maximum number of attempts to create the probe file. A store that prevents overwrites normally rejects
 * the second attempt. More may be needed, because another sink that runs the same check may delete the file
 * between attempts.
 */
const ATTEMPTS_MAX = 8;

/**
 * Checks that the store rejects overwrites and keeps metadata, by creating the same probe file repeatedly.
 * @throws SinkError `STORE_REFUSES`
 */
export async function checkExclusiveCreate(
  objectStore: WriteOnceStore,
  folder: string,
  logger: Logger,
): Promise<void> {
  const name = pathIn(folder, PROBE);
  let metadata: Metadata | undefined;
  try {
    metadata = await metadataOnceRejected(objectStore, name);
  } catch (error) {
    // Skip the check if access is denied, because an access policy may allow writes only inside the topics'
    // directories.
    if (!(error instanceof AccessDenied)) throw error;
    logger.warn(
      { name, error },
      'The sink may not write its probe file, and cannot check that the store rejects overwrites',
    );
    return;
  }
  await objectStore.remove(name).catch((error: unknown) => {
    logger.warn({ name, error }, 'The sink could not remove its probe file; readers must skip it');
  });
  if (!metadata)
    throw new SinkError(
      'STORE_REFUSES',
      `the store overwrote ${name} despite the precondition (If-None-Match in S3, ifGenerationMatch in GCS, rename in HDFS), so records could be lost or duplicated: upgrade the store, or use another one`,
    );
  if (!metadata[KEY])
    throw new SinkError(
      'STORE_REFUSES',
      `the store did not keep the metadata of ${name}, which the sink needs for recovery: upgrade the store, or use another one`,
    );
}

/**
 * Creates the probe file until the store rejects it, and returns its metadata. Returns undefined if every
 * attempt succeeds.
 */
async function metadataOnceRejected(
  objectStore: WriteOnceStore,
  name: string,
): Promise<Metadata | undefined> {
  const content = await ScratchFile.create();
  try {
    await content.append(Buffer.from('\n'));
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      if (await objectStore.create(name, content, { [KEY]: '1' })) continue;
      const metadata = await objectStore.metadata(name);
      if (metadata) return metadata;
    }
    return undefined;
  } finally {
    await content.close();
  }
}
