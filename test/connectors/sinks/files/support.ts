import { buffer } from 'node:stream/consumers';
import type { ScratchFile } from '../../../../src/connectors/sinks/files/scratch-file.ts';
import { type FileSinkSettings, fileKeys } from '../../../../src/connectors/sinks/files/settings.ts';
import { FileStore } from '../../../../src/connectors/sinks/files/store.ts';
import type { Metadata, WriteOnceStore } from '../../../../src/connectors/sinks/files/write-once-store.ts';
import { checkedSettings } from '../../../../src/connectors/sinks/settings.ts';
import type { SinkPartition, SinkRecord } from '../../../../src/connectors/sinks/store.ts';
import { silentLogger } from '../../../../src/core/client/cluster/rpc.ts';
import type { Logger } from '../../../../src/core/platform/ports.ts';
import { sinkRecord } from '../records.ts';

interface StoredFile {
  readonly bytes: Buffer;
  readonly metadata: Metadata;
}

/** An in-memory object store. */
export class MemoryObjectStore implements WriteOnceStore {
  readonly files = new Map<string, StoredFile>();
  /** The number of upcoming calls that fail. */
  failures = 0;
  /** The next file is created, but the response is lost. */
  losesResponse = false;
  /** If set, uploads wait for this promise. */
  gate: Promise<void> | undefined;

  async create(name: string, content: ScratchFile, metadata: Metadata): Promise<boolean> {
    await this.gate;
    if (this.failures > 0) {
      this.failures--;
      throw new Error('the place is away');
    }
    if (this.files.has(name)) return false;
    this.files.set(name, { bytes: await buffer(content.read()), metadata });
    if (!this.losesResponse) return true;
    this.losesResponse = false;
    throw new Error('the connection ended');
  }

  async metadata(name: string): Promise<Metadata | undefined> {
    return this.files.get(name)?.metadata;
  }

  async tail(name: string, length: number): Promise<Buffer> {
    return this.files.get(name)?.bytes.subarray(-length) ?? Buffer.alloc(0);
  }

  async *list(directory: string): AsyncGenerator<string> {
    yield* [...this.files.keys()].filter((name) => name.startsWith(directory)).sort();
  }

  async remove(name: string): Promise<void> {
    this.files.delete(name);
  }

  async close(): Promise<void> {}

  /** The text of each file, by its path without the common prefix. */
  get texts(): Record<string, string> {
    return Object.fromEntries(
      Array.from(this.files, ([name, { bytes }]) => [name.replace(/^topics\//, ''), bytes.toString()]),
    );
  }
}

/** A fake consumer group that holds one committed offset. */
export class Group {
  offset = 0;
  metadata: string | null = null;
  #owner = 0;

  /** Assigns the partition to a new owner, and fences the previous one. */
  partition(topicId = 'first'): SinkPartition {
    const owner = ++this.#owner;
    return {
      topic: 'orders',
      partition: 0,
      topicId,
      metadata: this.metadata,
      commit: async (offset, metadata) => {
        if (owner !== this.#owner) throw new Error('the partition is another process’s');
        Object.assign(this, { offset, metadata });
      },
    };
  }
}

export const at = (time: string): number => Date.parse(`2026-12-24T${time}Z`);

export const recordOf = (offset: number, timestamp = at('08:00:00')): SinkRecord =>
  sinkRecord({ offset, timestamp, value: `{"n":${offset}}` });

export const jsonRecords = (...values: (string | null)[]): SinkRecord[] =>
  values.map((value, offset) => sinkRecord({ offset, value }));

export const recordsOf = (from: number, to: number, timestamp?: number): SinkRecord[] =>
  Array.from({ length: to - from }, (_, index) => recordOf(from + index, timestamp));

export type Config = Partial<FileSinkSettings>;

export const settingsOf = (config: Config): FileSinkSettings =>
  checkedSettings(fileKeys, {
    topics: 'orders',
    group: 'archive',
    timeFolders: 'none',
    compression: 'none',
    ...config,
  });

/** Creates the store of one sink process. By default it writes values as uncompressed JSON Lines. */
export const storeOn = (
  objectStore: WriteOnceStore,
  config: Config = {},
  logger: Logger = silentLogger,
): FileStore => new FileStore(objectStore, settingsOf(config), logger);

interface Archived {
  readonly objectStore: MemoryObjectStore;
  /** The rejection reasons by offset. */
  readonly rejected: Record<number, string>;
}

/** Writes batches as a sink with a dead-letter topic does, and shuts down. */
export async function archived(
  batches: readonly (readonly SinkRecord[])[],
  config: Config = {},
  objectStore = new MemoryObjectStore(),
  logger: Logger = silentLogger,
): Promise<Archived> {
  const [store, partition] = [storeOn(objectStore, config, logger), new Group().partition()];
  const rejected: Record<number, string> = {};
  for (let rest of batches)
    while (rest.length > 0) {
      const written = await store.write(partition, rest);
      for (const { source, reason } of written.rejected ?? []) rejected[source.offset] = reason;
      rest = written.rejected?.length ? rest.filter(({ offset }) => offset >= written.stored) : [];
    }
  await store.finish(partition);
  await store.close();
  return { objectStore, rejected };
}
