/** What a `TestDriver` leaves to the next version of its topology: the records of its topics, and its state. */

import { TopologyError } from '../errors.ts';
import type { OutputRead, RawRecord, StoreSpec, ViewHost } from '../topology/types.ts';

interface Changelog {
  readonly signature: string;
  /** The compacted records of each partition. */
  readonly partitions: Map<string, Uint8Array>[];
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
  /** The records of input and output topics. */
  readonly #logs: Map<string, RawRecord[]>;
  /** The number of records of each topic that have been processed. */
  readonly #positions: Map<string, number>;
  readonly #changelogs: Map<string, Changelog>;
  readonly #stores = new Set<string>();
  /** The stores of the topology that ran last. */
  #current: ReadonlySet<string>;
  readonly #reads = new Set<OutputRead>();

  constructor(
    options: { partitions: number; views: boolean; skips: boolean; reset: boolean },
    previous: TestTopics | undefined,
  ) {
    const kept = options.reset ? undefined : previous;
    if (previous && previous.#partitions !== options.partitions)
      throw new TopologyError('a driver must have as many partitions as the previous one');
    this.isOn = options.views;
    this.stopsOnError = !options.skips;
    this.#partitions = options.partitions;
    this.#resets = (previous ? previous.#resets : 0) + Number(options.reset);
    this.offsets = new Map(previous?.offsets);
    this.clocks = new Map(kept?.clocks);
    this.#logs = new Map([...(previous ? previous.#logs : [])].map(([topic, log]) => [topic, [...log]]));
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
    const log = this.#logs.get(record.topic) ?? [];
    this.#logs.set(record.topic, log);
    log.push(record);
    if (isProcessed) this.#positions.set(record.topic, log.length);
  }

  recordsOf(topic: string): readonly RawRecord[] {
    return this.#logs.get(topic) ?? [];
  }

  /** Returns the records that no previous driver has processed. */
  takeBacklog(topic: string): readonly RawRecord[] {
    const backlog = this.recordsOf(topic).slice(this.#positions.get(topic) ?? 0);
    this.#positions.set(topic, this.recordsOf(topic).length);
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
