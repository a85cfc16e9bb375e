/** Exactly-once delivery requires a store that never overwrites a file and that keeps its metadata. Some ignore both silently. */

import type { Logger } from '../../platform/ports.ts';
import { SinkError } from '../errors.ts';
import { pathIn } from './names.ts';
import { AccessDenied, type Place } from './place.ts';
import { ScratchFile } from './scratch-file.ts';

/** Hive, Spark and pyarrow skip names with a leading underscore. The file stays, so that the sink needs no permission to delete. */
const PROBE = '_odradek-write-check';
const KEY = 'odradek-check';

/** Creates a probe file beside the directories of the topics, twice. @throws SinkError `STORE_REFUSES` */
export async function checkExclusiveCreate(place: Place, folder: string, logger: Logger): Promise<void> {
  const name = pathIn(folder, PROBE);
  const content = await ScratchFile.create();
  const create = () => place.create(name, content, { [KEY]: '1' });
  try {
    await content.append(Buffer.from('\n'));
    if ((await create()) && (await create()))
      throw new SinkError(
        'STORE_REFUSES',
        `the store overwrote ${name} despite the precondition (If-None-Match in S3, ifGenerationMatch in GCS, rename in HDFS), so records could be lost or duplicated: upgrade the store, or use another one`,
      );
    const metadata = await place.metadata(name);
    // In HDFS, another process that starts at the same time may remove the temporary file.
    if (!metadata) throw new Error(`${name} was not created`);
    if (!metadata[KEY])
      throw new SinkError(
        'STORE_REFUSES',
        `the store did not keep the metadata of ${name}, which the sink needs for recovery: upgrade the store, or use another one`,
      );
  } catch (error) {
    // A policy may allow writes to the directories of the topics only.
    if (!(error instanceof AccessDenied)) throw error;
    logger.warn(
      { name, error },
      'The sink may not write its probe file, and cannot check that the store rejects overwrites',
    );
  } finally {
    await content.close();
  }
}
