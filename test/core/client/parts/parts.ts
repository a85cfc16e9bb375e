/** The rows of the table: each part of the client, as an application uses it. */

import { Queue as BullQueue, Worker as BullWorker } from 'bullmq';
import { expect } from 'vitest';
import { type Deserializer, json, type OdradekClient } from '../../../../src/client/index.ts';
import { odradekBackend } from '../../../../src/integrations/bullmq/index.ts';
import { avro } from '../../../../src/schemas/serdes/index.ts';
import { count, streams } from '../../../../src/streams/index.ts';
import { type Deployment, TOPIC } from './deployment.ts';

interface Limit {
  readonly timeoutMs?: number;
}

export interface RunningPart {
  /** Passes a new item through the part, and checks that it has reached or come from the peer's cluster. */
  works(item: string): Promise<void>;
  /** Starts each call that waits for the cluster. */
  calls(limit: Limit): Promise<unknown>[];
  /** Closes what `client.close()` does not. */
  close?(): Promise<unknown>;
}

export interface Part {
  /** True if the part runs in the background, where only a warning can report a fault. */
  readonly isReader?: boolean;
  /** The use that precedes `open` in the situation "before first use". By default, the client adds a job. */
  connect?(site: Deployment): Promise<unknown>;
  open(site: Deployment): RunningPart;
}

const QUEUE = 'jobs';
/** These keys cover all partitions, and so all nodes. */
const keysOf = (item: string) => [...'abcdefgh'].map((suffix) => `${item}-${suffix}`);
const recordOf = (key: string) => ({ topic: TOPIC, key, value: JSON.stringify(key) });
const write = (site: Deployment, item: string, client = site.peer) =>
  site.run(client.producer().sendMany(keysOf(item).map(recordOf)));
const received = (site: Deployment, item: string, seen: { has(key: string): boolean }) =>
  site.until(`${item} has arrived`, () => keysOf(item).every((key) => seen.has(key)));

async function expectStored(site: Deployment, item: string, client: Pick<OdradekClient, 'get'> = site.peer) {
  const records = await site.run(Promise.all(keysOf(item).map((key) => client.get(TOPIC, key))));
  expect(records.map((record) => record?.value)).toEqual(keysOf(item));
}

/** Runs `act` while the peer has a worker that returns the value of each job. */
async function withWorker(site: Deployment, act: (done: ReadonlySet<string>) => Promise<void>) {
  const done = new Set<string>();
  const worker = site.peer.queue<string, string>(QUEUE).work(({ value }) => {
    done.add(value);
    return value;
  });
  await act(done);
  await site.run(worker.close());
}

function follow(site: Deployment, records: AsyncIterable<{ readonly value: unknown }>): Set<unknown> {
  const seen = new Set<unknown>();
  const read = async () => {
    for await (const { value } of records) seen.add(value);
  };
  site.background(read());
  return seen;
}

function consume<V>(site: Deployment, value: Deserializer<V>, handle: (value: V | null) => unknown) {
  const consumer = site.client.consumer<Uint8Array, unknown>({ group: 'readers', value });
  consumer.subscribe(TOPIC);
  site.background(consumer.run((record) => void handle(record.value as V)));
  return consumer;
}

function liveReaders(site: Deployment, client: Pick<OdradekClient, 'table' | 'subscribe'>) {
  const table = client.table(TOPIC);
  const subscription = client.subscribe(TOPIC);
  const seen = follow(site, subscription);
  return {
    ready: () => site.run(Promise.all([table.ready, subscription.ready])),
    async receive(item: string) {
      await received(site, item, seen);
      await received(site, item, table);
    },
  };
}

/** Each item has a schema of its own, which no cache can hold yet. */
const schemaOf = (item: string) =>
  JSON.stringify({ type: 'record', name: 'Item', fields: [{ name: item, type: 'string', default: '' }] });

