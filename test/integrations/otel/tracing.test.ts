import { context, propagation, SpanKind, SpanStatusCode } from '@opentelemetry/api';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type Odradek, string, type TracedRecord } from '../../../src/client/node.ts';
import { batchesOf } from '../../../src/http/batches.ts';
import { openTelemetry } from '../../../src/integrations/otel/index.ts';
import { count, streams } from '../../../src/streams/index.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';
import { eventually, inSpan, paths, spans, useSdk } from './support.ts';

// The example of the W3C Trace Context standard.
const REMOTE = 'b7ad6b7169203331';
const traceparent = `00-0af7651916cd43dd8448eb211c80319c-${REMOTE}-01`;
const other = traceparent.replace(REMOTE, '00f067aa0ba902b7');

// This runs before the SDK is registered, as it may in an application.
const tracing = openTelemetry();
let cluster: TestCluster;
let client: Odradek;
let untraced: Odradek;

useSdk();
beforeAll(async () => {
  cluster = await startCluster();
  client = cluster.client({ tracing, clientId: 'shop' });
  untraced = cluster.client();
});
afterAll(() => cluster.stop());

async function create(name: string, configs = {}): Promise<string> {
  await client.admin().createTopic({ name, partitions: 1, configs });
  return name;
}

async function reader(topic: string) {
  const consumer = client.consumer({ group: 'readers', from: 'earliest', isolationLevel: 'read_committed' });
  await consumer.assign(topic);
  return consumer;
}

async function stored(topic: string): Promise<TracedRecord[]> {
  const consumer = await reader(topic);
  const records = [];
  for await (const record of consumer.untilEnd()) records.push(record);
  await consumer.close();
  return records;
}

const storedHeaders = async (topic: string) =>
  (await stored(topic)).map(({ headers }) =>
    headers.map(({ key, value }) => `${key}=${value && string.deserialize(value, topic)}`),
  );

describe('producers', () => {
  test('a client without the option creates no spans or headers, and a wrong value is rejected', async () => {
    const topic = await create('plain');
    await inSpan('request', () => untraced.producer().send({ topic, value: 'a' }));
    expect([await storedHeaders(topic), spans('send plain')]).toEqual([[[]], []]);
    for (const wrong of [true, null, openTelemetry])
      expect(() => cluster.client({ tracing: wrong as never })).toThrow('tracing must be openTelemetry()');
  });

  test('a reused record gets the context of each send, and a given context is kept', async () => {
    const topic = await create('reused');
    const producer = client.producer();
    const record = { topic, value: 'a', headers: { own: '1', traceparent: 'invalid' } };
    await producer.send(record);
    await producer.sendMany([record, record]);
    await producer.send({ topic, value: null, headers: new Map([['traceparent', traceparent]]).entries() });
    const sends = spans('send reused');
    const [one, many] = sends.map((span) => [
      'own=1',
      `traceparent=00-${span.spanContext().traceId}-${span.spanContext().spanId}-01`,
    ]);
    expect(await storedHeaders(topic)).toEqual([one, many, many, [`traceparent=${traceparent}`]]);
    expect(sends).toMatchObject([
      {
        kind: SpanKind.PRODUCER,
        attributes: { 'messaging.operation.type': 'send', 'messaging.kafka.offset': 0 },
      },
      { attributes: { 'messaging.batch.message_count': 2 } },
      {
        kind: SpanKind.CLIENT,
        links: [{ context: { spanId: REMOTE } }],
        attributes: { 'messaging.kafka.message.tombstone': true },
      },
    ]);
  });

  test('invalid and aborted sends fail as they do without tracing', async () => {
    const topic = await create('invalid');
    const errorsOf = (from: Odradek) => {
      const producer = from.producer();
      const sends = [
        ...[null, { a: 1 }, [['a', 1]].values()].map((headers) =>
          producer.send({ topic, value: 'a', headers } as never),
        ),
        producer.sendMany([null, { topic }] as never),
        producer.send({ topic, value: 'a' }, { signal: AbortSignal.abort() }),
      ];
      return Promise.all(sends.map((sent) => sent.catch(String)));
    };
    expect(await errorsOf(client)).toEqual(await errorsOf(untraced));
    expect(spans('send invalid').map(({ attributes }) => attributes['error.type'])).toEqual([
      ...Array(3).fill('SERIALIZATION_FAILED'),
      'ABORTED',
    ]);
    expect(await stored(topic)).toEqual([]);
  });

  test('a failed send that was not awaited fails its transaction', async () => {
    const topic = await create('atomic', { 'max.message.bytes': 1_024 });
    const committed = client.producer({ transactionalId: 'atomic' }).transaction(async (tx) => {
      await tx.send({ topic, value: 'a' });
      void tx.send({ topic, value: 'b'.repeat(2_000) });
    });
    await expect(committed).rejects.toMatchObject({ code: 'TRANSACTION_FAILED' });
    expect(spans('send atomic').map(({ status }) => status.code)).toEqual([
      SpanStatusCode.UNSET,
      SpanStatusCode.ERROR,
    ]);
  });
});

