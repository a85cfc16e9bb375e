/** The plan of a restore: what it predicts, what it rejects, and where consumers continue. */
import { describe, expect, test } from 'vitest';
import { entryName, spareName } from '../../../src/backups/runner/catalog.ts';
import { createBackup } from '../../../src/backups/runner/create.ts';
import { verifyBackup } from '../../../src/backups/runner/inspect.ts';
import { segmentsOf } from '../../../src/backups/runner/manifest.ts';
import { runRestore } from '../../../src/backups/runner/restore/restore.ts';
import { string } from '../../../src/client/index.ts';
import { ArchivedObjectError } from '../../../src/core/storage/object-store/object-store.ts';
import { lastSemanticsOf } from '../../../src/streams/admin/streams-semantics.ts';
import { inCluster, type Scene, valuesOf } from './support.ts';

const DAY_MS = 86_400_000;
const numbers = (from: number, to: number) => Array.from({ length: to - from }, (_, i) => String(from + i));
const at = (topic: string, offset: number) => ({ topic, partition: 0, offset });

async function write(
  { admin, producer }: Scene,
  topic: string,
  values: readonly string[],
  timestamp?: number,
) {
  await admin.createTopic({ name: topic, partitions: 1, ifNotExists: true });
  for (const value of values)
    await producer.send({ topic, key: value, value, ...(timestamp && { timestamp }) });
}

/** Returns a time that separates what came before from what follows. */
async function pause({ machine, now }: Scene): Promise<number> {
  await machine.sleep(1000);
  const ms = Math.floor(now());
  await machine.sleep(1000);
  return ms;
}

