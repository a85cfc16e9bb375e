import { SinkError } from '../../../src/connectors/sinks/errors.ts';
import type { SinkPartition, SinkRecord, Store, Written } from '../../../src/connectors/sinks/store.ts';

export type Failure = 'before' | 'after' | 'end';

/** An in-memory database shared by several sinks. It stores records and their next offset atomically. */
export class SharedData {
  readonly values: unknown[] = [];
  readonly positions = new Map<string, number>();
  /**
   * Failures to inject into the next calls, before or after they take effect. `end` is fatal to the calling
   * sink.
   */
  failures: Failure[] = [];
  /** The number of records to buffer before storing them. */
  holds = 1;

  /** Runs one change. As with a lost connection, the caller may not learn that it was made. */
  async change<T>(change: () => T): Promise<T> {
    const failure = this.failures.shift();
    if (failure === 'end') throw new SinkError('STORE_REFUSES', 'the store denies access');
    if (failure === 'before') throw new Error('the store is away');
    const result = change();
    if (failure === 'after') throw new Error('the response was lost');
    return result;
  }
}

/** The store of one sink process. It rejects negative numbers. */
export class SharedStore implements Store {
  readonly #data: SharedData;
  readonly #known = new Map<string, number | undefined>();
  readonly #held = new Map<string, SinkRecord[]>();

  constructor(data: SharedData) {
    this.#data = data;
  }

  position(partition: SinkPartition): Promise<number | undefined> {
    const key = keyOf(partition);
    return this.#data.change(() => {
      this.#known.set(key, this.#data.positions.get(key));
      return this.#known.get(key);
    });
  }

  async write(partition: SinkPartition, records: readonly SinkRecord[]): Promise<Written> {
    const wrong = records.find(({ typedValue }) => Number(typedValue?.value) < 0);
    const good = wrong ? records.filter(({ offset }) => offset < wrong.offset) : records;
    const held = [...(this.#held.get(keyOf(partition)) ?? []), ...good];
    if (!wrong && held.length < this.#data.holds) {
      this.#held.set(keyOf(partition), held);
      return { stored: held[0]?.offset ?? 0 };
    }
    const written = await this.#store(partition, held);
    if (!wrong || written.isOvertaken) return written;
    return { stored: wrong.offset + 1, rejected: [{ source: wrong.source, reason: 'negative' }] };
  }

  finish(partition: SinkPartition): Promise<Written> {
    return this.#store(partition, this.#held.get(keyOf(partition)) ?? []);
  }

  async drop(partition: SinkPartition): Promise<void> {
    this.#held.delete(keyOf(partition));
  }

  async close(): Promise<void> {}

  async #store(partition: SinkPartition, records: readonly SinkRecord[]): Promise<Written> {
    const key = keyOf(partition);
    const stored = (records.at(-1)?.offset ?? -1) + 1;
    if (stored === 0) return { stored };
    const { positions, values } = this.#data;
    const before = this.#known.get(key);
    const isMine = await this.#data.change(() => {
      if (positions.get(key) !== before) return false;
      positions.set(key, stored);
      values.push(...records.map(({ typedValue }) => typedValue?.value));
      return true;
    });
    if (!isMine) return { stored: (await this.position(partition)) ?? 0, isOvertaken: true };
    this.#known.set(key, stored);
    this.#held.delete(key);
    return { stored };
  }
}

const keyOf = ({ topicId, partition }: SinkPartition): string => `${topicId}/${partition}`;
