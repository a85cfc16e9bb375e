/** Writes, reads and caches manifests. A manifest is one encoded record, followed by its CRC-32C. */

import { RecordCodec } from '../../cluster/metadata/record-codec.ts';
import type { RecordIn } from '../../cluster/metadata/section.ts';
import type { RemoteEntry } from '../../cluster/metadata/sections/remote-logs.ts';
import { asError } from '../../platform/as-error.ts';
import { assert } from '../../platform/assert.ts';
import { LruMap } from '../../platform/lru-map.ts';
import { crc32c } from '../../protocol/bytes/crc32c.ts';
import { FEATURE_LEVEL } from '../../protocol/feature-levels.ts';
import { remoteEntry } from '../../protocol/messages/alter-remote-log.ts';
import { array, string, struct } from '../../protocol/schema.ts';
import { corruptObject, type ObjectStore } from '../object-store/object-store.ts';
import { type ChildrenOf, summaryOf } from './entry-tree.ts';
import { nameOf } from './object-names.ts';

/** The record id is the version of the format. */
const FORMATS = { Manifest: { id: 1, fields: struct({ id: string(), entries: array(remoteEntry) }) } };
const codec = new RecordCodec<RecordIn<typeof FORMATS>>(FORMATS);
const CRC_BYTES = 4;
/** A loaded manifest occupies about 3 kB. */
const CACHED_MAX = 8192;

/** The manifests of all partitions, with a cache of the most recently used ones. */
export class Manifests {
  readonly #store: ObjectStore;
  readonly #signal: AbortSignal | undefined;
  readonly #cache = new LruMap<string, Promise<readonly RemoteEntry[]>>(CACHED_MAX);

  constructor(store: ObjectStore, signal?: AbortSignal) {
    this.#store = store;
    this.#signal = signal;
  }

  /** Stores contiguous entries of one level, and returns the entry that replaces them. */
  async write(prefix: string, id: string, entries: readonly RemoteEntry[]): Promise<RemoteEntry> {
    const [first, last] = [entries[0], entries.at(-1)];
    assert(first && last && first.level === last.level, 'a manifest lists entries of one level');
    const body = codec.encode([{ type: 'Manifest', id, entries }], FEATURE_LEVEL.tieredStorage);
    const bytes = new Uint8Array(body.length + CRC_BYTES);
    bytes.set(body);
    new DataView(bytes.buffer).setUint32(body.length, crc32c(body));
    const manifest = {
      level: first.level + 1,
      id,
      baseOffset: first.baseOffset,
      endOffset: last.endOffset,
      objectBytes: bytes.length,
      ...summaryOf(entries),
    };
    await this.#store.put(nameOf(prefix, manifest), bytes, { signal: this.#signal });
    return manifest;
  }

  /** Returns the loader for the manifests of one partition. It rejects with `ObjectStoreError`. */
  under(prefix: string): ChildrenOf {
    return (manifest) => {
      const name = nameOf(prefix, manifest);
      const cached = this.#cache.get(name);
      if (cached) return cached;
      const entries = this.#load(name, manifest).catch((error: unknown) => {
        this.#cache.delete(name);
        throw error;
      });
      this.#cache.set(name, entries);
      return entries;
    };
  }

  async #load(name: string, { id, objectBytes }: RemoteEntry): Promise<readonly RemoteEntry[]> {
    const range = { position: 0, length: objectBytes + 1 };
    const bytes = await this.#store.get(name, { range, signal: this.#signal });
    if (bytes.length !== objectBytes) throw corruptObject(name, `its size is not ${objectBytes} bytes`);
    const body = bytes.subarray(0, -CRC_BYTES);
    if (new DataView(bytes.buffer, bytes.byteOffset).getUint32(body.length) !== crc32c(body) >>> 0)
      throw corruptObject(name, 'its checksum does not match');
    try {
      const [manifest] = codec.decode(body);
      if (manifest?.id === id) return manifest.entries;
    } catch (error) {
      throw corruptObject(name, asError(error).message);
    }
    throw corruptObject(name, 'it has the content of another manifest');
  }
}