describe('consumers', () => {
  // Other instrumentations lost baggage (opentelemetry-ext-js 215) and misread byte headers (dd-trace-js 1337).
  test('concurrent handlers each get the trace and baggage of their own record', async () => {
    const topic = await create('orders');
    const baggage = propagation.setBaggage(
      context.active(),
      propagation.createBaggage({ user: { value: 'Zoë' } }),
    );
    await context.with(baggage, () => inSpan('request', () => client.producer().send({ topic, value: 'a' })));
    const foreign = [[], [null], [Uint8Array.of(255)], [other, traceparent]];
    await untraced.producer().sendMany(
      foreign.map((values) => ({
        topic,
        value: 'b',
        headers: values.map((value) => ({ key: 'traceparent', value })),
      })),
    );
    const consumer = await reader(topic);
    const users: unknown[] = [];
    const handler = async ({ offset }: TracedRecord) => {
      await inSpan('query');
      users.push(propagation.getActiveBaggage()?.getEntry('user')?.value);
      if (offset === 4) throw new RangeError('no stock');
    };
    await expect(
      inSpan('startup', () => consumer.run(handler, { concurrency: 5, orderBy: 'none' })),
    ).rejects.toThrow('no stock');
    expect(paths('query')).toEqual(
      ['request > send orders > ', '', '', '', `${REMOTE} > `].map((from) => `${from}process orders > query`),
    );
    expect(users).toEqual(['Zoë', ...Array(4)]);
    const failed = spans('process orders')[4];
    expect(failed).toMatchObject({
      kind: SpanKind.CONSUMER,
      status: { code: SpanStatusCode.ERROR, message: 'no stock' },
    });
    expect(failed?.attributes).toEqual({
      'messaging.system': 'kafka',
      'messaging.operation.name': 'process',
      'messaging.operation.type': 'process',
      'messaging.destination.name': 'orders',
      'messaging.destination.partition.id': '0',
      'messaging.kafka.offset': 4,
      'messaging.client.id': 'shop',
      'messaging.consumer.group.name': 'readers',
      'error.type': 'RangeError',
    });
  });

  // Java's instrumented iterator leaked its context (opentelemetry-java-instrumentation 5826).
  test('a loop has one span per record, and leaks none when it exits early', async () => {
    const topic = await create('loop');
    for (const value of 'abcd') await inSpan(value, () => client.producer().send({ topic, value }));
    for await (const record of await reader(topic)) {
      if (record.offset === 1) await tracing.process(record, () => inSpan('query'));
      if (record.offset === 2) break;
    }
    await inSpan('query');
    expect(paths('process loop')).toEqual([...'abc'].map((from) => `${from} > send loop > process loop`));
    expect(paths('query')).toEqual(['b > send loop > process loop > query', 'query']);
  });

  test.each(['consumer', 'share'])(
    'a %s poll links to its records, and an empty or aborted one has no span',
    async (topic) => {
      if (topic === 'share') await client.queue(topic).configure();
      const consumer =
        topic === 'share'
          ? client.shareConsumer({ group: topic, topics: [topic] })
          : await reader(await create(topic));
      await consumer.poll(0);
      await expect(consumer.poll(0, { signal: AbortSignal.abort() })).rejects.toThrow();
      await untraced.producer().send({ topic, value: 'a', headers: { traceparent } });
      for (const record of await consumer.poll(20_000)) await tracing.process(record, () => {});
      expect([...spans('poll'), ...spans(`poll ${topic}`)]).toMatchObject([
        { links: [{ context: { spanId: REMOTE } }], attributes: { 'messaging.operation.type': 'receive' } },
      ]);
      expect(spans(`process ${topic}`)).toMatchObject([
        { parentSpanContext: { spanId: REMOTE }, attributes: { 'messaging.client.id': 'shop' } },
      ]);
    },
  );
});

