import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type Odradek, string, text } from '../../../src/client/node.ts';
import { checkedSettings } from '../../../src/connectors/sinks/settings.ts';
import { Sink } from '../../../src/connectors/sinks/sink.ts';
import type { SinkPartition, SinkRecord, Store, Written } from '../../../src/connectors/sinks/store.ts';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { silentMeter } from '../../../src/core/platform/metrics/silent-meter.ts';
import { avro } from '../../../src/schemas/serdes/index.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';

/** An in-memory store that permanently rejects the values in `invalid`. */
class MemoryStore implements Store {
  readonly values: unknown[] = [];
  readonly invalid: readonly unknown[];
  /** The number of writes that fail before one succeeds. */
  failures = 0;
  /** The number of records to buffer before storing them. */
  holds = 1;
  readonly #held = new Map<number, SinkRecord[]>();

  constructor(invalid: readonly unknown[] = []) {
    this.invalid = invalid;
  }

  async write({ partition }: SinkPartition, records: readonly SinkRecord[]): Promise<Written> {
    if (this.failures-- > 0) throw new Error('the store is away');
    const wrong = records.find(({ typedValue }) => this.invalid.includes(typedValue?.value));
    const good = wrong ? records.filter(({ offset }) => offset < wrong.offset) : records;
    const held = [...(this.#held.get(partition) ?? []), ...good];
    if (wrong || held.length >= this.holds) this.#store(held.splice(0));
    this.#held.set(partition, held);
    const stored = held[0]?.offset ?? (wrong ?? good.at(-1) ?? { offset: -1 }).offset + 1;
    return wrong ? { stored, rejected: [{ source: wrong.source, reason: 'never' }] } : { stored };
  }

  async finish({ partition }: SinkPartition): Promise<Written> {
    const held = this.#held.get(partition) ?? [];
    const stored = (held.at(-1)?.offset ?? -1) + 1;
    this.#store(held.splice(0));
    return { stored };
  }

  async drop({ partition }: SinkPartition): Promise<void> {
    this.#held.delete(partition);
  }

  async close(): Promise<void> {}

  #store(records: readonly SinkRecord[]): void {
    this.values.push(...records.map(({ typedValue }) => typedValue?.value));
  }
}

describe('a sink', () => {
  let cluster: TestCluster;
  let client: Odradek;
  let topics = 0;

  beforeAll(async () => {
    cluster = await startCluster();
    client = cluster.client();
  });
  afterAll(() => cluster?.stop());

  const start = (store: Store, topic: string, more: object = {}) => {
    const settings = checkedSettings({}, { topics: topic, group: `to-${topic}`, ...more });
    const sink = new Sink(settings, { client, store, logger: silentLogger, meter: silentMeter });
    return { sink, done: sink.run() };
  };

  async function topicWith(values: readonly string[]): Promise<string> {
    const topic = `topic-${topics++}`;
    await client.admin().createTopic({ name: topic });
    await client.producer().sendMany(values.map((value) => ({ topic, value })));
    return topic;
  }

  const committed = async (topic: string) =>
    (await client.admin().fetchOffsets(`to-${topic}`)).map(({ offset }) => offset);

  test('stores each record exactly once and in order, and resumes after a restart', async () => {
    const topic = await topicWith(['1', '2']);
    const store = new MemoryStore();
    const first = start(store, topic);
    await expect.poll(() => store.values).toEqual([1, 2]);
    first.sink.stop();
    await first.done;
    await client.producer().send({ topic, value: '3' });
    const second = start(store, topic);
    await expect.poll(() => store.values).toEqual([1, 2, 3]);
    second.sink.stop();
    await second.done;
    expect(await committed(topic)).toEqual([3]);
  });

  test('a store finds the metadata that it committed', async () => {
    const topic = await topicWith(['1', '2']);
    const found: unknown[] = [];
    const store: Store = {
      async position({ metadata }) {
        found.push(metadata);
        return undefined;
      },
      async write(partition) {
        await partition.commit(1, 'the second is on its way');
        throw new Error('the store is away');
      },
      async close() {},
    };
    await expect(start(store, topic, { retryMs: 0 }).done).rejects.toThrow('away');
    await expect(start(store, topic, { retryMs: 0 }).done).rejects.toThrow('away');
    expect([found, await committed(topic)]).toEqual([[null, 'the second is on its way'], [1]]);
  });

  test('retries while the store is unavailable, and fails after retryMs', async () => {
    const topic = await topicWith(['1']);
    const store = new MemoryStore();
    store.failures = 2;
    const { sink, done } = start(store, topic);
    await expect.poll(() => store.values).toEqual([1]);
    sink.stop();
    await done;
    store.failures = Number.POSITIVE_INFINITY;
    await client.producer().send({ topic, value: '2' });
    await expect(start(store, topic, { retryMs: 1 }).done).rejects.toMatchObject({
      code: 'STORE_UNAVAILABLE',
      message: 'the store is away',
    });
    expect(await committed(topic)).toEqual([1]);
  });

  test('sends rejected records to the dead-letter topic exactly once, and continues', async () => {
    const topic = await topicWith(['1', 'no JSON', '2', '3', '4']);
    const store = new MemoryStore([3]);
    store.holds = 100;
    const { sink, done } = start(store, topic, { deadLetterTopic: `${topic}-dead` });
    await expect.poll(() => committed(topic)).toEqual([4]);
    sink.stop();
    await done;
    expect(store.values).toEqual([1, 2, 4]);
    const dead = client.consumer({
      value: string,
      isolationLevel: 'read_committed',
      autoOffsetReset: 'earliest',
    });
    await dead.assign([{ topic: `${topic}-dead`, partition: 0 }]);
    const letters = [];
    while (letters.length < 2) letters.push(...(await dead.poll()));
    expect(letters.map(({ value }) => value)).toEqual(['no JSON', '3']);
    const headers = letters[1]?.headers.map(({ key, value }) => [key, text(value)]);
    expect(headers).toContainEqual(['__connect.errors.offset', '3']);
    expect(headers).toContainEqual(['__connect.errors.exception.message', 'never']);
    await dead.close();
  });

  test('flushes buffered records before a dead letter commits a later offset', async () => {
    const topic = await topicWith(['1', 'no JSON']);
    const store = new MemoryStore();
    store.holds = 100;
    const { sink, done } = start(store, topic, { deadLetterTopic: `${topic}-dead` });
    await expect.poll(() => committed(topic)).toEqual([2]);
    expect(store.values).toEqual([1]);
    sink.stop();
    await done;
  });

  test('partitions may reject records at the same time', async () => {
    const topic = `topic-${topics++}`;
    await client.admin().createTopic({ name: topic, partitions: 4 });
    const all = Array.from({ length: 40 }, (_, n) => ({ topic, value: `no JSON ${n}`, partition: n % 4 }));
    await client.producer().sendMany(all);
    const { sink, done } = start(new MemoryStore(), topic, { deadLetterTopic: `${topic}-dead` });
    await expect.poll(() => committed(topic)).toEqual([10, 10, 10, 10]);
    sink.stop();
    await done;
    const [end] = await client.admin().listOffsets([{ topic: `${topic}-dead`, partition: 0 }], 'latest');
    // Each transaction adds a commit marker.
    expect(end?.offset).toBe(40 + 4);
  });

  test('reads values by their schemas, from the first record on', async () => {
    const topic = await topicWith([]);
    const registry = `${cluster.node(1).url.replace('ws', 'http')}/registry`;
    const value = avro({
      registry,
      schema: { type: 'record', name: 'Bill', fields: [{ name: 'cents', type: 'long' }] },
    });
    await client.producer({ value }).send({ topic, value: { cents: 350 } });
    const store = new MemoryStore();
    const { sink, done } = start(store, topic, { values: 'schema', registry });
    await expect.poll(() => store.values).toEqual([new Map([['cents', 350]])]);
    sink.stop();
    await done;
  });

  test('without a dead-letter topic, fails at the first rejected record and identifies it', async () => {
    const topic = await topicWith(['1', 'no JSON', '2']);
    const store = new MemoryStore();
    await expect(start(store, topic).done).rejects.toMatchObject({
      code: 'RECORD_REJECTED',
      message: expect.stringContaining(`${topic}-0 at offset 1`),
    });
    expect([store.values, await committed(topic)]).toEqual([[1], [1]]);
  });
});

test('an invalid config is rejected with a list of all wrong keys', () => {
  expect(() => checkedSettings({}, { topic: 'orders', topics: [], values: 'xml' })).toThrow(
    /topics.*group is missing.*values.*topic is an unknown key; did you mean topics\?/,
  );
});
