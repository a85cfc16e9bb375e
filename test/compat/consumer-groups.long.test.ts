/** Tests the unmodified `kafka-consumer-groups` tool on a group of Odradek consumers. */
import { mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { QUICK_JVM } from '../counterparts/java.ts';
import { hasJava, kafkaClassPath } from './kafka-jars.ts';
import { type CompatCluster, run, startCluster } from './support.ts';

const FETCH_TIMEOUT_MS = 300_000;
const P0 = { topic: 'orders', partition: 0 };

describe.skipIf(!hasJava)('kafka-consumer-groups (needs java and maven)', () => {
  let cluster: CompatCluster;

  beforeAll(async () => {
    kafkaClassPath();
    cluster = await startCluster(1);
    const admin = cluster.client.admin();
    for (const name of ['orders', 'returns']) {
      await admin.createTopic({ name });
      await cluster.client.producer().sendMany(['a', 'b', 'c'].map((value) => ({ topic: name, value })));
    }
    await admin.alterOffsets('g', [
      { ...P0, offset: 3 },
      { topic: 'returns', partition: 0, offset: 1 },
    ]);
  }, FETCH_TIMEOUT_MS);

  afterAll(() => cluster.stop());

  /** Runs the tool and returns its rows without the column padding. */
  async function groups(...args: string[]): Promise<string[]> {
    const mainClass = 'org.apache.kafka.tools.consumer.group.ConsumerGroupCommand';
    const java = [...QUICK_JVM, '-cp', kafkaClassPath(), mainClass];
    const { stdout, stderr } = await run('java', [...java, '--bootstrap-server', cluster.kafka, ...args]);
    return `${stdout}${stderr}`.split('\n').map((line) => line.trim().split(/\s+/).join(' '));
  }

  const committed = async () =>
    (await cluster.client.admin().fetchOffsets('g')).map(({ topic, offset }) => `${topic} ${offset}`);

  test('lists and describes groups', async () => {
    expect(await groups('--list', '--state')).toContain('g Empty');
    const described = await groups('--describe', '--group', 'g');
    expect(described).toContain('g orders 0 3 3 0 - - -');
    expect(described).toContain('g returns 0 1 3 2 - - -');
  });

  test('resets offsets, and the odradek CLI reads its export', async () => {
    const reset = (...args: string[]) => groups('--reset-offsets', '--group', 'g', ...args);
    expect(await reset('--topic', 'orders', '--shift-by', '-2', '--execute')).toContain('g orders 0 1');
    const exported = await reset('--all-topics', '--to-current', '--export', '--dry-run');
    const file = join(mkdtempSync(join(tmpdir(), 'odradek-offsets-')), 'offsets.csv');
    writeFileSync(file, exported.join('\n'));
    await cluster.client.admin().alterOffsets('g', [{ ...P0, offset: 3 }]);
    const odradek = ['groups', 'reset-offsets', 'g', '--from-file', file, '--bootstrap', cluster.bootstrap];
    expect(await run('bin/odradek', odradek)).toMatchObject({ status: 0 });
    expect(await committed()).toEqual(['orders 1', 'returns 1']);
  });

  test('leaves the offsets of active members unchanged, and deletes the rest', async () => {
    const consumer = cluster.client.consumer({ group: 'g' });
    consumer.subscribe('orders');
    while (consumer.assignment().length === 0) await consumer.poll(100);
    const refused = await groups(
      '--reset-offsets',
      '--group',
      'g',
      '--topic',
      'orders',
      '--to-latest',
      '--execute',
    );
    expect(refused.join()).toContain("only be reset if the group 'g' is inactive");
    const topics = ['--topic', 'orders', '--topic', 'returns'];
    const deleted = await groups('--delete-offsets', '--group', 'g', ...topics);
    expect(deleted).toContain('returns 0 Successful');
    expect(deleted.join()).toContain('GroupSubscribedToTopicException');
    await consumer.close();
    expect((await groups('--delete', '--group', 'g')).join()).toContain('was successful');
    expect(await cluster.client.admin().listGroups()).toEqual([]);
  });
});
