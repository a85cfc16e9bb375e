/** The state that queues and streams applications keep outside their records survives a restore. */
import { expect, test } from 'vitest';
import { json, string } from '../../../src/client/index.ts';
import { streams } from '../../../src/streams/app.ts';
import { count, tumbling } from '../../../src/streams/dsl/index.ts';
import { inCluster, type Scene, valuesOf } from './support.ts';

test('a queue keeps its pause, its concurrency limit, its statuses and its flows, but no lease', async () => {
  const options = { value: string, result: string, partitions: 1, replicationFactor: 1 };
  const store = await inCluster({}, async ({ client, machine, backup, plan, store }) => {
    const queue = client.queue('jobs', options);
    await queue.add('done', { jobId: 'done' });
    await queue.addFlow({ jobId: 'parent', value: 'parent', children: [{ value: 'a' }, { value: 'b' }] });
    queue.work(({ value }) => (value === 'done' ? 'result' : new Promise<string>(() => {})), {
      concurrency: 4,
      globalConcurrency: 1,
    });
    await machine.sleep(5000);
    await queue.pause();
    expect(await queue.describe()).toMatchObject({ running: 1 });
    await backup();
    await expect(plan({ topics: ['jobs'], overwrite: true })).rejects.toThrow('jobs.status');
    return store;
  });
  await inCluster({ store }, async ({ client, machine, restore }) => {
    await restore();
    const queue = client.queue('jobs', options);
    const events: string[] = [];
    queue.work(
      async ({ value }) => {
        events.push(`${value} began`);
        await machine.sleep(100);
        events.push(`${value} ended`);
        return value;
      },
      { concurrency: 4 },
    );
    await machine.sleep(3000);
    expect(events).toEqual([]);
    expect(await queue.getJob('done')).toMatchObject({ state: 'completed', result: 'result' });
    await queue.resume();
    expect(await queue.waitForJob('parent', { timeoutMs: 5000 })).toBe('parent');
    expect(events).toEqual(['a', 'b', 'parent'].flatMap((job) => [`${job} began`, `${job} ended`]));
  });
});

test('a streams application keeps its watermarks and its open windows', async () => {
  const run = async ({ client, machine }: Scene, times: readonly number[]) => {
    await client.producer().sendMany(times.map((at) => ({ topic: 'clicks', key: 'k', value: String(at) })));
    const app = streams(client, { applicationId: 'app' });
    const windows = app
      .stream('clicks', { value: json<number>(), timestamp: (at) => at })
      .keyBy(() => 'all')
      .repartition('by-page')
      .groupByKey()
      .window(tumbling({ ms: 1000, grace: { ms: 0 } }))
      .aggregate('windows', count());
    windows
      .final()
      .map(({ value }) => `count ${value}`)
      .to('results', { value: string });
    windows
      .late()
      .map((at) => `late ${at}`)
      .to('results', { value: string });
    const done = app.run();
    await machine.sleep(8000);
    await app.close();
    await done;
  };
  const store = await inCluster({}, async (scene) => {
    for (const name of ['clicks', 'results']) await scene.admin.createTopic({ name, partitions: 1 });
    await run(scene, [1100, 2100, 2200]);
    await scene.backup();
    return scene.store;
  });
  await inCluster({ store }, async (scene) => {
    await scene.restore();
    await run(scene, [1200, 2300, 3100]);
    expect(valuesOf(await scene.read('results'))).toEqual(['count 1', 'late 1200', 'count 3']);
  });
});
