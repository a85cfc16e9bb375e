import { expect, test } from 'vitest';
import { inCluster } from '../backups/restore/support.ts';

const MIN_ISR = 'min.insync.replicas';
const UNCONFIGURED = { nodes: 3, config: { topicDefaults: {}, createTopicsOnUse: true } };

type Admin = Parameters<Parameters<typeof inCluster>[1]>[0]['admin'];

async function described(admin: Admin, resource: Parameters<Admin['describeConfigs']>[0]) {
  const config = (await admin.describeConfigs(resource)).find(({ name }) => name === MIN_ISR);
  return `${config?.value} (${config?.source})`;
}

test('explicit, automatic and queue topics with three replicas get min.insync.replicas=2', () =>
  inCluster(UNCONFIGURED, async ({ admin, client, producer, image }) => {
    await admin.createTopic({ name: 'explicit' });
    await producer.send({ topic: 'automatic', value: 'a' });
    await client.queue('jobs').add('a', { delayMs: 60_000 });
    const topics = [...image().topics.values()];
    expect(topics.length).toBeGreaterThan(3);
    for (const { name } of topics) expect(await described(admin, { topic: name })).toBe('2 (static-broker)');
    expect(await described(admin, { broker: 1 })).toBe('2 (default)');
  }));

test('a configured default of 1 applies to topics with three replicas', () =>
  inCluster({ nodes: 3, config: { topicDefaults: { minInsyncReplicas: 1 } } }, async ({ admin }) => {
    await admin.createTopic({ name: 't' });
    expect(await described(admin, { topic: 't' })).toBe('1 (default)');
    expect(await described(admin, { broker: 1 })).toBe('1 (static-broker)');
  }));

test('a restored topic keeps the min.insync.replicas that it had in the backup', () =>
  inCluster(UNCONFIGURED, async ({ admin, producer, backup, restore }) => {
    await admin.createTopics([
      { name: 'old', configs: { [MIN_ISR]: 1 } },
      { name: 'new' },
      { name: 'set', configs: { [MIN_ISR]: 2 } },
    ]);
    await admin.alterConfigs({ topic: 'old' }, { [MIN_ISR]: null });
    await producer.send({ topic: 'old', value: 'a' });
    await backup();
    await restore({ topics: ['old', 'new', 'set'], overwrite: true });
    expect(await described(admin, { topic: 'old' })).toBe('1 (default)');
    expect(await described(admin, { topic: 'new' })).toBe('2 (static-broker)');
    expect(await described(admin, { topic: 'set' })).toBe('2 (topic)');
    await admin.alterConfigs({ broker: 'all' }, { [MIN_ISR]: 1 });
    expect(await described(admin, { topic: 'new' })).toBe('2 (static-broker)');
  }));

test('a topic still accepts writes after its replication factor is lowered to 1', () =>
  inCluster(UNCONFIGURED, async ({ admin, producer, machine, image, read }) => {
    await admin.createTopic({ name: 't', partitions: 1 });
    await admin.alterPartitionReassignments([{ topic: 't', partition: 0, replicas: [1] }]);
    while (image().topicByName('t')?.partitions[0]?.replicas.length !== 1) await machine.sleep(100);
    await producer.send({ topic: 't', value: 'a' });
    expect(await read('t')).toMatchObject([{ value: 'a' }]);
  }));