describe('queues', () => {
  test('a job keeps its trace through a delay, a retry, the dead-letter topic and a redrive', async () => {
    const queue = client.queue('mail');
    await inSpan('request', () => queue.add('hello', { id: 'welcome', delayMs: 60_000 }));
    await queue.add('never', { id: 'cancelled', delayMs: 60_000 });
    expect(await queue.cancel('cancelled')).toBe(true);
    let calls = 0;
    queue
      .work(() => (++calls < 3 ? Promise.reject(new TypeError('bounced')) : inSpan('smtp')), {
        attempts: 2,
        backoff: { type: 'fixed', delayMs: 60_000 },
      })
      .on('failed', () => {});
    await eventually(async () => {
      cluster.advanceTime(60_000);
      expect((await queue.deadLetters.list()).letters).toHaveLength(1);
    });
    await inSpan('operator', () => queue.deadLetters.redrive('all'));
    const path = 'request > send mail.delayed > process mail';
    await eventually(() => expect(paths('process mail')).toEqual([path, path, path]));
    expect(paths('smtp')).toEqual([`${path} > smtp`]);
    expect(
      spans('process mail').map(({ attributes: of }) => [
        of['messaging.message.id'],
        of['odradek.delivery.count'],
        of['error.type'],
      ]),
    ).toEqual([
      ['welcome', 1, 'TypeError'],
      ['welcome', 2, 'TypeError'],
      ['welcome', 1, undefined],
    ]);
  });

  test('tracked jobs, flows and the jobs of a transaction continue their traces', async () => {
    const queue = client.queue<string>('kinds');
    const producer = client.producer({ transactionalId: 'kinds' });
    const adds: Record<string, (value: string) => Promise<unknown>> = {
      tracked: (value) => queue.add(value, { jobId: value }),
      all: (value) => client.queue('kinds', { track: true }).addMany([{ value }]),
      delayed: (value) => queue.add(value, { jobId: value, delayMs: 10 }),
      request: (value) => queue.request(value, { jobId: value }),
      flow: (value) => queue.addFlow({ value, children: [{ value: 'child' }] }),
      committed: (value) => producer.transaction((transaction) => queue.add(value, { transaction })),
      both: (value) => producer.transaction((transaction) => queue.add(value, { jobId: value, transaction })),
      failing: (value) => queue.add(value, { jobId: value }),
    };
    let failures = 0;
    queue
      .work(
        async ({ value }) => {
          await inSpan(`run ${value}`);
          if (value === 'failing' && ++failures <= 2) throw new Error('no');
        },
        { attempts: 2, backoff: { type: 'fixed', delayMs: 0 } },
      )
      .on('failed', () => {});
    for (const [name, add] of Object.entries(adds)) await inSpan(name, () => add(name));
    await eventually(async () => expect((await queue.deadLetters.list()).letters).toHaveLength(1));
    await inSpan('operator', () => queue.deadLetters.redrive('all'));
    const runs = [...Object.keys(adds), 'child'];
    await eventually(() =>
      expect(runs.map((name) => paths(`run ${name}`))).toEqual(
        runs.map((name) =>
          Array(name === 'failing' ? 3 : 1).fill(
            `${name === 'child' ? 'flow' : name} > send kinds > process kinds > run ${name}`,
          ),
        ),
      ),
    );
    await expect(queue.add('late', { jobId: 'late', signal: AbortSignal.abort() })).rejects.toThrow();
    await eventually(() => expect(spans('send kinds').at(-1)?.attributes['error.type']).toBe('ABORTED'));
    await queue.close();
  });

  test('with tracePerRun, a job that re-adds itself gets linked traces', async () => {
    const queue = client.queue<number>('again');
    queue.work(({ value }) => value < 2 && queue.add(value + 1), { tracePerRun: true });
    await inSpan('request', () => queue.add(0));
    await eventually(() => expect(paths('process again')).toEqual(Array(3).fill('process again')));
    expect(spans('process again').map(({ links }) => links[0]?.context.spanId)).toEqual(
      spans('send again').map((span) => span.spanContext().spanId),
    );
    await queue.close();
  });

  test.each([{ cron: '* * * * *' }, { everyMs: 60_000 }, { everyMs: 60_000, track: true }])(
    'a run of the schedule %o has its own trace, which links to the call',
    async (timing) => {
      const name = `linked-${Object.keys(timing).join('-')}`;
      const queue = client.queue(name);
      await inSpan('startup', () => queue.schedule('tick', 1, timing));
      queue.work(() => {});
      cluster.advanceTime(61_000);
      await eventually(() => expect(paths(`process ${name}`)[0]).toBe(`process ${name}`));
      expect(spans(`process ${name}`)[0]?.links).toMatchObject([
        { context: { spanId: spans(`send ${name}.delayed`)[0]?.spanContext().spanId } },
      ]);
      await queue.unschedule('tick');
      await queue.close();
    },
  );

  test('concurrent requests and their replies stay in their own traces', async () => {
    const queue = client.queue('rpc');
    queue.work(({ value }) => value);
    await Promise.all([...'ab'].map((name) => inSpan(name, () => queue.request(name))));
    await queue.close();
    expect(paths('send rpc.replies').sort()).toEqual(
      [...'ab'].map((name) => `${name} > send rpc > process rpc > send rpc.replies`),
    );
    expect(spans('process rpc.replies')).toEqual([]);
  });

  test('a run of a schedule starts a new trace, and an unreadable job has a failed span', async () => {
    const queue = client.queue('cron');
    await inSpan('startup', () => queue.schedule('yearly', 1, { cron: '0 0 1 1 *' }));
    await client.producer().send({ topic: 'cron', value: '{' });
    cluster.advanceTime(366 * 86_400_000);
    queue.work(() => {}).on('error', () => {});
    await eventually(() =>
      expect(paths('process cron').slice(0, 2)).toEqual(['send cron > process cron', 'process cron']),
    );
    expect(spans('process cron')[0]?.status.code).toBe(SpanStatusCode.ERROR);
    await queue.close();
  });
});

