/** Where `autoRecover` ends, and the outages of a schema registry. */

import { describe, expect, test } from 'vitest';
import '../../../src/core/client/consumer/run/runner.ts';
import '../../../src/core/client/security.ts';
import { type Deserializer, json, OdradekClient } from '../../../src/client/index.ts';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { nodeDigests } from '../../../src/core/platform/crypto/digests.ts';
import { streams } from '../../../src/streams/index.ts';
import { simulatedLive } from '../../live/client/simulated-live.ts';
import { setUp } from '../../streams/runtime/support.ts';

async function withReaders(
  edition: number | undefined,
  options: { autoRecover?: boolean },
  password = 'right',
) {
  const sim = await simulatedLive(1, 1, { topicDefaults: { replicationFactor: 1 } });
  const setPassword = (to: string) => sim.run(sim.admin.setPassword('app', to));
  await setPassword('right');
  await sim.run(sim.admin.createTopic({ name: 'out' }));
  const { network: dialer, clock, timers, random } = sim.world.node('page').platform;
  const client = new OdradekClient(
    { bootstrap: sim.cluster.bootstrap, edition, sasl: { username: 'app', password } },
    {
      dialer,
      clock,
      timers,
      random,
      digests: nodeDigests,
      logger: silentLogger,
      stateDirectory: () => undefined,
    },
  );
  const consumer = client.consumer({ group: 'g', value: json(), ...options });
  consumer.subscribe('t');
  const app = streams(client, { applicationId: 'app', ...options });
  const processed: unknown[] = [];
  app
    .stream('t')
    .filter((value) => processed.push(value) > 0)
    .to('out');
  app.run().catch((error) => processed.push(error));
  const seen = [
    sim.follow(consumer),
    sim.follow(client.subscribe('t', { value: json(), ...options })),
    processed,
  ];
  await sim.wait(5_000);
  return { ...sim, client, seen, setPassword };
}

const failure = (code: string) => expect.objectContaining({ code });
const ALL_REJECTED = Array(3).fill([failure('SASL_AUTHENTICATION_FAILED')]);

test('a password that is wrong from the start ends every reader', async () => {
  expect((await withReaders(2027, {}, 'wrong')).seen).toEqual(ALL_REJECTED);
});

describe.each([
  [undefined, {}, false],
  [undefined, { autoRecover: true }, true],
  [2027, { autoRecover: false }, false],
])('with the edition %s and %o', (edition, options, recovers) => {
  test(`readers ${recovers ? 'survive' : 'end with'} a changed password`, async () => {
    const { seen, setPassword, disconnect, write, wait } = await withReaders(edition, options);
    await setPassword('changed');
    disconnect();
    await write('k', '1');
    await wait(60_000);
    await setPassword('right');
    await wait(20_000);
    expect(seen).toEqual(recovers ? [[1], [1], [1]] : ALL_REJECTED);
  });
});

test('in an unrelated cluster, only a subscription from stored positions fails, and a table drops its rows', async () => {
  const { client, seen, cluster, start, setPassword, createTopic, admin, write, follow, run, wait } =
    await withReaders(2027, {});
  const stored = follow(client.subscribe('t', { from: [] }));
  const table = client.table('t');
  await write('old', '1');
  await wait(1_000);
  cluster.wipe(cluster.member(1));
  await start();
  // The new cluster has no users either.
  await wait(15_000);
  await setPassword('right');
  await wait(30_000);
  expect([table.status, table.error]).toEqual(['reconnecting', failure('UNKNOWN_TOPIC_OR_PARTITION')]);
  await createTopic();
  await run(admin.createTopic({ name: 'out' }));
  await write('new', '2');
  await wait(20_000);
  expect(seen).toEqual(Array(3).fill([1, 2]));
  expect([stored, [...table]]).toEqual([[1, failure('LOG_TRUNCATED')], [['new', 2]]]);

  // A topic that is deleted in the same cluster is no temporary fault.
  await run(admin.deleteTopics(['t']));
  await wait(30_000);
  expect([table.status, seen[2]?.at(-1)]).toEqual(['closed', failure('MISSING_TOPIC')]);
});

test('without autoRecover, a streams application still prepares its serializers for a new cluster', async () => {
  const { launch, cluster, start, admin, send, run } = await setUp();
  let prepared = 0;
  const value = { serialize: () => new Uint8Array(1), prepare: async () => void prepared++ };
  const { machine, runs, processed } = launch((app) => app.stream('in').to('out', { value }));
  await runs(2);
  machine.pause();
  cluster.wipe(cluster.member(1));
  await start();
  await run(admin.createTopics([{ name: 'in' }, { name: 'out' }]));
  machine.resume();
  await send();
  await processed(1);
  expect(prepared).toBe(2);
});

describe('while a schema cannot be loaded', () => {
  async function withRegistry(load: () => Promise<void>) {
    const sim = await simulatedLive(1);
    const registry = { load, calls: 0 };
    let isLoaded = false;
    const prepare = async () => {
      registry.calls++;
      await registry.load();
      isLoaded = true;
    };
    const value: Deserializer<number> = {
      deserialize: (bytes) => Number(Buffer.from(bytes)),
      prepareFor: () => (isLoaded ? undefined : prepare()),
    };
    await sim.write('k', '1', '2');
    const { client, warnings } = sim.program('app', undefined, 2027);
    const options = { value, from: 'earliest', onDeserializationError: 'skip' } as const;
    const member = () => {
      const consumer = client.consumer({ group: 'g', ...options });
      consumer.subscribe('t');
      return consumer;
    };
    return { ...sim, registry, warnings, member, subscribe: () => client.subscribe('t', options) };
  }

  test.each(['run', 'for await', 'subscribe'])('%s warns once, backs off, and skips nothing', async (way) => {
    const { registry, warnings, member, subscribe, follow, wait } = await withRegistry(() =>
      Promise.reject(new Error('down')),
    );
    const seen = way === 'run' ? [] : follow(way === 'subscribe' ? subscribe() : member());
    if (way === 'run') void member().run(({ value }) => void seen.push(value));
    await wait(30_000);
    expect([seen, warnings]).toMatchObject([[], [{ message: expect.stringContaining('keeps trying') }]]);
    expect(registry.calls).toBeLessThan(80);
    registry.load = async () => {};
    await wait(2_000);
    expect(seen).toEqual([1, 2]);
  });

  test('poll keeps its timeout, and close ends run', async () => {
    const { registry, member, world } = await withRegistry(() => new Promise(() => {}));
    const consumer = member();
    expect(await world.settle(consumer.poll(5_000), 5_100)).toEqual([]);
    const running = consumer.run(() => {});
    await world.run(world.nowMs + 3_000);
    await world.settle(Promise.all([running, consumer.close()]), 100);
    expect(registry.calls).toBe(1);
  });
});
