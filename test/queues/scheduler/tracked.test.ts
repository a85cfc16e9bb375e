/** What the scheduler tells the owner of tracked jobs: the ticks of tracked schedules, and where a delayed job went. */

import { describe, expect, test } from 'vitest';
import { json, type ScheduleOptions } from '../../../src/client/index.ts';
import { readUtf8 } from '../../../src/core/protocol/bytes/utf8.ts';
import type { NodeConfigInput } from '../../../src/core/server/config/config.ts';
import {
  type QueueTopicNames,
  queueTopicConfigs,
  queueTopicNames,
} from '../../../src/queues/client/names.ts';
import { DELAY_HEADER as H, JOB_DUE_HEADER } from '../../../src/queues/protocol/delay-headers.ts';
import { commandRecord, TRACKING_HEADER } from '../../../src/queues/protocol/job-tracking.ts';
import { JOB_COMMAND } from '../../../src/queues/protocol/messages/update-jobs.ts';
import { loadCron } from '../../../src/queues/scheduler/cron.ts';
import { NO_BACKOFF, range, simulatedQueue } from '../client/simulated-queue.ts';
import { all } from './support.ts';

const EVERY_SECOND = { everyMs: 1_000, track: true };

async function scene(nodes: 1 | 3 = 1, config: Partial<NodeConfigInput> = {}) {
  await loadCron();
  const sim = await simulatedQueue(nodes, {}, config);
  const { cluster, client, queue, run, wait } = sim;
  const admin = client.admin();
  const topic = (name: string) => cluster.controller?.node?.store.image.topicByName(name);
  const leaderOf = (name: string) => cluster.member(topic(name)?.partitions[0]?.leader ?? -1);
  return {
    ...sim,
    admin,
    leaderOf,
    blocked: () => leaderOf('jobs.delayed').node?.scheduler.stats(topic('jobs.delayed')?.id ?? '')?.blocked,
    stateOf: async (id: string) => (await run(queue.getJob(id)))?.state,
    /** A consumer that knows nothing of tracking, like Kafka's. */
    consumer: () => client.shareConsumer({ group: 'jobs', topics: ['jobs'], value: json() }),
    /** Puts the queue on node 1 and the only replica of its status topic on node 3, which the result stops. */
    async withLoneStatus() {
      for (const [role, name] of Object.entries(queueTopicNames('jobs'))) {
        const configs = queueTopicConfigs('jobs', role as keyof QueueTopicNames);
        await run(admin.createTopic({ name, replicationFactor: 1, configs }));
        await run(
          admin.alterPartitionReassignments([
            { topic: name, partition: 0, replicas: [role === 'status' ? 3 : 1] },
          ]),
        );
      }
      await wait(3_000);
      return async () => {
        cluster.stop(cluster.member(3));
        await wait(8_000);
        expect(topic('jobs.status')?.partitions[0]?.leader).toBe(-1);
      };
    },
  };
}

