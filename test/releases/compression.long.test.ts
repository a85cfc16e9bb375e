/** An upgrade from the release that stored `compression.type` without applying it, judged by kafkajs. */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Kafka, logLevel } from 'kafkajs';
import { expect, onTestFinished, test } from 'vitest';
import { freeBasePort } from '../../src/cli/cluster/free-ports.ts';
import { Odradek } from '../../src/client/node.ts';
import { start } from '../matrix/events/commands.ts';
import { builtRelease, hasCommit, ROOT, SLOW } from './checkout.ts';

const RELEASE = 'b49bbf1d';
const TYPE = 'compression.type';

test.runIf(hasCommit(RELEASE))(
  `a ${TYPE} of ${RELEASE} has no effect until it is set again`,
  SLOW,
  async () => {
    const dir = mkdtempSync(join(tmpdir(), 'odradek-compression-'));
    onTestFinished(() => rmSync(dir, { recursive: true, force: true, maxRetries: 10 }));
    const base = await freeBasePort(2);
    const [port, kafkaPort] = [base + 1, base + 2];
    const [file, address] = [join(dir, 'config.json'), `127.0.0.1:${port}`];
    const config = { nodeId: 1, voters: [`1@${address}`], port, dataDir: join(dir, 'data') };
    writeFileSync(file, JSON.stringify({ ...config, kafka: { port: kafkaPort } }));
    const withNode = async (root: string, work: (client: Odradek) => Promise<unknown>) => {
      const node = start(['start', '--config', file], root);
      await expect
        .poll(() => fetch(`http://${address}/insyncz`).then(({ status }) => status, String))
        .toBe(200);
      const client = new Odradek({ bootstrap: `ws://${address}` });
      onTestFinished(() => client.close({ timeoutMs: 0 }));
      await work(client);
      await client.close();
      await node.end('SIGTERM');
    };
    let groups = 0;
    /** Writes a record, and returns `read` once kafkajs has reached it, or the error with which kafkajs crashed. */
    const writeAndRead = async (client: Odradek, topic: string) => {
      const { offset } = await client.producer().send({ topic, value: 'compressible '.repeat(100) });
      const kafka = new Kafka({ brokers: [`127.0.0.1:${kafkaPort}`], logLevel: logLevel.NOTHING });
      const consumer = kafka.consumer({ groupId: `readers-${groups++}`, maxWaitTimeInMs: 50 });
      await consumer.subscribe({ topic, fromBeginning: true });
      return new Promise((resolve) => {
        consumer.on(consumer.events.CRASH, ({ payload }) => resolve(payload.error.message));
        void consumer.run({
          eachMessage: async ({ message }) => void (message.offset === `${offset}` && resolve('read')),
        });
      }).finally(() => consumer.disconnect());
    };
    const create = (client: Odradek, name: string, configs = {}) =>
      client.admin().createTopic({ name, partitions: 1, replicationFactor: 1, configs });

    await withNode(await builtRelease(RELEASE), async (client) => {
      await create(client, 'old', { [TYPE]: 'lz4' });
    });
    await withNode(ROOT, async (client) => {
      expect(await writeAndRead(client, 'old')).toBe('read');
      await create(client, 'new', { [TYPE]: 'snappy' });
      expect(await writeAndRead(client, 'new')).toContain('Snappy compression not implemented');
    });
    await withNode(ROOT, async (client) => {
      const admin = client.admin();
      const own = (await admin.describeConfigs({ topic: 'old' })).filter(({ source }) => source === 'topic');
      expect(own).toMatchObject([{ name: TYPE, value: 'lz4' }]);
      await admin.alterConfigs({ topic: 'old' }, { 'retention.ms': 100_000_000 });
      expect(await writeAndRead(client, 'old')).toBe('read');

      await admin.alterConfigs({ topic: 'old' }, { [TYPE]: 'lz4' });
      expect(await writeAndRead(client, 'old')).toContain('LZ4 compression not implemented');
    });
  },
);