describe('a point in time', () => {
  test('that leaves no record does not replace a topic, unless an earlier backup has the records', () =>
    inCluster({}, async (scene) => {
      const { admin, backup, plan, restore, read, store } = scene;
      await write(scene, 't', numbers(0, 5));
      const first = await backup();
      const untilMs = await pause(scene);
      await write(scene, 't', numbers(5, 9));
      await admin.deleteRecords([at('t', 5)]);
      await backup();
      const options = { topics: ['t'], untilMs, overwrite: true };
      await expect(plan({ ...options, untilMs: untilMs - DAY_MS })).rejects.toThrow(
        'the restore would empty t',
      );

      const manifests = [...store.objects].filter(
        ([name]) => name.includes(first.id) && name.includes('manifest'),
      );
      for (const [name] of manifests) store.objects.delete(name);
      await expect(plan(options)).rejects.toThrow('t-0 at offsets 0 to 4');
      expect((await plan({ ...options, acceptLoss: true })).topics).toMatchObject([{ records: 0 }]);

      for (const [name, manifest] of manifests) store.objects.set(name, manifest);
      expect(await plan(options)).toMatchObject({
        topics: [{ records: 5 }],
        warnings: [expect.stringContaining('t gets back the records')],
      });
      await restore(options);
      expect(valuesOf(await read('t'))).toEqual(numbers(0, 5));
    }));

  test.each([
    { hasEarlier: false, offset: 0 },
    { hasEarlier: true, offset: 2 },
  ])(
    'rewinds a pipeline to offset $offset, so that it writes its lost results again',
    ({ hasEarlier, offset }) =>
      inCluster({}, async (scene) => {
        const { admin, backup, link, plan, read } = scene;
        await write(scene, 'orders', numbers(0, 6));
        await write(scene, 'invoices', numbers(0, 2));
        await admin.alterOffsets('billing', [at('orders', 2)]);
        if (hasEarlier) await backup();
        const untilMs = await pause(scene);
        await write(scene, 'invoices', numbers(2, 6));
        await admin.alterOffsets('billing', [at('orders', 6)]);
        await backup();
        await admin.alterOffsets('newcomer', [at('orders', 6)]);
        expect((await plan({ topics: ['invoices'], untilMs, overwrite: true })).warnings).toEqual([
          expect.stringContaining('billing (orders)'),
        ]);
        const planned = await plan({ topics: ['orders', 'invoices'], untilMs, overwrite: true });
        expect(planned).toMatchObject({
          topics: [{ records: 6 }, { records: 2 }],
          groups: [
            { groupId: 'billing', kind: 'group', pending: 6 - offset, repeated: 6 - offset },
            { groupId: 'newcomer', pending: 6 },
          ],
        });
        await runRestore(link, planned);
        expect(valuesOf(await read('invoices'))).toEqual(numbers(0, 2));
        expect(await admin.fetchOffsets('billing')).toMatchObject([{ offset }]);
        expect(await admin.fetchOffsets('newcomer')).toMatchObject([{ offset: 0 }]);
      }),
  );

  test.each([
    { hasEarlier: false, pending: 6 },
    { hasEarlier: true, pending: 4 },
  ])(
    'names the consumers that keep later progress, and rewinds them on request: %j',
    ({ hasEarlier, pending }) =>
      inCluster({}, async (scene) => {
        const { admin, backup, client, link, machine, plan } = scene;
        const queue = client.queue('emails', { value: string, replicationFactor: 1 });
        const process = async (from: number, to: number, whileWaiting: () => Promise<unknown>) => {
          await write(scene, 'orders', numbers(from, to));
          await queue.addMany(numbers(from, to).map((value) => ({ value })));
          await whileWaiting();
          const worker = queue.work(() => {});
          await machine.sleep(3000);
          await worker.close();
          await admin.alterOffsets('billing', [at('orders', to)]);
        };
        await process(0, 2, async () => {});
        await admin.alterOffsets('idle', [at('orders', 2)]);
        if (hasEarlier) await backup();
        let untilMs = 0;
        await process(2, 6, async () => {
          untilMs = await pause(scene);
        });
        await backup();
        const topics = (await admin.listTopics()).map(({ name }) => name);
        const options = { topics, overwrite: true };
        expect((await plan(options)).warnings).toEqual([]);
        expect(await plan({ ...options, untilMs })).toMatchObject({
          groups: [{ pending: 0 }, { pending: 0 }, { pending: 4 }],
          warnings: [
            expect.stringMatching(
              `billing \\(up to ${pending}\\), emails \\(up to ${pending}\\)\\. .*--rewind`,
            ),
          ],
        });
        const rewound = await plan({ ...options, untilMs, rewind: true });
        expect(rewound.groups).toMatchObject([{ pending }, { pending }, { groupId: 'idle', pending: 4 }]);
        expect(rewound.warnings.join()).not.toContain('add --rewind');
        await runRestore(link, rewound);
        expect(await queue.describe()).toMatchObject({ waiting: pending });
        expect(await admin.fetchOffsets('billing')).toMatchObject([{ offset: 6 - pending }]);
      }),
  );

  test('names the groups whose offsets were deleted since the earlier backup, and restores them on request', () =>
    inCluster({}, async (scene) => {
      const { admin, backup, plan, restore } = scene;
      await write(scene, 'orders', numbers(0, 6));
      for (const group of ['deleted', 'recreated']) await admin.alterOffsets(group, [at('orders', 2)]);
      await admin.alterShareOffsets('shared', [at('orders', 3)]);
      await backup();
      const untilMs = await pause(scene);
      await admin.deleteGroups(['deleted', 'recreated', 'shared']);
      await backup();
      await admin.alterOffsets('recreated', [at('orders', 6)]);
      const options = { topics: ['orders'], untilMs, overwrite: true };
      expect(await plan(options)).toMatchObject({
        groups: [{ groupId: 'recreated', pending: 6 }],
        warnings: [expect.stringMatching(/deleted, recreated, shared\. .*--rewind/)],
      });
      expect((await plan({ ...options, rewind: true })).warnings.join()).not.toContain('add --rewind');
      await restore({ ...options, rewind: true });
      for (const group of ['deleted', 'recreated'])
        expect(await admin.fetchOffsets(group)).toMatchObject([{ offset: 2 }]);
      expect(await admin.fetchShareOffsets('shared')).toMatchObject([{ offset: 3 }]);
    }));

  test('names the queues and schedules that may have been paused or resumed afterwards', () =>
    inCluster({}, async (scene) => {
      const { admin, backup, client, plan } = scene;
      const queue = (name: string) => client.queue(name, { replicationFactor: 1 });
      for (const name of ['always', 'never', 'paused', 'resumed']) {
        await queue(name).configure({});
        await queue(name).add(1);
      }
      for (const name of ['always', 'resumed']) await queue(name).pause();
      await backup();
      const untilMs = await pause(scene);
      await queue('paused').pause();
      await queue('resumed').resume();
      await admin.alterConfigs({ topic: 'never.delayed' }, { 'delay.schedules.paused': true });
      await backup();
      await queue('never').pause();
      const topics = (await admin.listTopics()).map(({ name }) => name);
      expect((await plan({ topics, untilMs, overwrite: true })).warnings).toEqual([
        expect.stringMatching(/will be paused, .*: never, paused\. .*queues resume/),
        expect.stringMatching(/will not be paused, .*: resumed\. /),
        expect.stringMatching(/schedules .* will be paused, .*: never.delayed\. /),
      ]);
    }));

  test('rewinds a group that may write to its own input, and names the way to move it forward', () =>
    inCluster({}, async (scene) => {
      const { admin, backup, link, plan, restore } = scene;
      await write(scene, 'pages', ['root']);
      const untilMs = await pause(scene);
      await write(scene, 'pages', ['link']);
      await admin.alterOffsets('crawler', [at('pages', 2)]);
      await backup();
      const planned = await plan({ topics: ['pages'], untilMs, overwrite: true });
      expect(planned.warnings).toEqual([expect.stringContaining('--only offsets --group GROUP')]);
      await runRestore(link, planned);
      expect(await admin.fetchOffsets('crawler')).toMatchObject([{ offset: 0 }]);
      await write(scene, 'pages', ['new']);
      await restore({ only: ['offsets'], groups: ['crawler'], overwrite: true });
      expect(await admin.fetchOffsets('crawler')).toMatchObject([{ offset: 1 }]);
    }));

  test('keeps an offset that was committed long before, and what an earlier backup contains', () =>
    inCluster({}, async (scene) => {
      const { admin, backup, now, plan, world } = scene;
      await write(scene, 'orders', numbers(0, 3));
      await admin.alterOffsets('idle', [at('orders', 3)]);
      for (const each of world.nodes) each.wallOffsetMs += DAY_MS;
      await write(scene, 'invoices', ['from a clock that is ahead'], Math.floor(now()) + 600_000);
      await admin.alterOffsets('billing', [at('orders', 1)]);
      const early = await pause(scene);
      await backup();
      const untilMs = await pause(scene);
      await write(scene, 'invoices', ['late']);
      await backup();
      const options = { topics: ['orders', 'invoices'], overwrite: true };
      expect(await plan({ ...options, untilMs: early })).toMatchObject({
        topics: [{ records: 3 }, { records: 0 }],
        groups: [
          { groupId: 'billing', pending: 3 },
          { groupId: 'idle', pending: 0 },
        ],
      });
      expect(await plan({ ...options, untilMs })).toMatchObject({
        topics: [{ records: 3 }, { records: 1 }],
        groups: [
          { groupId: 'billing', pending: 2 },
          { groupId: 'idle', pending: 0 },
        ],
      });
    }));

  test('takes compacted values from the earlier backup, and is rejected if no backup has them', () =>
    inCluster({}, async (scene) => {
      const { admin, backup, machine, plan, producer, read, restore } = scene;
      await admin.alterConfigs({ broker: 'all' }, { 'log.cleaner.backoff.ms': 1000 });
      const configs = { 'cleanup.policy': 'compact', 'max.compaction.lag.ms': 100 };
      await admin.createTopic({ name: 't', partitions: 1, configs });
      const replace = async (value: string) => {
        await producer.send({ topic: 't', key: 'k', value });
        while ((await read('t')).length > 1) await machine.sleep(2000);
      };
      await replace('a');
      await backup();
      const first = await pause(scene);
      await replace('b');
      await backup();
      await replace('c');
      const second = await pause(scene);
      await replace('d');
      await backup();
      await expect(plan({ topics: ['t'], untilMs: second, overwrite: true })).rejects.toThrow(
        'Compaction may have removed',
      );
      await restore({
        topics: ['t'],
        untilMs: first,
        newName: 'copy',
        configs: { 'cleanup.policy': 'delete' },
      });
      expect(valuesOf(await read('copy'))).toEqual(['a']);
    }));

  test('has the exact values of a compacted topic although the erasure deadline compacts it', () =>
    inCluster({ config: { erasureDeadlineMs: 420_000 }, timeoutMs: 900_000 }, async (scene) => {
      const { admin, backup, machine, producer, read, restore } = scene;
      await admin.createTopic({ name: 't', partitions: 1, configs: { 'cleanup.policy': 'compact' } });
      await producer.send({ topic: 't', key: 'k', value: 'older' });
      await backup();
      await producer.send({ topic: 't', key: 'k', value: 'exact' });
      const untilMs = await pause(scene);
      await producer.send({ topic: 't', key: 'k', value: 'mistake' });
      // These are two days of a deadline of seven.
      await machine.sleep(120_000);
      await backup();
      await restore({ topics: ['t'], untilMs, newName: 'copy' });
      expect(valuesOf(await read('copy')).at(-1)).toBe('exact');
    }));

  test.each([null, 0, DAY_MS])(
    'runs the later jobs of a queue again unless it deletes them, with queue.finished.retention.ms=%s',
    async (retentionMs) => {
      const options = { value: string, partitions: 1, replicationFactor: 1 };
      const config = { limits: { retentionCheckMs: 500 } };
      const { store, untilMs } = await inCluster({ config }, async (scene) => {
        const { admin, client, machine, backup, store } = scene;
        const queue = client.queue('jobs', options);
        const drain = async () => {
          const worker = queue.work(({ value }) => write(scene, 'results', [value]));
          await machine.sleep(8000);
          await worker.close();
        };
        await queue.add('before');
        await admin.alterConfigs({ topic: 'jobs' }, { 'queue.finished.retention.ms': retentionMs });
        await drain();
        await queue.add('waiting');
        await backup();
        await queue.add('between');
        const untilMs = await pause(scene);
        await queue.add('after');
        await drain();
        await backup();
        return { store, untilMs };
      });
      await inCluster({ store }, async ({ client, machine, plan, restore, read }) => {
        if (retentionMs === 0)
          return expect(plan({ untilMs })).rejects.toThrow('The queue jobs may lose work');
        expect((await plan({ untilMs })).groups).toMatchObject([{ kind: 'queue', pending: 2, repeated: 2 }]);
        await restore({ untilMs });
        expect(valuesOf(await read('results'))).toEqual(['before']);
        const handled: string[] = [];
        client.queue('jobs', options).work(({ value }) => void handled.push(value));
        await machine.sleep(5000);
        expect(handled).toEqual(['waiting', 'between']);
      });
    },
  );

  test('of a queue with delayed jobs is rejected only if its configs let compaction precede the backup', async () => {
    const options = { value: string, partitions: 1, replicationFactor: 1 };
    const planWith = async (configs: Record<string, number>, retentionMs = -1) => {
      const { store, untilMs } = await inCluster({}, async (scene) => {
        const { admin, client, machine, backup, store } = scene;
        const queue = client.queue('jobs', options);
        await queue.configure();
        await admin.alterConfigs({ topic: 'jobs' }, { 'queue.finished.retention.ms': retentionMs });
        await admin.alterConfigs({ topic: 'jobs.delayed' }, { 'min.cleanable.dirty.ratio': 0, ...configs });
        await backup();
        await queue.add('delayed', { delayMs: 5000 });
        const untilMs = await pause(scene);
        for (const waitMs of [70_000, 200_000]) {
          await machine.sleep(waitMs);
          await queue.add('later', { delayMs: DAY_MS });
        }
        await machine.sleep(30_000);
        await backup();
        return { store, untilMs };
      });
      return inCluster({ store }, ({ plan }) => plan({ untilMs, acceptLoss: true }));
    };
    const compacted = [expect.stringMatching(/jobs\.delayed .* min\.compaction\.lag\.ms/)];
    expect((await planWith({})).losses).toEqual([]);
    expect((await planWith({ 'max.compaction.lag.ms': 120_000 })).losses).toEqual(compacted);
    expect((await planWith({}, 0)).losses).toEqual(compacted);
    expect((await planWith({ 'min.compaction.lag.ms': DAY_MS }, 0)).losses).toEqual([]);
  });

  test('names the records that one timestamp from the future hides', () =>
    inCluster({}, async (scene) => {
      await write(scene, 'ahead', ['first']);
      await write(scene, 'ahead', ['wrong clock'], Math.floor(scene.now()) + 1_800_000);
      await write(scene, 'ahead', numbers(0, 3));
      const untilMs = await pause(scene);
      await write(scene, 'ahead', ['late']);
      await write(scene, 'skewed', ['late']);
      await write(scene, 'skewed', ['slow clock'], untilMs);
      await scene.backup();
      const { warnings } = await scene.plan({ untilMs, topics: ['ahead', 'skewed'], overwrite: true });
      expect(warnings).toEqual([expect.stringMatching(/clock is wrong.*: 3 in ahead-0 after offset 1$/)]);
    }));
});