describe('a tracked schedule', () => {
  test('adds jobs with a record, their own attempts and the headers of the schedule', async () => {
    const { queue, run, work, until } = await scene();
    const options = { attempts: 2, ...NO_BACKOFF, priority: 7 };
    const headers = { tenant: 'a' };
    await run(queue.schedule('report', 'r', { cron: '*/10 * * * * *', headers, ...options }));
    const [schedule] = await run(all(queue.schedules()));
    expect(schedule).toMatchObject({ id: 'report', track: true, options });
    const w = work(() => Promise.reject(new Error('no')), { attempts: 5 });
    await until(() => w.failed.length === 2);
    const job = await run(queue.getJob(`report@${schedule?.at}`));
    expect(job).toMatchObject({ state: 'failed', attempts: 2, value: 'r', options });
    expect(job?.headers?.map(({ key, value }) => [key, value && readUtf8(value)])).toEqual([
      ['tenant', 'a'],
      [JOB_DUE_HEADER, `${schedule?.at}`],
    ]);
  });

  test("is not implied by the queue's option track, and keeps its tick when it becomes tracked", async () => {
    const { client, run, wait } = await scene();
    const queue = client.queue('jobs', { track: true });
    await run(queue.schedule('s', null, { everyMs: 1_000 }));
    await wait(1_500);
    const [plain] = await run(all(queue.schedules()));
    expect(plain).not.toHaveProperty('track');
    await run(queue.schedule('s', null, EVERY_SECOND));
    await wait(1_000);
    const { jobs } = await run(queue.listJobs({ state: 'waiting' }));
    expect(jobs).toMatchObject([{ id: `s@${plain?.at}`, value: null }]);
  });

  test('adds each tick exactly once while the leaders of its topics lose power', async () => {
    const { queue, cluster, run, wait, until, leaderOf } = await scene(3);
    await run(queue.schedule('s', 1, { everyMs: 100, track: true }));
    for (const round of range(6)) {
      await wait(500 + 17 * round);
      const member = leaderOf(round % 2 === 0 ? 'jobs.delayed' : 'jobs.status');
      cluster.kill(member, 'power');
      await wait(4_000);
      cluster.start(member);
      await until(() => cluster.isReady);
      await wait(1_500);
    }
    const [{ at: nextMs = 0 } = {}] = await run(all(queue.schedules()));
    await run(queue.unschedule('s'));
    await wait(1_000);
    const { jobs } = await run(queue.listJobs({ state: 'waiting', limit: 1_000 }));
    const ticks = jobs.map(({ id }) => Number(id.slice(2))).sort();
    expect(ticks).toEqual(ticks.map((_, at) => (ticks[0] ?? 0) + 100 * at));
    expect(ticks).toContain(nextMs - 100);
    expect(ticks.length).toBeGreaterThan(350);
  });

  test('skips ticks while its job is unfinished, also in a long backoff', async () => {
    const { queue, run, work, wait, until } = await scene();
    const backoff = { type: 'fixed', delayMs: 30_000, jitter: 0 } as const;
    await run(queue.schedule('s', 's', { everyMs: 1_000, skipIfUnfinished: true, backoff }));
    await wait(3_500);
    let isFirst = true;
    const w = work(() => {
      if (!isFirst) return;
      isFirst = false;
      throw new Error('later');
    });
    await wait(25_000);
    expect(w.started).toEqual(['s#1']);
    await until(() => w.started.length === 3);
    expect(w.started).toEqual(['s#1', 's#2', 's#1']);
  });

  test('drops its ticks at the memory limit, and continues when there is room', async () => {
    const { queue, world, run, work, wait, until, sleep } = await scene(1, {
      limits: { trackedJobsBytesMax: 2 ** 16 },
    });
    await run(queue.schedule('s', 's', { everyMs: 100, track: true }));
    const gate = { isOpen: false };
    const w = work(
      async () => {
        while (!gate.isOpen) await sleep(500);
      },
      { concurrency: 200 },
    );
    await wait(20_000);
    const { waiting, running } = await run(queue.countJobs());
    expect(waiting + running).toBeLessThan(100);
    expect(JSON.stringify(world.log)).toContain('have reached limits.trackedJobsBytesMax');
    gate.isOpen = true;
    await until(() => w.completed.length > waiting + running + 5);
  });

  test.each(['offline', 'missing'])('waits while its status topic is %s, and others do not', async (how) => {
    const { queue, admin, cluster, run, wait, blocked, withLoneStatus, consumer } = await scene(3);
    const stop = await withLoneStatus();
    await run(queue.schedule('tracked', 'tracked', { everyMs: 10_000, track: true }));
    await run(queue.schedule('plain', 'plain', { everyMs: 10_000 }));
    await (how === 'offline' ? stop() : run(admin.deleteTopics(['jobs.status'])).then(() => wait(8_000)));
    await wait(3_000);
    expect(blocked()).toBe(1);
    await run(queue.configure({}));
    expect(await run(consumer().poll(5_000))).toMatchObject([{ value: 'plain' }]);
    if (how === 'offline') cluster.start(cluster.member(3));
    else await run(admin.createTopic({ name: 'jobs.status', configs: queueTopicConfigs('jobs', 'status') }));
    await wait(2_500);
    expect(blocked()).toBe(0);
    expect((await run(queue.listJobs({ state: 'waiting' }))).jobs).toMatchObject([{ value: 'tracked' }]);
  });

  test('does not fire while schedules are paused, as after a restore', async () => {
    const { queue, admin, run, wait } = await scene();
    await run(queue.schedule('s', 1, EVERY_SECOND));
    await run(admin.alterConfigs({ topic: 'jobs.delayed' }, { 'delay.schedules.paused': true }));
    await wait(2_500);
    expect(await run(queue.countJobs())).toMatchObject({ waiting: 0 });
    await run(admin.alterConfigs({ topic: 'jobs.delayed' }, { 'delay.schedules.paused': false }));
    await wait(300);
    expect(await run(queue.countJobs())).toMatchObject({ waiting: 2 });
  });

  test('is rejected if its jobs would be', async () => {
    const { queue, client, admin, run } = await scene();
    const schedule = (id: string, options: ScheduleOptions, value = '') =>
      expect(run(queue.schedule(id, value, { everyMs: 1_000, ...options }))).rejects;
    await schedule('s', { track: false, attempts: 2 }).toThrow('track: false');
    await schedule('s', { priority: 1, key: 'k' }).toThrow('with a key');
    await schedule('odradek.s', { track: true }).toThrow('must not be empty or start with');
    await schedule('\0'.repeat(500), { track: true }).toThrow('too long');
    await run(admin.alterConfigs({ topic: 'jobs' }, { 'max.message.bytes': 2_000 }));
    await schedule('s', { track: true }, 'x'.repeat(1_500)).toThrow('max.message.bytes of jobs');

    const producer = client.producer();
    const send = (headers: Record<string, string>, topic = 'jobs.delayed') =>
      expect(run(producer.send({ topic, key: 's', value: '1', headers }))).rejects;
    const every = { [H.everyMs]: '1000' };
    await send({ [H.ms]: '1', [H.track]: '{}' }).toThrow('requires a schedule');
    for (const text of ['', '[]', '{', '{"replace":true}', '{"priority":1.5}'])
      await send({ ...every, [H.track]: text }).toThrow('must be a JSON object');
    await send({ ...every, [H.track]: '{"attempts":0}' }).toThrow('options of a job are invalid');
    await send({ ...every, [H.track]: '{}', [H.partition]: '0' }).toThrow(H.partition);
    await run(admin.createTopic({ name: 'timers', configs: { 'delay.targets': 'jobs' } }));
    await send({ ...every, [H.track]: '{}' }, 'timers').toThrow('only the delay topic of a queue');
    await run(admin.alterConfigs({ topic: 'jobs.delayed' }, { 'delay.targets': 'jobs,other' }));
    await run(
      admin.alterConfigs({ topic: 'jobs.status' }, { 'job.targets': 'jobs,jobs.low,jobs.delayed,other' }),
    );
    await send({ ...every, [H.track]: '{}', [H.target]: 'jobs.low' }).toThrow('not in delay.targets');
    await send({ ...every, [H.track]: '{}', [H.target]: 'other' }).toThrow('not a topic of the queue');
    await run(admin.alterConfigs({ topic: 'jobs.status' }, { 'job.targets': 'jobs' }));
    await send({ ...every, [H.track]: '{}' }).toThrow('in its job.targets');
    expect(await run(all(queue.schedules()))).toEqual([]);
  });

  test('requires feature level 18', async () => {
    const { queue, client, run } = await scene(1, { catalogueVersion: 17 });
    const tooNew = { code: 'UNSUPPORTED_VERSION' };
    await expect(run(queue.schedule('s', 1, EVERY_SECOND))).rejects.toMatchObject(tooNew);
    const headers = { [H.everyMs]: '1000', [H.track]: '{}' };
    const sent = client.producer().send({ topic: 'jobs.delayed', key: 's', value: '1', headers });
    await expect(run(sent)).rejects.toMatchObject({ cause: tooNew });
  });
});

