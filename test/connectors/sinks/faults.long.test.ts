import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type Odradek, string } from '../../../src/client/node.ts';
import { checkedSettings } from '../../../src/connectors/sinks/settings.ts';
import { Sink } from '../../../src/connectors/sinks/sink.ts';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { silentMeter } from '../../../src/core/platform/metrics/silent-meter.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';
import { type Failure, SharedData, SharedStore } from './shared-store.ts';

const PARTITIONS = 2;

let cluster: TestCluster;
let client: Odradek;
let runs = 0;

beforeAll(async () => {
  cluster = await startCluster();
  client = cluster.client();
});
afterAll(() => cluster?.stop());

const step = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({ kind: fc.constant('produce'), records: fc.integer({ min: 1, max: 8 }) }),
  },
  {
    weight: 3,
    arbitrary: fc.record({
      kind: fc.constant('fail'),
      failures: fc.array(fc.constantFrom('before', 'after', 'end'), { minLength: 1, maxLength: 3 }),
    }),
  },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('hold'), holds: fc.integer({ min: 1, max: 30 }) }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constantFrom('start', 'stop') }) },
) as fc.Arbitrary<Step>;
const history = fc.array(step, { minLength: 3, maxLength: 12 });
const mode = fc.constantFrom('stop', 'pause');

type Step =
  | { readonly kind: 'produce'; readonly records: number }
  | { readonly kind: 'fail'; readonly failures: Failure[] }
  | { readonly kind: 'hold'; readonly holds: number }
  | { readonly kind: 'start' }
  | { readonly kind: 'stop' };

/** The store rejects every fifth record, and every seventh is invalid JSON. */
const nthValue = (n: number): string => (n % 7 === 6 ? `no JSON ${n}` : String(n % 5 === 4 ? -n : n));

test('each record is stored or rejected exactly once despite failures, rebalances and restarts', {
  timeout: 240_000,
}, async () => {
  await fc.assert(
    fc.property(history, mode, async (steps, onFailure) => {
      const topic = `faults-${runs++}`;
      await client.admin().createTopic({ name: topic, partitions: PARTITIONS });
      const data = new SharedData();
      const settings = checkedSettings(
        {},
        { topics: topic, group: topic, deadLetterTopic: `${topic}-dead`, batchRecords: 5, onFailure },
      );
      const sinks: { readonly sink: Sink; readonly done: Promise<void> }[] = [];
      const start = () => {
        const ports = { client, store: new SharedStore(data), logger: silentLogger, meter: silentMeter };
        const sink = new Sink(settings, ports);
        sinks.push({ sink, done: sink.run().catch(() => {}) });
      };
      const stop = async () => {
        const first = sinks.shift();
        first?.sink.stop();
        await first?.done;
      };
      const sent: string[] = [];
      const producer = client.producer();
      start();
      for (const each of steps) {
        if (each.kind === 'fail') data.failures = [...each.failures];
        else if (each.kind === 'hold') data.holds = each.holds;
        else if (each.kind === 'start') start();
        else if (each.kind === 'stop') await stop();
        else {
          const values = Array.from({ length: each.records }, (_, i) => nthValue(sent.length + i));
          sent.push(...values);
          const records = values.map((value, i) => ({ topic, value, partition: i % PARTITIONS }));
          await producer.sendMany(records);
        }
      }
      if (onFailure === 'stop') data.failures = data.failures.filter((failure) => failure !== 'end');
      start();
      const isGood = (value: string) => /^\d+$/.test(value);
      const good = sent.filter(isGood).map(Number);
      const bad = sent.filter((value) => !isGood(value));
      data.holds = 1;
      const letters = () => (bad.length > 0 ? read(`${topic}-dead`) : []);
      await expect
        .poll(async () => data.values.length + (await letters()).length, { timeout: 60_000 })
        .toBeGreaterThanOrEqual(sent.length);
      while (sinks.length > 0) await stop();
      expect([...data.values].map(Number).sort(ascending)).toEqual(good.sort(ascending));
      expect((await letters()).sort()).toEqual(bad.sort());
    }),
    { numRuns: 15, endOnFailure: true },
  );
});

const ascending = (one: number, other: number) => one - other;

/** All committed records of partition 0. */
async function read(topic: string): Promise<(string | null)[]> {
  const [description] = await client
    .admin()
    .describeTopics([topic])
    .catch(() => []);
  if (!description) return [];
  const at = { topic, partition: 0 };
  const consumer = client.consumer({ value: string, isolationLevel: 'read_committed' });
  await consumer.assign([at]);
  consumer.seekToEnd();
  const end = await consumer.position(at);
  consumer.seek({ ...at, offset: 0 });
  const values: (string | null)[] = [];
  while ((await consumer.position(at)) < end)
    values.push(...(await consumer.poll(100)).map(({ value }) => value));
  await consumer.close();
  return values;
}
