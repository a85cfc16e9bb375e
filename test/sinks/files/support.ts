import { buffer } from 'node:stream/consumers';
import { gunzipSync } from 'node:zlib';
import { jsonLines } from '../../../src/sinks/files/json-lines.ts';
import type { FileSettings } from '../../../src/sinks/files/partition-files.ts';
import type { Metadata, Place } from '../../../src/sinks/files/place.ts';
import type { ScratchFile } from '../../../src/sinks/files/scratch-file.ts';
import { FileStore } from '../../../src/sinks/files/store.ts';
import type { SinkPartition, SinkRecord } from '../../../src/sinks/store.ts';

interface StoredFile {
  readonly text: string;
  readonly metadata: Metadata;
}

/** Files in memory. */
export class MemoryPlace implements Place {
  readonly files = new Map<string, StoredFile>();
  /** How many of the next calls fail. */
  failures = 0;
  /** The next file is created, but the answer is lost. */
  losesAnswer = false;
  /** While it is set, files wait for it before they are created. */
  gate: Promise<void> | undefined;

  async create(name: string, content: ScratchFile, metadata: Metadata): Promise<boolean> {
    await this.gate;
    if (this.failures > 0) {
      this.failures--;
      throw new Error('the place is away');
    }
    if (this.files.has(name)) return false;
    const bytes = await buffer(content.read());
    const text = name.endsWith('.gz') ? gunzipSync(bytes).toString() : bytes.toString();
    this.files.set(name, { text, metadata });
    if (!this.losesAnswer) return true;
    this.losesAnswer = false;
    throw new Error('the connection ended');
  }

  async metadata(name: string): Promise<Metadata | undefined> {
    return this.files.get(name)?.metadata;
  }

  async *list(directory: string): AsyncGenerator<string> {
    yield* [...this.files.keys()].filter((name) => name.startsWith(directory)).sort();
  }

  async close(): Promise<void> {}

  /** The names, without the folders above the topic's, and the texts. */
  get texts(): Record<string, string> {
    return Object.fromEntries(
      Array.from(this.files, ([name, { text }]) => [name.replace(/^topics\//, ''), text]),
    );
  }
}

/** The offsets of a group, as far as stores see them. */
export class Group {
  offset = 0;
  metadata: string | null = null;
  #owner = 0;

  /** Gives the partition to another process: the one before can commit no more. */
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

export function recordOf(
  offset: number,
  timestamp = at('08:00:00'),
  value: unknown = { n: offset },
): SinkRecord {
  const bytes = value === null ? null : Buffer.from(JSON.stringify(value));
  const source = {
    topic: 'orders',
    partition: 0,
    offset,
    timestamp,
    key: null,
    value: bytes,
    headers: [],
    leaderEpoch: 0,
  };
  return { ...source, value, source };
}

export const recordsOf = (from: number, to: number, timestamp?: number): SinkRecord[] =>
  Array.from({ length: to - from }, (_, index) => recordOf(from + index, timestamp));

/** A process with a sink: files of JSON lines, the value alone. */
export function storeOn(place: Place, settings: Partial<FileSettings> = {}): FileStore {
  const format = jsonLines({ values: 'json', content: 'value' }, 'none');
  const common = {
    group: 'archive',
    folder: 'topics',
    timeFolders: 'none',
    fileBytes: 1e6,
    fileMs: 1e6,
  } as const;
  return new FileStore(place, format, { ...common, ...settings });
}
