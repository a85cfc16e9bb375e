/** Keeps several clients busy, and measures how long each of their operations takes. */
import { spawn, spawnSync } from 'node:child_process';
import { connect, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { Kafka, logLevel, Partitioners } from 'kafkajs';
import { Odradek, string } from '../../../src/client/node.ts';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import type { Site } from './site.ts';

export const TOPIC = 'load';
const PARTITIONS = 6;
const INTERVAL_MS = 100;
/** librdkafka draws partitions at random, and needs this many records to be almost sure to use every node. */
const WARM_UP_WRITES = 24;
/** The records need packets of the full size. */
const PADDING = ' '.repeat(2_000);
/** The timeout that docs/operations/partial-failures.md advises for Kafka clients. */
const KAFKA_TIMEOUT_MS = 3_000;
/** The time for which that page advises librdkafka to keep an address, if all name servers may fail. */
const ADDRESS_TTL_MS = 86_400_000;

export interface Operation {
  readonly kind: string;
  readonly startMs: number;
  endMs?: number;
}

export class Load {
  /** All operations, by their kind and number. */
  readonly operations = new Map<string, Operation>();
  readonly errors: string[] = [];
  isRunning = true;

  /** True once every client has finished its first operations. */
  get isWarm(): boolean {
    const first = [...this.operations].filter(([name]) => Number(name.split(' ')[1]) < WARM_UP_WRITES);
    return first.length < this.operations.size && first.every(([, { endMs }]) => endMs !== undefined);
  }

  async start(site: Site): Promise<Odradek> {
    const open = () => new Odradek({ bootstrap: site.bootstrap, logger: silentLogger });
    const client = open();
    await client
      .admin()
      .createTopic({ name: TOPIC, partitions: PARTITIONS, configs: { 'key.index.enable': 'true' } });
    const queue = client.queue<string>('jobs', { partitions: PARTITIONS });
    await queue.work(({ value }) => this.#end(value)).ready();
    this.#watch(this.#consume(open()));
    this.#watch(this.#subscribe(open()));
    const producer = client.producer({ value: string });
    const writers: Record<string, (value: string, partition: number) => unknown> = {
      write: async (value, partition) => {
        for (const kind of ['commit', 'push']) this.#begin(value.replace('write', kind));
        await producer.send({ topic: TOPIC, partition, value });
        this.#end(value);
      },
      job: (value) => queue.add(value),
      kafkajs: await kafkajsWriter(site),
      ...(!spawnSync('kcat', ['-V']).error && {
        librdkafka: kcatWriter(site),
        'librdkafka-long-ttl': kcatWriter(site, `broker.address.ttl=${ADDRESS_TTL_MS}`),
      }),
    };
    this.#watch(this.#write(writers));
    return client;
  }

  async #write(writers: Record<string, (value: string, partition: number) => unknown>): Promise<void> {
    for (let n = 0; this.isRunning; n++, await sleep(INTERVAL_MS))
      for (const [kind, write] of Object.entries(writers)) {
        const value = `${kind} ${n}${PADDING}`;
        this.#begin(value);
        this.#watch(Promise.resolve(write(value, n % PARTITIONS)));
      }
  }

  async #consume(client: Odradek): Promise<void> {
    const consumer = client.consumer({ group: TOPIC, value: string, autoOffsetReset: 'earliest' });
    consumer.subscribe(TOPIC);
    for (;;) {
      const records = await consumer.poll(1000);
      // The record of a Kafka client counts as written once it can be read.
      for (const { value } of records) this.#end(`${value}`.replace('write', 'read'));
      if (records.length > 0) await consumer.commitSync();
      for (const { value } of records) this.#end(`${value}`.replace('write', 'commit'));
    }
  }

  async #subscribe(client: Odradek): Promise<void> {
    for await (const { value } of client.subscribe(TOPIC, { value: string, from: 'earliest' }))
      if (value?.startsWith('write')) this.#end(value.replace('write', 'push'));
  }

  #begin(value: string): void {
    this.operations.set(value.trim(), {
      kind: value.slice(0, value.indexOf(' ')),
      startMs: performance.now(),
    });
  }

  #end(value: string): void {
    const operation = this.operations.get(value.trim());
    if (operation) operation.endMs ??= performance.now();
  }

  #watch(task: Promise<unknown>): void {
    task.catch((error: Error) => this.errors.push(error.message));
  }
}

async function kafkajsWriter({ brokers }: Site): Promise<(value: string, partition: number) => unknown> {
  const retry = { retries: 100, maxRetryTime: 500 };
  const sockets = new Map<string, Socket>();
  const kafka = new Kafka({
    brokers,
    logLevel: logLevel.NOTHING,
    requestTimeout: KAFKA_TIMEOUT_MS,
    retry,
    socketFactory({ host, port, onConnect }) {
      const socket = connect({ host, port, keepAlive: true }, onConnect);
      sockets.set(`${host}:${port}`, socket);
      return socket;
    },
  });
  const producer = kafka.producer({
    createPartitioner: Partitioners.DefaultPartitioner,
    retry,
    metadataMaxAge: KAFKA_TIMEOUT_MS,
  });
  // The runbook advises this. kafkajs would otherwise keep drawing the stalled connection for its metadata requests.
  producer.on(producer.events.REQUEST_TIMEOUT, ({ payload }) => {
    const socket = sockets.get(payload.broker) as Socket;
    const { bytesRead } = socket;
    setTimeout(() => {
      if (socket.bytesRead === bytesRead) socket.destroy(new Error('the connection has stalled'));
    }, KAFKA_TIMEOUT_MS);
  });
  await producer.connect();
  return (value, partition) => producer.send({ topic: TOPIC, messages: [{ value, partition }] });
}

function kcatWriter({ brokers }: Site, ...extraSettings: string[]): (value: string) => unknown {
  const settings = [
    `socket.timeout.ms=${KAFKA_TIMEOUT_MS}`,
    'sticky.partitioning.linger.ms=0',
    'reconnect.backoff.max.ms=1000',
    ...extraSettings,
  ];
  const args = ['-P', '-E', '-b', brokers.join(), '-t', TOPIC, ...settings.flatMap((each) => ['-X', each])];
  const { stdin } = spawn('kcat', args, { stdio: ['pipe', 'ignore', 'ignore'] });
  // kcat reads its input in blocks, and skips empty lines.
  return (value) => stdin.write(`${value}${'\n'.repeat(1024)}`);
}