test('the input of a streams application is restored only with its state', async () => {
  const store = await inCluster({}, async (scene) => {
    const { admin, backup, plan, store } = scene;
    await write(scene, 'clicks', numbers(0, 2));
    await write(scene, 'app-counts-changelog', ['2']);
    await admin.alterOffsets('app', [at('clicks', 2)]);
    await backup();
    for (const [restored, lacking] of [
      ['clicks', 'app-counts-changelog'],
      ['app-counts-changelog', 'clicks'],
    ] as const)
      await expect(plan({ topics: [restored], overwrite: true })).rejects.toThrow(`Add --topic ${lacking}`);
    await expect(plan({ only: ['offsets'], groups: ['app'], overwrite: true })).rejects.toThrow(
      'count records twice',
    );
    const whole = await plan({ topics: ['clicks', 'app-counts-changelog'], overwrite: true });
    expect(whole.groups).toMatchObject([{ groupId: 'app', kind: 'streams', pending: 0 }]);
    return store;
  });
  await inCluster({ store }, async ({ plan }) =>
    expect((await plan({ topics: ['clicks'] })).groups).toMatchObject([
      { pending: 2, notes: ['rebuilds its state from the start of its inputs'] },
    ]),
  );
});

test('a streams application that starts over after a restore keeps semantics 1', async () => {
  const store = await inCluster({}, async (scene) => {
    await write(scene, 'clicks', numbers(0, 2));
    await write(scene, 'app-counts-changelog', ['2']);
    await scene.admin.alterOffsets('app', [{ ...at('clicks', 2), metadata: 'streams/1 owner k2:9x:1' }]);
    await scene.backup();
    return scene.store;
  });
  await inCluster({ store }, async ({ admin, restore }) => {
    await restore({ topics: ['clicks'] });
    const commits = await admin.fetchOffsets('app');
    expect(commits).toMatchObject([{ offset: 0 }]);
    expect(lastSemanticsOf(commits.map(({ metadata }) => metadata))).toBe(1);
  });
});