// Output must descend from the task's span, not from the input's producer (opentracing java-kafka-client 49).
test('a trace passes through asynchronous steps, repartitioning, aggregates and dead letters', async () => {
  await Promise.all(['clicks', 'counts', 'failures'].map((name) => create(name)));
  const app = streams(client, { applicationId: 'app', onError: { deadLetterTopic: 'failures' } });
  app
    .stream('clicks')
    .mapAsync(async (user) => (user === 'bad' ? Promise.reject(new Error('unknown user')) : user))
    .mapAsync((user) => inSpan('lookup', () => user))
    .groupBy(String)
    .aggregate('users', { clicks: count() })
    .to('counts');
  for (const [name, value] of Object.entries({ a: '"ann"', b: '"bob"', c: '{', d: '"bad"' }))
    await inSpan(name, () => client.producer().send({ topic: 'clicks', value }));
  await untraced.producer().send({ topic: 'clicks', value: '"eve"' });
  const stop = new AbortController();
  const running = inSpan('startup', () => app.run({ signal: stop.signal }));
  for await (const record of await reader('counts'))
    if (record.key && string.deserialize(record.key, '') === 'eve') break;
  stop.abort();
  await running;
  for (const record of await stored('failures')) await tracing.process(record, () => {});
  const from = (names: string, rest: string) =>
    [...names].map((name) => expect.stringMatching(`^${name} > send clicks > process clicks > ${rest}$`));
  expect(paths('process counts')).toEqual([
    ...from('ab', 'process app-\\S+ > process counts'),
    'process counts',
  ]);
  expect(paths('lookup').slice(0, 2)).toEqual(from('ab', 'lookup'));
  expect(paths('process failures')).toEqual(from('cd', 'process failures'));
  expect(spans('process clicks').flatMap(({ attributes }) => attributes['error.type'] ?? [])).toEqual([
    'DESERIALIZATION_FAILED',
    'OPERATOR_FAILED',
  ]);
});

