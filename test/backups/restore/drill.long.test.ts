/** A disaster drill on real processes and a real S3 server. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import kafkajs from 'kafkajs';
import { expect, onTestFinished, test, vi } from 'vitest';
import { freeBasePort } from '../../../src/cli/cluster/free-ports.ts';
import { LocalCluster } from '../../../src/cli/cluster/local-cluster.ts';
import { json, Odradek } from '../../../src/client/node.ts';
import { runBin, startBin } from '../../cli/support/bin.ts';
import { runOncePerOffset } from '../../compat/kafkajs-reader.ts';
import { hasS3, S3 } from '../../counterparts/s3.ts';

const TRANSFERS = 3000;
const ACCOUNTS = 6;
const SOON = { timeout: 60_000, interval: 50 };

interface Entry {
  readonly id: number;
  readonly amount: number;
}

/** Books each transfer as a debit and a credit in different partitions, exactly once. Some transactions abort. */
function startTeller(bootstrap: string, pollRecordsMax: number) {
  const teller = { lastId: -1, isStopped: false, stop: async () => {} };
  const work = async (client: Odradek) => {
    const consumer = client.consumer({
      group: 'tellers',
      value: json<Entry>(),
      autoOffsetReset: 'earliest',
      autoCommit: false,
      pollRecordsMax,
    });
    consumer.subscribe('transfers');
    const producer = client.producer({ transactionalId: 'teller', value: json<Entry>() });
    for (let round = 0; !teller.isStopped; round++) {
      await producer.begin();
      if (round % 5 === 4) {
        await producer.send({ topic: 'ledger', partition: round % ACCOUNTS, value: { id: -1, amount: 1 } });
        await producer.abort();
        continue;
      }
      const transfers = (await consumer.poll(100)).map(({ value }) => value as Entry);
      for (const [side, sign] of [-1, 1].entries())
        await producer.sendMany(
          transfers.map(({ id, amount }) => ({
            topic: 'ledger',
            partition: (id + side) % ACCOUNTS,
            value: { id, amount: sign * amount },
          })),
        );
      await producer.sendOffsets(consumer);
      await producer.commit();
      teller.lastId = transfers.at(-1)?.id ?? teller.lastId;
    }
  };
  const running = (async () => {
    while (!teller.isStopped) {
      const client = new Odradek({ bootstrap });
      // After a failure, the teller starts again from its committed offsets.
      await work(client).catch(() => {});
      await client.close({ timeoutMs: 2000 }).catch(() => {});
    }
  })();
  teller.stop = () => {
    teller.isStopped = true;
    return running;
  };
  onTestFinished(teller.stop);
  return teller;
}

/** Checks that the ledger has both entries of the transfers below the group's offset, and nothing else. */
async function audit(client: Odradek): Promise<number> {
  const admin = client.admin();
  const booked = (await admin.fetchOffsets('tellers'))[0]?.offset ?? 0;
  const accounts = Array.from({ length: ACCOUNTS }, (_, partition) => ({ topic: 'ledger', partition }));
  const consumer = client.consumer({
    value: json<Entry>(),
    autoOffsetReset: 'earliest',
    isolationLevel: 'read_committed',
  });
  await consumer.assign(accounts);
  const entries: Entry[] = [];
  for (const end of await admin.listOffsets(accounts, 'latest'))
    while ((await consumer.position(end)) < end.offset)
      entries.push(...(await consumer.poll(100)).map(({ value }) => value as Entry));
  await consumer.close();
  expect(entries.reduce((sum, { amount }) => sum + amount, 0)).toBe(0);
  expect(entries.map(({ id }) => id).sort((a, b) => a - b)).toEqual(
    Array.from({ length: 2 * booked }, (_, index) => index >> 1),
  );
  return booked;
}

async function expectKafkaJsToRead(cluster: LocalCluster, count: number): Promise<void> {
  const kafka = new kafkajs.Kafka({
    brokers: cluster.kafkaBootstrap.split(','),
    logLevel: kafkajs.logLevel.NOTHING,
  });
  const consumer = kafka.consumer({ groupId: 'auditors', maxWaitTimeInMs: 100 });
  onTestFinished(() => consumer.disconnect());
  await consumer.subscribe({ topic: 'ledger', fromBeginning: true });
  let read = 0;
  await runOncePerOffset(consumer, () => read++);
  await expect.poll(() => read, SOON).toBe(count);
  await consumer.disconnect();
}