test('the records that retention will delete are counted, and a config can apply to one topic', () =>
  inCluster({}, async (scene) => {
    const { backup, image, now, plan, restore } = scene;
    const oldMs = Math.floor(now()) - 30 * DAY_MS;
    await write(scene, 'old', numbers(0, 3), oldMs);
    await write(scene, 'old', ['new']);
    await write(scene, 'other', ['new']);
    await backup();
    const options = { topics: ['old', 'other'], untilMs: oldMs + 1, overwrite: true };
    expect((await plan(options)).warnings).toEqual([
      expect.stringMatching(/up to 3 of the 3 in old, unless you add --config old:retention.ms=-1/),
    ]);
    await expect(plan({ ...options, configs: { 'typo:retention.ms': '-1' } })).rejects.toThrow(
      'not being restored',
    );
    await restore({ ...options, configs: { 'old:retention.ms': '-1' } });
    expect(['old', 'other'].map((name) => image().topicByName(name)?.config.retentionMs)).toEqual([
      -1,
      7 * DAY_MS,
    ]);
  }));

test('tiered topics are restored under any default retention, and an archive that stays local is named', async () => {
  const config = { tieredStorage: { url: 's3://tier' } };
  const store = await inCluster({ config }, async ({ admin, backup, store }) => {
    await admin.alterConfigs({ broker: 'all' }, { 'log.retention.ms': 365 * DAY_MS });
    const tiered = { 'remote.storage.enable': true };
    await admin.createTopic({ name: 't', configs: { ...tiered, 'local.retention.ms': 30 * DAY_MS } });
    await admin.createTopic({ name: 'archive', configs: { ...tiered, 'remote.log.copy.disable': true } });
    await backup();
    return store;
  });
  const archive = expect.stringContaining('All records of archive will be on local disks');
  await inCluster({ store, config }, async ({ plan, restore, image }) => {
    expect((await plan()).warnings).toEqual([archive]);
    await restore();
    expect(image().topicByName('t')?.configs.has('retention.ms')).toBe(false);
    expect(image().topicByName('t')?.config).toMatchObject({
      retentionMs: 365 * DAY_MS,
      tiering: { localRetentionMs: 30 * DAY_MS },
    });
  });
  await inCluster({ store, config }, async ({ admin, plan, restore }) => {
    await admin.alterConfigs({ broker: 'all' }, { 'log.retention.ms': DAY_MS });
    expect((await plan()).warnings).toEqual([
      expect.stringContaining('local.retention.ms conflicts'),
      archive,
    ]);
    await restore();
  });
});

