/** Drives the PostgreSQL store as the sink does, and reads back what PostgreSQL has. */
import pg from 'pg';
import { afterAll, beforeAll } from 'vitest';
import { postgres } from '../../../src/connectors/sinks/postgres/index.ts';
import { checkedSettings } from '../../../src/connectors/sinks/settings.ts';
import type { SinkPartition, SinkRecord, Store } from '../../../src/connectors/sinks/store.ts';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { Postgres } from '../../counterparts/postgres.ts';
import { sinkRecord } from './records.ts';

/** A value, or a key and a value. */
export type Given = string | readonly [key: string | Uint8Array | null, value: string | null];

const partition: SinkPartition = {
  topic: 'orders',
  partition: 0,
  topicId: 'id-of-orders',
  metadata: null,
  commit: () => Promise.reject(new Error('this store keeps its own position')),
};

export class TableWriter {
  readonly #store: Store;
  readonly #forms: Parameters<typeof sinkRecord>[1];
  #offset = 0;

  constructor(store: Store, forms: Parameters<typeof sinkRecord>[1]) {
    this.#store = store;
    this.#forms = forms;
  }

  /** Writes one batch, and returns the reasons of its rejected records. */
  async write(...given: readonly Given[]): Promise<string[]> {
    const records = given.map((each) => {
      const [key, value] = typeof each === 'string' ? [null, each] : each;
      return sinkRecord({ offset: this.#offset++, key, value }, this.#forms);
    });
    return [...(await this.writeRecords(records)).values()];
  }

  /** Writes one batch, and returns the reasons of its rejected records by offset. */
  async writeRecords(records: readonly SinkRecord[]): Promise<Map<number, string>> {
    const reasons = new Map<number, string>();
    for (let rest = records; rest.length > 0;) {
      const { stored, rejected = [] } = await this.#store.write(
        { ...partition, topic: rest[0]?.topic ?? '' },
        rest,
      );
      for (const { source, reason } of rejected) reasons.set(source.offset, reason);
      rest = rest.filter(({ offset }) => offset >= stored);
    }
    return reasons;
  }

  close(): Promise<void> {
    return this.#store.close();
  }
}

/** Starts one server per test file. Its time zone is not UTC, to expose conversions that depend on it. */
export function usePostgres() {
  let server: Postgres;
  let client: pg.Client;
  let writers: TableWriter[] = [];
  let groups = 0;
  const closeWriters = async (): Promise<void> => {
    await Promise.all(writers.map((writer) => writer.close()));
    writers = [];
  };
  beforeAll(async () => {
    server = await Postgres.start();
    client = new pg.Client({ connectionString: server.url, types: { getTypeParser: () => String } });
    await client.connect();
    await client.query("ALTER DATABASE postgres SET timezone = 'Asia/Kathmandu'; SET timezone = 'UTC'");
  });
  afterAll(async () => {
    await closeWriters();
    await client?.end();
    await server?.stop();
  });
  return {
    url: (): string => server.url,
    psql: (text: string, url: string): Promise<string[]> => server.sql(text, url),
    /** The rows of the last statement, with `|` between columns. */
    async sql(text: string, values: unknown[] = []): Promise<string[]> {
      const result = [await client.query({ text, values, rowMode: 'array' })].flat().at(-1);
      return (result?.rows ?? []).map((row) => row.map((cell) => cell ?? 'NULL').join('|'));
    },
    /** Closes the earlier writers. */
    async writer(config: object): Promise<TableWriter> {
      await closeWriters();
      const common = { topics: 'orders', group: `group-${groups++}`, url: server.url };
      const settings = checkedSettings(postgres.keys, { ...common, ...config });
      const store = await postgres.open(settings, silentLogger);
      await store.position?.(partition);
      const writer = new TableWriter(store, settings as Parameters<typeof sinkRecord>[1]);
      writers.push(writer);
      return writer;
    },
  };
}