test.skipIf(!hasS3)(
  'a backup taken during a failover brings back balanced accounts after all disks are lost',
  { timeout: 200_000 },
  async () => {
    const s3 = await S3.start();
    const dir = mkdtempSync(join(tmpdir(), 'odradek-drill-'));
    const cluster = LocalCluster.create(dir, { nodes: 3, basePort: await freeBasePort(3) });
    const killAll = () => Promise.all(cluster.nodes.map((node) => node.end('kill')));
    onTestFinished(async () => {
      await Promise.all([killAll(), s3.stop()]);
      rmSync(dir, { recursive: true, force: true });
      vi.unstubAllEnvs();
    });
    await cluster.up();
    const { bootstrap } = cluster;
    vi.stubEnv('AWS_ACCESS_KEY_ID', s3.accessKeyId);
    vi.stubEnv('AWS_SECRET_ACCESS_KEY', s3.secretAccessKey);
    const where = [
      `s3://${s3.bucket}/drill`,
      '--endpoint',
      s3.endpoint,
      '--region',
      s3.region,
      '--bootstrap',
      bootstrap,
    ];
    const registry = (path: string, body?: object) =>
      fetch(
        cluster.node(1).registryUrl + path,
        body && {
          method: 'POST',
          headers: { 'content-type': 'application/json' },
          body: JSON.stringify(body),
        },
      ).then((response) => response.json());

    // This client and its producer keep running through the disaster.
    const client = new Odradek({ bootstrap });
    onTestFinished(() => client.close({ timeoutMs: 1000 }));
    const resets: string[] = [];
    client.on('clusterReset', ({ reason }) => resets.push(reason));
    const admin = client.admin();
    await admin.createTopics([
      { name: 'transfers', partitions: 1 },
      { name: 'ledger', partitions: ACCOUNTS },
      { name: 'bulk', partitions: 1 },
    ]);
    const producer = client.producer({ value: json<unknown>() });
    await producer.sendMany(
      Array.from({ length: TRANSFERS }, (_, id) => ({
        topic: 'transfers',
        value: { id, amount: 1 + (id % 97) },
      })),
    );
    // With the throttle, this topic keeps the backup running while its leader is killed.
    await producer.sendMany(
      Array.from({ length: 30 }, () => ({ topic: 'bulk', value: 'x'.repeat(100_000) })),
    );
    expect(await registry('/subjects/s/versions', { schema: '"long"' })).toMatchObject({ id: 1 });
    const [bulk] = await admin.describeTopics(['bulk']);
    const teller = startTeller(bootstrap, 1);
    await expect.poll(() => teller.lastId, SOON).toBeGreaterThan(20);

    const backup = startBin('odradek', ['backup', 'create', ...where, '--throttle', '1']);
    await expect.poll(async () => (await s3.objects()).length, SOON).toBeGreaterThan(0);
    await cluster.node(bulk?.partitions[0]?.leader ?? -1).end('kill');
    expect(backup.child.exitCode).toBeNull();
    expect(await backup.ended).toMatchObject({ status: 0 });
    await teller.stop();
    await killAll();
    for (const { dataDir } of cluster.nodes) rmSync(dataDir, { recursive: true });

    await cluster.up();
    const listing = async () => (await s3.objects()).map(({ name, bytes }) => [name, bytes.length]);
    const objects = await listing();
    expect(await registry('/subjects')).toEqual([]);
    expect(await runBin('odradek', ['restore', ...where])).toMatchObject({
      status: 0,
      stderr: expect.not.stringMatching(/odradek: warning|MaxListeners/),
    });
    expect(await listing()).toEqual(objects);
    expect(await registry('/subjects')).toEqual(['s']);
    expect(await registry('/schemas/ids/1')).toMatchObject({ schema: '"long"' });
    expect((await producer.send({ topic: 'transfers', value: { id: TRANSFERS, amount: 5 } })).offset).toBe(
      TRANSFERS,
    );
    expect(resets).toEqual(['replaced']);
    const restored = await audit(client);
    expect(restored).toBeGreaterThan(20);
    expect(restored).toBeLessThan(TRANSFERS);
    await expectKafkaJsToRead(cluster, 2 * restored);

    const successor = startTeller(bootstrap, 500);
    await expect.poll(() => successor.lastId, SOON).toBe(TRANSFERS);
    await successor.stop();
    expect(await audit(client)).toBe(TRANSFERS + 1);
  },
);