test('a backup is restored even if its topics would now reject their own records', async () => {
  const strict = {
    small: { 'max.message.bytes': 100 },
    recent: { 'message.timestamp.before.max.ms': 1 },
    keyed: { 'cleanup.policy': 'compact' },
    typed: { 'confluent.value.schema.validation': true },
  };
  const store = await inCluster({}, async ({ admin, client, link, producer, store }) => {
    for (const [topic, configs] of Object.entries({ ...strict, excluded: {} })) {
      await admin.createTopic({ name: topic, partitions: 1 });
      await producer.send({ topic, value: 'x'.repeat(500) });
      await admin.alterConfigs({ topic }, configs);
      await admin.alterOffsets('g', [at(topic, 1)]);
    }
    await client.queue('jobs', { partitions: 1, replicationFactor: 1 }).configure();
    const { id } = await createBackup({ cluster: link, store, excludedTopics: ['excluded', 'dlq.jobs'] });
    expect((await verifyBackup(store, id)).problems).toEqual([]);
    return store;
  });
  const config = { topicDefaults: { replicationFactor: 1, minInsyncReplicas: 2 } };
  await inCluster({ store, config }, async ({ admin, plan, read, restore }) => {
    expect((await plan()).warnings).toEqual([expect.stringContaining('dlq.jobs, excluded')]);
    await restore();
    for (const topic of Object.keys(strict)) expect(await read(topic)).toHaveLength(1);
    expect(await admin.fetchOffsets('g')).toHaveLength(4);
  });
});