export const PARTS: Readonly<Record<string, Part>> = {
  'producer, add': {
    open(site) {
      const producer = site.client.producer();
      const queue = site.client.queue<string>(QUEUE);
      return {
        async works(item) {
          await site.run(Promise.all([producer.sendMany(keysOf(item).map(recordOf)), queue.add(item)]));
          await expectStored(site, item);
          await withWorker(site, (done) => site.until('the job has run', () => done.has(item)));
        },
        calls: (limit) => [producer.send(recordOf('late'), limit), queue.add('late', limit)],
      };
    },
  },

  consumer: {
    isReader: true,
    open(site) {
      const seen = new Set<unknown>();
      const consumer = consume(site, json(), (value) => seen.add(value));
      const at = { topic: TOPIC, partition: 0, offset: 0 };
      return {
        async works(item) {
          await write(site, item);
          await received(site, item, seen);
        },
        calls: (limit) => [consumer.committed([at], limit), consumer.commitSync([at], limit)],
      };
    },
  },

  worker: {
    isReader: true,
    open(site) {
      const done = new Set<string>();
      const queue = site.client.queue<string>(QUEUE);
      queue.work(({ value }) => void done.add(value));
      return {
        async works(item) {
          await site.run(site.peer.queue(QUEUE).add(item));
          await site.until('the job has run', () => done.has(item));
        },
        calls: (limit) => [queue.work(() => {}).ready(limit)],
      };
    },
  },

  'tracked add and wait': {
    open(site) {
      const queue = site.client.queue<string, string>(QUEUE);
      return {
        async works(item) {
          await site.run(queue.add(item, { jobId: item }));
          const result = queue.waitForJob(item);
          site.background(result);
          // The job is still waiting when the application starts to follow it.
          await site.wait(100);
          await withWorker(site, async () => expect(await site.run(result)).toBe(item));
        },
        calls: (limit) => [queue.add('late', { jobId: 'late', ...limit }), queue.waitForJob('late', limit)],
      };
    },
  },

  'getJob, admin': {
    open(site) {
      const queue = site.client.queue<string>(QUEUE);
      const admin = site.client.admin();
      return {
        async works(item) {
          await site.run(site.peer.queue(QUEUE).add(item, { jobId: item }));
          expect(await site.run(queue.getJob(item))).toMatchObject({ state: 'waiting' });
          const { clusterId } = await site.run(site.peer.admin().describeCluster());
          expect(await site.run(admin.describeCluster())).toMatchObject({ clusterId });
        },
        calls: (limit) => [queue.getJob('late', limit), site.client.admin(limit).describeCluster()],
      };
    },
  },

  request: {
    open(site) {
      const queue = site.client.queue<string, string>(QUEUE);
      return {
        works: (item) => withWorker(site, async () => expect(await site.run(queue.request(item))).toBe(item)),
        calls: (limit) => [queue.request('late', limit)],
      };
    },
  },

  get: {
    open: (site) => ({
      async works(item) {
        await write(site, item);
        await expectStored(site, item, site.client);
      },
      calls: (limit) => [site.client.get(TOPIC, 'late', limit)],
    }),
  },

  'table, subscribe': {
    isReader: true,
    open(site) {
      const readers = liveReaders(site, site.client);
      return {
        async works(item) {
          await readers.ready();
          await write(site, item);
          await readers.receive(item);
        },
        calls: () => [],
      };
    },
  },

  streams: {
    isReader: true,
    open(site) {
      const app = streams(site.client, { applicationId: 'app' });
      const value = avro<number>({ registry: site.registry, schema: '"int"' });
      app.stream(TOPIC).groupByKey().aggregate('counts', count()).to('counts', { value });
      site.background(app.run());
      return {
        async works(item) {
          await write(site, item);
          const counts = site.peer.table('counts', {
            value: avro({ registry: site.peerRegistry }),
            waitForTopic: true,
          });
          await received(site, item, { has: (key) => counts.get(key) === 1 });
          counts.close();
        },
        calls: () => [],
      };
    },
  },

  'serde, uncached': {
    isReader: true,
    open(site) {
      const { registry } = site;
      const seen = new Set<string>();
      consume(site, avro({ registry }), (value) => seen.add(JSON.stringify(value)));
      const producerOf = (field: string) =>
        site.client.producer({ value: avro<object>({ registry, schema: schemaOf(field) }) });
      const lasting = producerOf('lasting');
      return {
        async works(item) {
          // The order differs from the first one, so that a new cluster gives each id to another schema.
          const fields = seen.size === 0 ? ['lasting', item] : [item, 'lasting'];
          for (const field of fields) {
            const value = { [field]: item };
            const producer = field === item ? producerOf(item) : lasting;
            await site.run(producer.send({ topic: TOPIC, key: field, value }));
            const stored = site.peer.get(TOPIC, field, { value: avro({ registry: site.peerRegistry }) });
            expect((await site.run(stored))?.value).toEqual(value);
            await site.until(`${field} was read`, () => seen.has(JSON.stringify(value)));
          }
        },
        calls: (limit) => [producerOf('late').send({ topic: TOPIC, value: { late: '' } }, limit)],
      };
    },
  },

  'live client': {
    isReader: true,
    connect: (site) => site.live.get(TOPIC, 'none'),
    open(site) {
      const { live } = site;
      const readers = liveReaders(site, live);
      return {
        async works(item) {
          await readers.ready();
          await site.run(Promise.all(keysOf(item).map((key) => live.send(recordOf(key)))));
          await expectStored(site, item);
          await expectStored(site, item, live);
          await readers.receive(item);
        },
        calls: (limit) => [live.send(recordOf('late'), limit), live.get(TOPIC, 'late', limit)],
      };
    },
  },

  BullMQ: {
    open(site) {
      const options = { connection: {} };
      const opened: { close(): Promise<void> }[] = [];
      const report = ({ message }: Error) => site.warnings.push(message);
      const queueOf = (limit: Limit) => {
        const queue = new BullQueue(QUEUE, options, odradekBackend(site.client, limit));
        opened.push(queue.on('error', report));
        return queue;
      };
      const queue = queueOf({});
      const done = new Set<string>();
      const worker = new BullWorker(QUEUE, async () => {}, options, odradekBackend(site.client));
      opened.push(worker.on('error', report).on('completed', ({ data }) => done.add(data)));
      return {
        async works(item) {
          await site.run(queue.add('job', item, { jobId: item }));
          await site.until('the job has run', () => done.has(item));
          expect(await site.run(site.peer.queue(QUEUE).getJob(item))).toMatchObject({ state: 'completed' });
        },
        calls: (limit) => [queueOf(limit).add('job', 'late')],
        close: () => Promise.all(opened.map((each) => each.close())),
      };
    },
  },
};
