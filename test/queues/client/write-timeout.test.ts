/** `timeoutMs` of `send` and `add`, on simulated nodes. */

import { expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';
import {
  AddManyError,
  DeliveryError,
  type OdradekClient,
  type Queue,
  SendManyError,
  string,
} from '../../../src/client/index.ts';
// Modules load in real time, which a simulated world does not wait for.
import '../../../src/queues/client/admin/queues.ts';
import '../../../src/queues/client/engine.ts';

async function setUp() {
  const world = new SimWorld({ seed: 1 });
  const cluster = new SimCluster(world, 1, {
    topicDefaults: { partitions: 1, replicationFactor: 1, minInsyncReplicas: 1 },
  });
  cluster.startAll();
  await world.runUntil(() => cluster.isReady, 10_000);
  const machine = new ClientMachine(world, 'client', cluster.bootstrap);
  return {
    machine,
    node: cluster.member(1).machine,
    run: (body: () => Promise<void>) => world.settle(body(), 600_000),
    async stop() {
      cluster.hold(cluster.member(1), 'process');
      await machine.sleep(100);
    },
    start: () => cluster.release(cluster.member(1)),
    /** Returns the error of a call, which must fail after exactly 500 ms. */
    async failure(call: () => Promise<unknown>) {
      const startMs = world.nowMs;
      const error = await call().catch((thrown: unknown) => thrown);
      expect(world.nowMs - startMs).toBeCloseTo(500, -1);
      return error;
    },
  };
}

async function valuesOf(client: OdradekClient, topic: string) {
  const consumer = client.consumer({ value: string, autoOffsetReset: 'earliest' });
  await consumer.assign([{ topic, partition: 0 }]);
  return (await consumer.poll(5_000)).map(({ value }) => value);
}

const timeoutMs = 500;
const UNWRITTEN = { name: 'DeliveryError', code: 'TIMED_OUT', maybeWritten: false, retriable: true };
const ADDS: Record<string, (queue: Queue<string>) => Promise<unknown>> = {
  plain: (queue) => queue.add('late', { timeoutMs }),
  delayed: (queue) => queue.add('late', { delayMs: 1, timeoutMs }),
  tracked: (queue) => queue.add('late', { jobId: 'late', timeoutMs }),
  flow: (queue) => queue.addFlow({ value: 'late', children: [{ value: 'late' }] }, { timeoutMs }),
  children: (queue) => queue.addChildren('open', [{ value: 'late' }], { timeoutMs }),
  schedule: (queue) => queue.schedule('late', 'late', { everyMs: 1_000, timeoutMs }),
};

test.each(['new', 'used'])(
  'on a %s client, jobs that time out while the node is down are never added',
  async (age) => {
    const { machine, run, stop, start, failure } = await setUp();
    await run(async () => {
      const first = machine.client().queue<string>('mail');
      await first.add('plain');
      await first.add('delayed', { delayMs: 1 });
      await first.addFlow({ jobId: 'open', value: 'parent', open: true });
      await machine.sleep(1_000);
      await stop();
      const queue = age === 'new' ? machine.client().queue<string>('mail') : first;
      for (const [form, add] of Object.entries(ADDS)) {
        const error = await failure(() => add(queue));
        expect(error, form).toMatchObject({
          ...UNWRITTEN,
          message: expect.stringContaining('no connection'),
        });
      }
      const many = await failure(() =>
        queue.addMany([{ value: 'late' }, { value: 'late', jobId: 'b' }], { timeoutMs }),
      );
      expect(many).toBeInstanceOf(AddManyError);
      expect(many).toMatchObject({ results: [UNWRITTEN, UNWRITTEN] });

      const patient = queue.add('patient', { jobId: 'patient', timeoutMs: 60_000 });
      start();
      await patient;
      await machine.sleep(10_000);
      await queue.add('last');
      expect(await valuesOf(machine.client(), 'mail')).toEqual([
        '"plain"',
        '"delayed"',
        '"patient"',
        '"last"',
      ]);
    });
  },
);

test.each([
  ['new', true],
  ['used', true],
  ['used', false],
])('a %s producer (idempotent: %s) removes only the records that time out', async (age, idempotent) => {
  const { machine, run, stop, start, failure } = await setUp();
  await run(async () => {
    await machine.client().admin().createTopic({ name: 't' });
    const first = machine.client().producer({ idempotent });
    await first.send({ topic: 't', value: 'first' });
    await stop();
    const producer = age === 'new' ? machine.client().producer() : first;
    const kept: Promise<unknown>[] = [];
    const keep = () => kept.push(producer.send({ topic: 't', value: `${kept.length}` }));
    const late = { topic: 't', value: 'late' };
    // The first records are in a batch with a sequence number, and the later ones in batches that wait.
    for (let round = 0; round < 2; round++) {
      keep();
      const error = failure(() => producer.send(late, { timeoutMs }));
      keep();
      expect(await error).toMatchObject(UNWRITTEN);
    }
    const many = await failure(() => producer.sendMany([late, late], { timeoutMs }));
    expect(many).toBeInstanceOf(SendManyError);
    expect(many).toMatchObject({ results: [UNWRITTEN, UNWRITTEN] });
    start();
    await Promise.all(kept);
    expect(await valuesOf(machine.client(), 't')).toEqual(['first', '0', '1', '2', '3']);
    expect(producer.bufferedBytes).toBe(0);
  });
});

test('a client whose writes have timed out closes at once', async () => {
  const { machine, run, stop, failure } = await setUp();
  await run(async () => {
    await stop();
    const client = machine.client();
    await failure(() => client.queue('mail').add('late', { timeoutMs }));
    await failure(async () => {
      await client
        .producer()
        .send({ topic: 't', value: 'late' }, { timeoutMs })
        .catch(() => {});
      await client.close();
    });
  });
});

test('a write that a frozen node may have received says so, and is written once', async () => {
  const { machine, run, node, failure } = await setUp();
  await run(async () => {
    const client = machine.client();
    const queue = client.queue<string>('mail');
    await queue.addMany([{ value: 'a' }, { value: 'b', jobId: 'b' }]);
    node.pause();
    const errors = await Promise.all([
      failure(() => queue.add('c', { timeoutMs })),
      failure(() => queue.add('d', { jobId: 'd', timeoutMs })),
    ]);
    for (const error of errors) {
      expect(error).toBeInstanceOf(DeliveryError);
      expect(error).toMatchObject({ code: 'TIMED_OUT', maybeWritten: true });
    }
    node.resume();
    await queue.addMany([{ value: 'e' }, { value: 'f', jobId: 'f' }]);
    // A tracked job reaches the topic after its `add` has resolved, and a duplicate would come later still.
    await machine.sleep(10_000);
    expect((await valuesOf(client, 'mail')).sort().join('').replaceAll('"', '')).toBe('abcdef');
    for (const invalid of [0, 1.5, '5'] as number[]) {
      await expect(queue.add('x', { timeoutMs: invalid })).rejects.toThrow('timeoutMs must be an integer');
      await expect(
        client.producer().send({ topic: 'mail', value: 'x' }, { timeoutMs: invalid }),
      ).rejects.toThrow('timeoutMs must be');
    }
  });
});

test('a send that times out fails its transaction', async () => {
  const { machine, run, stop, start } = await setUp();
  await run(async () => {
    await machine.client().admin().createTopic({ name: 't' });
    const producer = machine.client().producer({ transactionalId: 'id' });
    await producer.begin();
    await stop();
    void producer.send({ topic: 't', value: 'late' }, { timeoutMs }).catch(start);
    await expect(producer.commit()).rejects.toMatchObject({ code: 'TRANSACTION_FAILED' });
  });
});