test('a drill starts with schedules paused, and delayed jobs still run', async () => {
  const options = { value: string, partitions: 1, replicationFactor: 1 };
  const store = await inCluster({}, async ({ client, backup, store }) => {
    const queue = client.queue('jobs', options);
    await queue.schedule('tick', 'tick', { cron: '0 0 * * *' });
    await queue.add('delayed', { delayMs: 3_600_000 });
    await backup();
    return store;
  });
  await inCluster({ store }, async ({ admin, machine, read, restore, world }) => {
    await restore({ pauseSchedules: true });
    for (const each of world.nodes) each.wallOffsetMs += 2 * DAY_MS;
    await machine.sleep(120_000);
    expect(valuesOf(await read('jobs'))).toEqual(['delayed']);
    expect((await admin.describeQueue('jobs')).problems).toEqual([
      expect.stringContaining('schedules are paused'),
    ]);
    await admin.alterConfigs({ topic: 'jobs.delayed' }, { 'delay.schedules.paused': false });
    await machine.sleep(3000);
    expect(valuesOf(await read('jobs'))).toEqual(['delayed', 'tick']);
  });
});

test('the newest backup that has a deleted topic is named', () =>
  inCluster({}, async (scene) => {
    await write(scene, 't', numbers(0, 3));
    await scene.backup();
    const { id } = await scene.backup();
    const untilMs = await pause(scene);
    await scene.admin.deleteTopics(['t']);
    await scene.backup();
    for (const options of [{}, { untilMs }])
      await expect(scene.plan({ topics: ['t'], ...options })).rejects.toThrow(`--id ${id}`);
  }));

