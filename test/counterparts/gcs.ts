/** A temporary Google Cloud Storage server (gcp-storage-emulator) with one bucket, on a free local port. */
import { resolve } from 'node:path';
import { pythonWith } from '../compat/client-packages.ts';
import { Servers } from './servers.ts';

const python = pythonWith('gcp-storage-emulator', '2026.7.19', 'gcp_storage_emulator');
const LISTENING = /listening on (\d+)\./;

/** Keeps Google's SDK from looking for a metadata server or a project. */
export const GCS_ENV = { METADATA_SERVER_DETECTION: 'none', GOOGLE_CLOUD_PROJECT: 'test' };
Object.assign(process.env, GCS_ENV);

export const hasGcs = python !== undefined;

export class Gcs extends Servers {
  readonly bucket = 'archive';
  endpoint = '';

  /** The emulator as it is published overwrites objects despite `ifGenerationMatch`. */
  static async start(variant: 'preconditions' | 'as-published' = 'preconditions'): Promise<Gcs> {
    if (python === undefined) throw new Error('gcp-storage-emulator is not installed');
    const gcs = new Gcs();
    gcs.spawn(python, [resolve('test/counterparts/gcs-emulator.py'), gcs.bucket, variant]);
    await gcs.untilLogged(LISTENING);
    gcs.endpoint = `http://127.0.0.1:${LISTENING.exec(gcs.log)?.[1]}`;
    return gcs;
  }

  /** Returns all objects with the given prefix, sorted by name. */
  async objects(prefix = ''): Promise<{ readonly name: string; readonly bytes: Buffer }[]> {
    const response = await fetch(`${this.endpoint}/storage/v1/b/${this.bucket}/o?prefix=${prefix}`);
    const { items = [] } = (await response.json()) as { items?: { name: string }[] };
    const objects = [];
    for (const name of items.map((item) => item.name).sort()) {
      const media = await fetch(
        `${this.endpoint}/download/storage/v1/b/${this.bucket}/o/${encodeURIComponent(name)}?alt=media`,
      );
      objects.push({ name, bytes: Buffer.from(await media.arrayBuffer()) });
    }
    return objects;
  }
}