describe('a tracked job that leaves the delay topic', () => {
  const LONG_BACKOFF = { backoff: { type: 'fixed', delayMs: 30_000, jitter: 0 } } as const;

  test('completes when a plain share consumer accepts it, after a delay and after a long backoff', async () => {
    const { queue, run, wait, consumer, stateOf } = await scene();
    await run(queue.configure(LONG_BACKOFF));
    for (const jobId of ['a', 'b']) await run(queue.add(jobId, { jobId, delayMs: 1_000 }));
    const plain = consumer();
    await wait(2_000);
    for (const record of await run(plain.poll(5_000)))
      await run(record.value === 'a' ? plain.accept(record) : plain.release(record));
    await wait(5_000);
    expect([await stateOf('a'), await stateOf('b')]).toEqual(['completed', 'retrying']);
    for (const record of await run(plain.poll(40_000))) await run(plain.accept(record));
    await wait(2_000);
    expect(await stateOf('b')).toBe('completed');
  });

  test('is removed from the queue when it is cancelled', async () => {
    const { queue, run, wait, consumer } = await scene();
    await run(queue.configure({}));
    for (const jobId of ['a', 'b']) await run(queue.add(jobId, { jobId, delayMs: 1_000 }));
    await wait(2_000);
    await run(queue.cancel('a'));
    expect(await run(consumer().poll(5_000))).toMatchObject([{ value: 'b' }]);
  });

  test('is placed although its owner restarted after it was due', async () => {
    const { queue, admin, cluster, start, run, wait, consumer, stateOf } = await scene();
    await run(queue.configure({}));
    await run(queue.add('a', { jobId: 'a', delayMs: 1_000 }));
    await wait(200);
    const deliverTo = (targets: string) =>
      run(admin.alterConfigs({ topic: 'jobs.delayed' }, { 'delay.targets': targets }));
    await deliverTo('jobs.low');
    await wait(3_000);
    cluster.kill(cluster.member(1), 'process');
    await start();
    await deliverTo('jobs');
    const plain = consumer();
    for (const record of await run(plain.poll(10_000))) await run(plain.accept(record));
    await wait(2_000);
    expect(await stateOf('a')).toBe('completed');
  });

  test('waits for an offline status topic unless it has a key, and holds up no other job', async () => {
    const { queue, cluster, run, wait, withLoneStatus, consumer, stateOf } = await scene(3);
    const stop = await withLoneStatus();
    await run(queue.configure({}));
    await run(queue.add('tracked', { jobId: 'a', delayMs: 10_000 }));
    await run(queue.add('keyed', { jobId: 'b', key: 'k', delayMs: 10_000 }));
    await run(queue.add('plain', { key: 'k', delayMs: 10_000 }));
    await stop();
    await wait(2_500);
    const plain = consumer();
    const first = await run(plain.poll(2_000));
    expect(first.map(({ value }) => value)).toEqual(['keyed', 'plain']);
    for (const record of first) await run(plain.accept(record));
    cluster.start(cluster.member(3));
    for (const record of await run(plain.poll(10_000))) await run(plain.accept(record));
    await wait(2_000);
    expect(await stateOf('a')).toBe('completed');
  });

  test('is not completed by a notice that arrives after it has left that position', async () => {
    const { queue, client, run, wait, consumer, stateOf } = await scene();
    await run(queue.configure(LONG_BACKOFF));
    await run(queue.add('a', { jobId: 'a', delayMs: 1_000 }));
    const plain = consumer();
    const [record] = await run(plain.poll(5_000));
    if (!record) throw new Error('the job was not delivered');
    await run(plain.release(record));
    await wait(3_000);
    const text = (name: string) =>
      readUtf8(record.headers.findLast(({ key }) => key === name)?.value as Uint8Array);
    const tracking = text(TRACKING_HEADER);
    const late = commandRecord('late', {
      type: JOB_COMMAND.placed,
      id: 'a',
      token: tracking.split(' ')[2] ?? '',
      tracking,
      topic: 'jobs',
      partition: 0,
      offset: record.offset,
      dueAt: Number(text(JOB_DUE_HEADER)),
    });
    await run(client.producer().send({ topic: 'jobs.status', ...late }));
    await wait(5_000);
    expect(await stateOf('a')).toBe('retrying');
  });

  test.each(['cancelled', 'replaced'])(
    'does not stay in the queue if it is %s during its move',
    async (how) => {
      const { queue, run, wait, sleep, consumer } = await scene(3);
      await run(queue.configure({}));
      const race = async (n: number) => {
        const jobId = `${n}`;
        await queue.add(n, { jobId, delayMs: 1_000 });
        await sleep(985 + n);
        await (how === 'cancelled'
          ? queue.cancel(jobId)
          : queue.add(n, { jobId, replace: true, delayMs: 1e6 }));
      };
      await run(Promise.all(range(60).map(race)));
      await wait(1_000);
      expect((await run(consumer().poll(3_000))).map(({ value }) => value)).toEqual([]);
    },
  );
});