test('archived objects prevent a restore only until they are retrieved', () =>
  inCluster({}, async (scene) => {
    const { backup, plan, restore, read, store } = scene;
    await write(scene, 't', numbers(0, 3));
    await backup();
    // S3 lists a retrieved object with the storage class of its archive.
    const list = store.list.bind(store);
    store.list = async function* (prefix) {
      for await (const object of list(prefix))
        yield { ...object, isArchived: object.name.endsWith('.segment') };
    };
    store.before = ({ name }) => {
      if (name.endsWith('.segment')) throw new ArchivedObjectError('the store', name);
    };
    const options = { topics: ['t'], newName: 'copy' };
    await expect(plan(options)).rejects.toThrow('retrieve the archived objects');
    store.before = undefined;
    await restore(options);
    expect(valuesOf(await read('copy'))).toEqual(numbers(0, 3));
  }));

test('a restore names the last readable backup if the newest one has no readable manifest', () =>
  inCluster({}, async ({ backup, plan, store }) => {
    const [older, { id }] = [await backup(), await backup()];
    for (const name of [entryName(id, 'manifest'), spareName(id, 'manifest')])
      store.objects.get(name)?.bytes.fill(0);
    await expect(plan({ only: ['users'] })).rejects.toThrow(`--id ${older.id}`);
  }));

