/** A queue per tenant: what describing and adding queues costs, and what a worker learns of a limit. */

import { afterEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { UnrecoverableError } from '../../../src/client/index.ts';
import { NodeLinks } from '../../../src/core/client/cluster/node-links.ts';
import { KafkaError } from '../../../src/core/protocol/errors/errors.ts';
import type { MetadataRequest } from '../../../src/core/protocol/messages/metadata.ts';
import { BrokerLifecycle } from '../../../src/core/server/membership/broker-lifecycle.ts';
import { memberNumbersOf } from '../../../src/queues/client/share/crowd.ts';
import { ShareMember } from '../../../src/queues/client/share/member.ts';
import { ShareService } from '../../../src/queues/share/service.ts';
import { ShareSession } from '../../../src/queues/share/sessions.ts';
import { SharePartition } from '../../../src/queues/share/share-partition.ts';
import { startCluster } from '../../../src/testing/index.ts';
import { never, range, simulatedQueue } from './simulated-queue.ts';

afterEach(() => void vi.restoreAllMocks());

/** Queue `n` has `n + 1` waiting jobs, of which one is tracked, and a delayed one. */
async function withQueues(count: number, ...options: Parameters<typeof simulatedQueue>) {
  const sim = await simulatedQueue(...options);
  const queues = range(count).map((n) => sim.client.queue(`q${10 + n}`));
  const fill = queues.map(async (queue, n) => {
    await queue.configure({ attempts: 1 });
    await queue.add('tracked', { jobId: 'a' });
    await queue.add('later', { delayMs: 3_600_000 });
    await queue.addMany(range(n).map((value) => ({ value })));
  });
  await sim.run(Promise.all(fill));
  await sim.wait(500);
  const expected = queues.map(({ name }, n) => ({ name, waiting: n + 1, delayed: 1, problems: [] }));
  return { ...sim, expected, admin: sim.program('console').client.admin() };
}

describe('describeQueues', () => {
  test('shares its requests among all queues', async () => {
    const { admin, run, expected } = await withQueues(12, 3);
    const sent = vi.spyOn(NodeLinks.prototype, 'send');
    expect(await run(admin.describeQueues())).toMatchObject(expected);
    expect(sent.mock.calls.length).toBeLessThanOrEqual(12);
  });

  test.each([22, 23])('keeps the queues apart with protocol version %i', async (catalogueVersion) => {
    const { admin, client, run, wait, expected } = await withQueues(6, 1, {}, { catalogueVersion });
    const failing = client.queue('q12');
    failing.work(() => Promise.reject(new UnrecoverableError('no'))).on('failed', () => {});
    await run(client.queue('q11').pause());
    await wait(2_000);
    await run(failing.deadLetters.purge({ positions: ['0:1'] }));
    const { letters } = await run(failing.deadLetters.list());
    const changes = [{}, { paused: true }, { waiting: 0, dead: letters.length, workers: 1 }];
    expect(letters).not.toEqual([]);
    expect(await run(admin.describeQueues())).toMatchObject(
      expected.map((queue, n) => ({ ...queue, paused: false, dead: 0, workers: 0, ...changes[n] })),
    );
  });

  test('counts the other queues if one fails and one hangs', async () => {
    const { admin, run, expected } = await withQueues(6);
    const { stats } = ShareService.prototype;
    vi.spyOn(ShareService.prototype, 'stats').mockImplementation(function (this: ShareService, ...args) {
      if (args[0] === 'q10') throw new KafkaError('KAFKA_STORAGE_ERROR');
      return args[0] === 'q11' ? never() : stats.apply(this, args);
    });
    const queues = await run(admin.describeQueues());
    for (const { uncounted } of queues.splice(0, 2)) expect(uncounted).toContain('waiting');
    expect(queues).toMatchObject(expected.slice(2));
  });

  test('authorizes each part', async () => {
    const cluster = await startCluster({
      config: { security: { acls: true, allowEveryoneIfNoAclFound: true } },
    });
    onTestFinished(() => cluster.stop());
    const client = cluster.client();
    await Promise.all(range(12).map((n) => client.queue(`q${n}`).add(n)));
    await client
      .admin()
      .createAcls([
        { permission: 'deny', principal: 'User:*', resource: 'group', name: 'q0', operation: 'all' },
      ]);
    const sent = vi.spyOn(NodeLinks.prototype, 'send');
    const [denied, ...others] = await client.admin().describeQueues();
    expect(sent.mock.calls.map(([, { name }]) => name)).toContain('DescribeQueueParts');
    expect(denied).toMatchObject({ waiting: 0, uncounted: expect.arrayContaining(['waiting', 'workers']) });
    expect(others).toMatchObject(range(11).map(() => ({ waiting: 1, problems: [] })));
  });
});

describe('a client with many queues', () => {
  async function withWorkers(count: number) {
    const sim = await simulatedQueue();
    const setUp = async (n: number) => {
      const queue = sim.client.queue(`q${n}`);
      await queue.work(() => 'done').ready();
      await queue.request(0, { jobId: 'a' });
    };
    await sim.run(Promise.all(range(count).map(setUp)));
    await sim.wait(15_000);
    return { ...sim, setUp };
  }

  test('adds another without work for the others, on the client or the node', async () => {
    const { run, setUp } = await withWorkers(10);
    const sent = vi.spyOn(NodeLinks.prototype, 'send');
    const woken = vi.spyOn(ShareMember.prototype, 'wake');
    const refreshed = vi.spyOn(SharePartition.prototype, 'refresh');
    const visited = new Set<string>();
    const { onApplied } = ShareService.prototype;
    vi.spyOn(ShareService.prototype, 'onApplied').mockImplementation(function (this: ShareService) {
      refreshed.mockClear();
      onApplied.call(this);
      for (const { groupId } of refreshed.mock.contexts as SharePartition[]) visited.add(groupId);
    });
    await run(setUp(99));
    const topics = sent.mock.calls.flatMap(([, { name }, request]) =>
      name === 'Metadata' ? (request as MetadataRequest).topics : [],
    );
    expect(topics.filter((topic) => !topic?.name?.includes('q99'))).toEqual([]);
    expect(new Set(woken.mock.contexts).size).toBe(1);
    expect([...visited]).toEqual(['q99']);
  });

  test('waits for claimable jobs as soon as another client has created the status topic', async () => {
    const { run, wait, client, program } = await simulatedQueue();
    await run(
      client
        .queue('q')
        .work(() => {})
        .ready(),
    );
    await wait(2_000);
    const sent = vi.spyOn(NodeLinks.prototype, 'send');
    await run(program('other').client.queue('q', { track: true }).configure({}));
    await wait(1_000);
    expect(sent.mock.calls.map(([, { name }]) => name)).toContain('QueryJobs');
  });

  test('notices a topic that another client adds to one of them', async () => {
    const { run, program } = await withWorkers(10);
    const queue = program('other').client.queue('q3');
    expect(await run(queue.request(0, { priority: 'high', timeoutMs: 2_000 }))).toBe('done');
  });
});

describe('a further instance', () => {
  async function withTenants(count: number) {
    const sim = await simulatedQueue();
    const names = range(count).map((n) => `q${n}`);
    await sim.run(Promise.all(names.map((name) => sim.client.queue(name, { track: true }).configure({}))));
    await sim.run(sim.client.close());
    const { client } = sim.program('instance', undefined, 2027);
    const sent = vi.spyOn(NodeLinks.prototype, 'send');
    const countOf = (api: string) => sent.mock.calls.filter(([, { name }]) => name === api).length;
    const start = () =>
      Promise.all(
        names.map((name) =>
          client
            .queue(name, { track: true })
            .work(() => 'done')
            .ready(),
        ),
      );
    return { ...sim, names, client, sent, countOf, start };
  }

  test('creates nothing, and keeps long polls off the connection of its other requests', async () => {
    const { run, start, sent, countOf } = await withTenants(10);
    await run(start());
    expect(['CreateTopics', 'IncrementalAlterConfigs', 'DescribeConfigs'].map(countOf)).toEqual([0, 0, 10]);
    expect(countOf('Metadata')).toBeLessThanOrEqual(15);
    const waits = sent.mock.calls.filter(([, , request]) => (request as { waitMs?: number }).waitMs);
    expect(waits.map(([, , , { channel }]) => channel)).toEqual(range(10).map(() => 'waits 0'));
  });

  test('sends nine requests per idle worker and minute', async () => {
    const { run, wait, start, sent, countOf } = await withTenants(4);
    await run(start());
    await wait(65_000);
    sent.mockClear();
    await wait(60_000);
    expect(['QueryJobs', 'ShareFetch', 'ShareGroupHeartbeat'].map((api) => countOf(api) / 4)).toEqual([
      2, 3, 4,
    ]);
    expect(sent).toHaveBeenCalledTimes(4 * 9);
  });

  test('polls less often among 1,000 idle workers, and still starts a job at once', async () => {
    const { run, wait, start, sent, countOf, client } = await withTenants(4);
    for (const number of range(1_000)) memberNumbersOf(client.internalCluster()).add(number);
    await run(start());
    await wait(100_000);
    expect(countOf('QueryJobs')).toBe(4);
    sent.mockClear();
    await wait(120_000);
    expect(['QueryJobs', 'ShareFetch', 'ShareGroupHeartbeat'].map((api) => countOf(api) / 4)).toEqual([
      1, 2, 8,
    ]);
    expect(await run(client.queue('q3').request(0, { jobId: 'a', timeoutMs: 500 }))).toBe('done');
  });

  test.each([1, 2, 3])('leaves the frozen node %i before its long polls end', async (id) => {
    const { run, wait, program, cluster, client } = await simulatedQueue(3);
    const crowded = program('instance', undefined, 2027).client;
    for (const number of range(1_000)) memberNumbersOf(crowded.internalCluster()).add(number);
    const names = ['a', 'b', 'c'];
    for (const name of names)
      await run(
        crowded
          .queue(name)
          .work(() => 'done')
          .ready(),
      );
    await wait(70_000);
    cluster.member(id).machine.pause();
    const results = names.map((name) => client.queue(name).request(0, { jobId: 'a', timeoutMs: 40_000 }));
    expect(await run(Promise.all(results))).toEqual(names.map(() => 'done'));
  });

  test('repeats its long polls gradually while the node has no lease', async () => {
    const { run, wait, client } = await withTenants(1);
    const queue = client.queue('q0');
    await run(Promise.all(range(150).map(() => queue.work(() => {}).ready())));
    await wait(7_000);
    const ended = vi.spyOn(ShareSession.prototype, 'endFetch');
    vi.spyOn(BrokerLifecycle.prototype, 'sessionAgeMs', 'get').mockReturnValue(60_000);
    for (const count of [100, 150]) {
      await wait(1_000);
      expect(new Set(ended.mock.contexts).size).toBe(count);
    }
  });

  test('retries less often the more idle workers it has, and recovers from a restart', async () => {
    const { run, wait, start, sent, countOf, cluster, client } = await withTenants(4);
    await run(start());
    await wait(35_000);
    for (const number of range(1_000)) memberNumbersOf(client.internalCluster()).add(number);
    cluster.hold(cluster.member(1), 'process');
    await wait(20_000);
    const before = client.metrics().retries;
    await wait(10_000);
    // Each worker retries a heartbeat, a report and a wait, and the client its metadata.
    expect(client.metrics().retries - before).toBeLessThanOrEqual(4 * 10 + 12);
    sent.mockClear();
    cluster.release(cluster.member(1));
    await wait(15_000);
    expect(await run(client.queue('q3').request(0, { jobId: 'a', timeoutMs: 2_000 }))).toBe('done');
    expect(countOf('DescribeConfigs')).toBe(0);
  });

  test('sends the heartbeats of at most 16 workers on one connection', async () => {
    const { run, sent, client } = await withTenants(1);
    await run(
      Promise.all(
        range(33).map(() =>
          client
            .queue('q0')
            .work(() => {})
            .ready(),
        ),
      ),
    );
    const heartbeats = sent.mock.calls.filter(([, { name }]) => name === 'ShareGroupHeartbeat');
    expect(new Set(heartbeats.map(([, , , { channel }]) => channel))).toEqual(
      new Set([undefined, 'shares 1', 'shares 2']),
    );
  });

  test('starts 16 workers at a time, and skips those that are closed meanwhile', async () => {
    const { run, wait, start, countOf, cluster, client } = await withTenants(20);
    cluster.member(1).machine.pause();
    const ready = start();
    const closed = client.queue('closed').work(() => {});
    await wait(1_000);
    expect(countOf('DescribeConfigs')).toBe(16);
    await run(closed.close());
    cluster.member(1).machine.resume();
    await run(ready);
    expect(countOf('DescribeConfigs')).toBe(20);
  });

  test('reports an outage to the waiting workers too, and starts them afterwards', async () => {
    const { run, wait, cluster, client } = await withTenants(1);
    cluster.member(1).machine.pause();
    const workers = range(50).map(() => client.queue('q0').work(() => {}));
    const onError = vi.fn();
    for (const worker of workers) worker.ready().catch(onError);
    await wait(46_000);
    expect(onError).toHaveBeenCalledTimes(50);
    cluster.member(1).machine.resume();
    await wait(20_000);
    await run(Promise.all(workers.map((worker) => worker.ready())));
  });
});

describe('a worker that a limit rejects', () => {
  test.each([
    ['shareSessionsMax', 1],
    ['groupMembersMax', 1],
    ['connectionsMax', 4],
  ])('is reported with limits.%s, and recovers', async (limit, value) => {
    const { work, run, queue, wait, add, until } = await simulatedQueue(
      1,
      {},
      { limits: { [limit]: value } },
    );
    await add('a');
    const first = work();
    await until(() => first.completed.length === 1);
    const second = work();
    await expect(run(second.worker.ready())).rejects.toThrow(limit);
    await wait(40_000);
    await expect(run(second.worker.ready())).rejects.toThrow(limit);
    expect((await run(queue.describe())).problems).toEqual([expect.stringContaining(`limits.${limit}`)]);
    await run(first.client.close());
    await add('b');
    await until(() => second.completed.length === 1);
    await run(second.worker.ready());
    await wait(21_000);
    expect((await run(queue.describe())).problems).toEqual([]);
  });

  test('is reported if the connection for its heartbeats is refused', async () => {
    const { run, queue, wait } = await simulatedQueue(1, {}, { limits: { connectionsMax: 2 } });
    await run(Promise.all(range(16).map(() => queue.work(() => {}).ready())));
    await expect(run(queue.work(() => {}).ready())).rejects.toThrow('connectionsMax');
    await wait(20_000);
    expect((await run(queue.describe())).problems).toEqual([
      expect.stringContaining('limits.connectionsMax'),
    ]);
  });

  test('is logged and counted by the node', async () => {
    const warn = vi.fn();
    const logger = { debug() {}, info() {}, warn, error() {}, child: () => logger };
    const cluster = await startCluster({ logger, config: { limits: { shareSessionsMax: 1 } } });
    onTestFinished(() => cluster.stop());
    const queue = cluster.client().queue('jobs');
    await queue.work(() => {}).ready();
    const worker = queue.work(() => {});
    worker.on('error', () => {});
    await expect(worker.ready()).rejects.toMatchObject({ code: 'SHARE_SESSION_LIMIT_REACHED' });
    expect(warn.mock.calls.map(([{ limit }]) => limit)).toContain('limits.shareSessionsMax');
    const metrics = await fetch(`${cluster.node(1).url.replace('ws', 'http')}/metrics`);
    expect(await metrics.text()).toContain('odradek_share_fetches_limited_total{limit="shareSessionsMax"}');
  });
});