describe('HTTP', () => {
  async function post(path: string, body: unknown, headers: Record<string, string>): Promise<void> {
    const response = await fetch(cluster.node(1).url.replace('ws', 'http') + path, {
      method: 'POST',
      body: JSON.stringify(body),
      headers: { 'content-type': 'application/json', ...headers },
    });
    expect(response.ok, await response.text()).toBe(true);
  }

  test('records get a valid trace context, unless they have their own or it does not fit', async () => {
    const topic = await create('web', { 'max.message.bytes': 1_024 });
    const path = '/v1/topics/web/records';
    await post(path, [{ value: 1 }, { value: 2, headers: { traceparent: other } }], {
      traceparent,
      tracestate: 'a=1',
    });
    await post(
      '/topics/web',
      { records: [{ value: 1 }] },
      { traceparent, tracestate: 'a'.repeat(513), 'content-type': 'application/vnd.kafka.json.v2+json' },
    );
    await post(path, { value: 'x'.repeat(930) }, { traceparent });
    const invalid = [
      traceparent.toUpperCase(),
      `${traceparent}-x`,
      `ff${traceparent.slice(2)}`,
      traceparent.replace(REMOTE, '0'.repeat(16)),
    ];
    for (const each of invalid) await post(path, { value: 1 }, { traceparent: each, tracestate: 'a=1' });
    expect(await storedHeaders(topic)).toEqual([
      [`traceparent=${traceparent}`, 'tracestate=a=1'],
      [`traceparent=${other}`],
      [`traceparent=${traceparent}`],
      [],
      ...invalid.map(() => []),
    ]);
  });

  test('a job continues the trace, and a retry with another trace context is still a replay', async () => {
    const queue = client.queue('hooks');
    await queue.add(0, { id: 'creates-the-topics', delayMs: 3_600_000 });
    for (const each of [traceparent, other])
      await post('/v1/queues/hooks/jobs', [{ value: 1 }, { value: 2, id: 'two' }], {
        traceparent: each,
        'idempotency-key': 'once',
      });
    // Jobs with an id reach the queue later, through the delay topic. A duplicate would arrive before this one.
    await untraced.queue('hooks').add(3, { id: 'last' });
    const values: unknown[] = [];
    queue.work(({ value }) => values.push(value), { concurrency: 1 });
    await eventually(() => expect(paths('process hooks')).toContain('process hooks'));
    expect(values.sort()).toEqual([1, 2, 3]);
    expect(paths('process hooks').slice(0, 2)).toEqual(Array(2).fill(`${REMOTE} > process hooks`));
  });

  test('trace context never changes the sequence numbers by which leaders deduplicate', () => {
    const topics = [{ name: 't', id: '', partitionCount: 1, keyless: 0, batchBytes: 1_024 }];
    const layout = { producerId: 1, producerEpoch: 0, timestamp: 0, topics };
    const headers = [{ key: 'traceparent', value: Buffer.from(traceparent) }];
    for (let size = 0; size < 950; size += 13) {
      const records = Array.from({ length: 10 }, () => ({
        topic: 't',
        key: null,
        value: new Uint8Array(size),
      }));
      const traced = batchesOf(
        records,
        layout,
        records.map((record) => ({ ...record, headers })),
      ).flat();
      expect(traced.map(({ indexes }) => indexes)).toEqual(
        batchesOf(records, layout)
          .flat()
          .map(({ indexes }) => indexes),
      );
      expect(Math.max(...traced.map(({ bytes }) => bytes.length))).toBeLessThanOrEqual(1_024);
    }
  });
});