test('a corrupt byte costs its batch or nothing, a missing object its offsets, and each gap is named', () =>
  inCluster({}, async (scene) => {
    const { admin, backup, client, link, plan, read, store } = scene;
    await write(scene, 't', numbers(0, 10));
    const writer = client.producer({ transactionalId: 'x' });
    await writer.begin();
    await writer.send({ topic: 't', value: 'aborted' });
    await writer.abort();
    await write(scene, 't', numbers(12, 15));
    const [{ name = '' } = {}] = segmentsOf(await backup());
    const object = store.objects.get(name) as { bytes: Uint8Array; modifiedMs: number };
    const original = await read('t');
    const restoreWith = async (bytes: Uint8Array | undefined) => {
      if (bytes) store.objects.set(name, { ...object, bytes });
      else store.objects.delete(name);
      const copy = { topics: ['t'], newName: 'copy' };
      const planned = await plan({ ...copy, allowGaps: true });
      if (planned.gaps.length > 0)
        await expect(plan({ ...copy, isThorough: true })).rejects.toThrow('--allow-gaps');
      await runRestore(link, planned);
      const kept = original.filter(
        ({ offset }) => !planned.gaps.some((gap) => gap.baseOffset <= offset && offset < gap.endOffset),
      );
      expect(await read('copy')).toEqual(kept);
      expect(planned.topics[0]?.records).toBe(kept.length);
      await admin.deleteTopics(['copy']);
      return planned.gaps.map(({ baseOffset, endOffset }) => [baseOffset, endOffset]);
    };
    const flipped = (position: number) => object.bytes.with(position, (object.bytes.at(position) ?? 0) ^ 1);
    // Each of the first batches has 70 bytes, and its base offset ends at the eighth.
    expect(await restoreWith(flipped(3 * 70 + 65))).toEqual([[3, 4]]);
    expect(await restoreWith(flipped(4 * 70 + 7))).toEqual([[4, 5]]);
    expect(await restoreWith(flipped(-20))).toEqual([]);
    expect(await restoreWith(object.bytes.subarray(0, 2 * 70 + 5))).toEqual([[2, 15]]);
    expect(await restoreWith(undefined)).toEqual([[0, 15]]);
  }));

test('users, ACLs, quotas and offsets are restored alone, even if all records are lost', () => {
  const clusterSecret = 'a secret of at least thirty-two characters';
  const config = { security: { acls: true, superUsers: ['User:ANONYMOUS'], clusterSecret } };
  return inCluster({ config }, async (scene) => {
    const { admin, backup, image, plan, restore, store } = scene;
    await write(scene, 't', numbers(0, 4));
    await admin.setPassword('ada', 'a password');
    await admin.createAcls([
      { permission: 'allow', principal: 'User:ada', resource: 'topic', name: 't', operation: 'read' },
    ]);
    await admin.alterQuotas({ user: 'ada' }, { producer_byte_rate: 1000 });
    for (const group of ['deleted', 'moved']) await admin.alterOffsets(group, [at('t', 2)]);
    for (const { name } of segmentsOf(await backup())) store.objects.delete(name);
    await admin.deleteUser('ada');
    await admin.deleteAcls({ principal: 'User:ada' });
    await admin.alterQuotas({ user: 'ada' }, { producer_byte_rate: null });
    await admin.deleteGroups(['deleted']);
    await admin.alterOffsets('moved', [at('t', 4)]);
    const sizes = () =>
      [image().scramCredentials, image().acls, image().clientQuotas].map(({ size }) => Math.sign(size));
    const offsets = async () =>
      Promise.all(['deleted', 'moved'].map(async (group) => (await admin.fetchOffsets(group))[0]?.offset));
    await restore({ only: ['acls'] });
    expect(sizes()).toEqual([0, 1, 0]);
    await restore({ only: ['users', 'quotas'] });
    expect([sizes(), await offsets()]).toEqual([
      [1, 1, 1],
      [undefined, 4],
    ]);
    await restore({ only: ['offsets'] });
    expect(await offsets()).toEqual([2, 4]);
    await restore({ only: ['offsets'], groups: ['moved'], overwrite: true });
    expect(await offsets()).toEqual([2, 2]);
    await admin.deleteTopics(['t']);
    await write(scene, 't', numbers(0, 4));
    await expect(plan({ only: ['offsets'] })).rejects.toThrow('were recreated');
  });
});
