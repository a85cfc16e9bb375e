/** What a `TestDriver` leaves to the next version of its topology: the records of its topics, and its state. */

import { TopologyError } from '../errors.ts';
import type { OutputRead, RawRecord, StoreSpec, ViewHost } from '../topology/types.ts';

interface Changelog {
  readonly signature: string;
  /** The compacted records of each partition. */
  readonly partitions: Map<string, Uint8Array>[];
}

interface Log {
  /** The number of records before `records` that a driver without `keepRecords` has discarded. */
  discarded: number;
  records: RawRecord[];
}

export class TestTopics implements ViewHost {
  readonly isOn: boolean;
  readonly stopsOnError: boolean;
  /** The next offset of each partition. */
  readonly offsets: Map<string, number>;
  /** The clocks that each task has saved with the offsets of an input partition. */
  readonly clocks: Map<string, string | undefined>;
  readonly #partitions: number;
  readonly #resets: number;
  readonly #keepsRecords: boolean;
  /** The records of input and output topics. */
  readonly #logs: Map<string, Log>;
  /** The number of records of each topic that have been processed. */
  readonly #positions: Map<string, number>;
  readonly #changelogs: Map<string, Changelog>;
  readonly #stores = new Set<string>();
  /** The stores of the topology that ran last. */
  #current: ReadonlySet<string>;
  readonly #reads = new Set<OutputRead>();

  constructor(
    options: {
      partitions: number;
      views: boolean;
      skips: boolean;
      reset: boolean;
      keepRecords?: boolean | undefined;
    },
    previous: TestTopics | undefined,
  ) {
    const kept = options.reset ? undefined : previous;
    if (previous && previous.#partitions !== options.partitions)
      throw new TopologyError('a driver must have as many partitions as the previous one');
    this.isOn = options.views;
    this.stopsOnError = !options.skips;
    this.#partitions = options.partitions;
    this.#resets = (previous ? previous.#resets : 0) + Number(options.reset);
    this.#keepsRecords =
      options.keepRecords ?? (options.views || (previous ? previous.#keepsRecords : false));
    this.offsets = new Map(previous?.offsets);
    this.clocks = new Map(kept?.clocks);
    this.#logs = new Map(
      [...(previous ? previous.#logs : [])].map(([topic, log]) => [
        topic,
        { ...log, records: [...log.records] },
      ]),
    );
    this.#positions = new Map(kept ? kept.#positions : []);
    this.#current = kept ? kept.#stores : this.#stores;
    this.#changelogs = new Map(
      [...(kept ? kept.#changelogs : [])].map(([topic, { signature, partitions }]) => [
        topic,
        { signature, partitions: partitions.map((rows) => new Map(rows)) },
      ]),
    );
  }

  /** @throws TopologyError if the store has state that was written under another definition */
  changelogOf({ name, signature, changelog }: StoreSpec, partition: number): Map<string, Uint8Array> {
    let found = this.#changelogs.get(changelog.name);
    if (found?.signature !== signature) {
      if (found?.partitions.some((rows) => rows.size > 0))
        throw new TopologyError(
          `the store "${name}" is now defined as ${signature}, but its state was written for ${found.signature}; give it a new name, or reset`,
        );
      found = { signature, partitions: Array.from({ length: this.#partitions }, () => new Map()) };
      this.#changelogs.set(changelog.name, found);
    }
    this.#stores.add(name);
    return (found as Changelog).partitions[partition];
  }

  append(record: RawRecord, isProcessed: boolean): void {
    const log = this.#logs.get(record.topic) ?? { discarded: 0, records: [] };
    this.#logs.set(record.topic, log);
    log.records.push(record);
    if (isProcessed) this.#positions.set(record.topic, log.discarded + log.records.length);
    if (!this.#keepsRecords) log.discarded += log.records.splice(0).length;
  }

  /** @throws TopologyError if some of the records from this position on were not kept */
  recordsOf(topic: string, from = 0): readonly RawRecord[] {
    const { discarded, records } = this.#logs.get(topic) ?? { discarded: 0, records: [] };
    if (from < discarded)
      throw new TopologyError(
        `the topology must read the earlier records of the topic ${JSON.stringify(topic)}, but they were not kept; ` +
          'create each driver that has received or written them with keepRecords: true',
      );
    return records.slice(from - discarded);
  }

  /** Returns the records that no previous driver has processed. */
  takeBacklog(topic: string): readonly RawRecord[] {
    const position = this.#positions.get(topic) ?? 0;
    const backlog = this.recordsOf(topic, position);
    this.#positions.set(topic, position + backlog.length);
    return backlog;
  }

  /** Notes that the stores have been committed by this driver's topology. */
  onCommitted(): void {
    this.#current = this.#stores;
  }

  /** Serves the requests of `readOutput`, and returns true if there were any. Call it when all records are processed. */
  serveReads(): boolean {
    const reads = [...this.#reads];
    this.#reads.clear();
    for (const { topic, visit, end } of reads) {
      for (const record of this.recordsOf(topic)) visit(record);
      end();
    }
    return reads.length > 0;
  }

  generationOf(store: string): string {
    return `${store}/${this.#resets}`;
  }

  isCurrent(store: string): boolean {
    return this.#current.has(store);
  }

  readOutput(read: OutputRead): () => void {
    this.#reads.add(read);
    return () => this.#reads.delete(read);
  }
}
