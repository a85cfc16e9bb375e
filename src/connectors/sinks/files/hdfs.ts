import * as z from 'zod';
import { kindOf } from '../kind.ts';
import { HdfsObjectStore } from './hdfs-object-store.ts';
import { fileKeys, previewOf } from './settings.ts';
import { FileStore } from './store.ts';

const keys = {
  url: z.string().min(1).describe('The HTTP URL of the name node, or a comma-separated list of name nodes'),
  user: z.string().optional().describe('The user that the files belong to'),
  nameNodeTimeoutMs: z
    .int()
    .min(1)
    .max(3_600_000)
    .default(60_000)
    .describe('How long a name node may take to respond before the sink tries the next one, in milliseconds'),
  ...fileKeys,
};

/** The sink that writes files to HDFS through the WebHDFS REST API. */
export const hdfs = kindOf({
  keys,
  async open(settings, logger) {
    const urls = settings.url.split(',').map((url) => url.trim().replace(/\/+$/, ''));
    const objectStore = new HdfsObjectStore({
      urls,
      user: settings.user,
      nameNodeTimeoutMs: settings.nameNodeTimeoutMs,
    });
    await objectStore.check();
    return FileStore.open(objectStore, settings, logger);
  },
  preview: previewOf,
});
