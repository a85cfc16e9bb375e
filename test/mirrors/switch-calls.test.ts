/** Every call of a running client follows a planned switch, although the client knows the old topic ids and address. */
import { expect, onTestFinished, test, vi } from 'vitest';
import '../../src/client/admin/operations.ts';
import { OdradekClient, UnrecoverableError } from '../../src/client/index.ts';
import { nodeDigests } from '../../src/core/platform/crypto/digests.ts';
import { LiveConnection } from '../../src/live/client/connection.ts';
import { linkOf, type Scene } from './links.ts';
import { between } from './support.ts';

const AT = { topic: 't', partition: 0 };
const lengthOf = async (items: Promise<readonly unknown[]>) => (await items).length;

/** Returns an application's client that knows only the source. */
function appClient({ source }: Scene): OdradekClient {
  const { network: dialer, clock, timers, random, logger } = source.machine.machine.platform;
  const ports = { dialer, clock, timers, random, logger, digests: nodeDigests };
  return new OdradekClient({ bootstrap: source.cluster.bootstrap }, ports);
}

/** Returns calls that can be repeated, each with the result that it always has. */
function callsOf(client: OdradekClient, name: string): Record<string, [() => Promise<unknown>, unknown]> {
  const admin = client.admin();
  const [jobs, failed] = [client.queue('jobs'), client.queue('failed')];
  const consumer = client.consumer({ group: 'g' });
  let count = 0;
  const next = () => `${name}-${++count}`;
  return {
    listTopics: [async () => (await admin.listTopics()).some((each) => each.name === 't'), true],
    fetchOffsets: [() => admin.fetchOffsets('g'), [{ offset: 1 }]],
    alterOffsets: [() => admin.alterOffsets(next(), [{ ...AT, offset: 1 }]), undefined],
    committed: [() => consumer.committed([AT]), [{ offset: 1 }]],
    listOffsets: [() => admin.listOffsets([AT], 'latest'), [{ offset: 1 }]],
    describeConfigs: [async () => (await lengthOf(admin.describeConfigs({ topic: 't' }))) > 0, true],
    deleteTopics: [
      async () => {
        const topic = next();
        await admin.createTopic({ name: topic, ifNotExists: true });
        await admin.deleteTopics([topic]);
        return (await admin.listTopics()).some((each) => each.name === topic);
      },
      false,
    ],
    listQueues: [async () => (await admin.listQueues()).includes('jobs'), true],
    listJobs: [() => admin.listJobs('jobs'), { jobs: [{}, {}] }],
    findJob: [() => admin.findJob('failed', 'none'), undefined],
    getJob: [() => jobs.getJob('tracked'), { state: 'waiting' }],
    'getJob without a status topic': [() => failed.getJob('none'), undefined],
    countJobs: [() => jobs.countJobs(), { waiting: 1 }],
    listDeadLetters: [() => failed.deadLetters.list(), { letters: [{ value: 1 }] }],
  };
}

async function addDeadLetters(scene: Scene, name: string, count: number): Promise<void> {
  const queue = appClient(scene).queue(name);
  const worker = queue.work(() => Promise.reject(new UnrecoverableError('outage')), { concurrency: 50 });
  await queue.addMany(Array.from({ length: count }, (_, value) => ({ value })));
  await scene.sleep(3_000);
  await worker.close();
}

/** Holds the requests of a client until `switched` resolves, from the first one for which `isFirst` is true. */
function holdRequests(
  client: OdradekClient,
  isFirst: (apiName: string) => boolean,
  switched: () => Promise<unknown>,
) {
  const cluster = client.internalCluster();
  let held: Promise<unknown> | undefined;
  for (const method of ['send', 'sendAny', 'sendHedged'] as const) {
    const send = cluster[method].bind(cluster) as (...args: unknown[]) => Promise<never>;
    cluster[method] = async (...args: unknown[]) => {
      if (!held && isFirst(Object(args[method === 'send' ? 1 : 0]).name)) held = switched();
      await held;
      return send(...args);
    };
  }
}

test(
  'calls succeed, whichever of their first requests the switch precedes',
  between(async (scene) => {
    const { source, target, sleep } = scene;
    const tool = source.toolOf();
    await tool.write('t', 'a');
    await tool.commit('g', 't', 1);
    await tool.client.queue('jobs').addMany([{ value: 1 }, { value: 2, jobId: 'tracked' }]);
    await addDeadLetters(scene, 'failed', 2);
    await tool.admin.purgeDeadLetters('failed', { positions: ['0:0'] });
    const link = linkOf(scene, source, target);
    await link.run();
    // Each call has its own client, so that none profits from what another one has learned.
    const cases = Object.keys(callsOf(tool.client, '')).flatMap((name, at) =>
      [0, 1, 2].map((requests) => {
        const client = appClient(scene);
        const [call, expected] = callsOf(client, `own${at}-${requests}`)[name];
        const title = `${name} after ${requests} requests`;
        const check = async () => {
          const result = await call().catch((error) => `${error.code}: ${error.message}`);
          expect.soft({ [title]: result }).toMatchObject({ [title]: expected });
        };
        return { client, requests, check };
      }),
    );
    const checkAll = () => Promise.all(cases.map(({ check }) => check()));
    await checkAll();
    const switched = sleep(1_000).then(link.switchOver);
    for (const each of cases)
      holdRequests(
        each.client,
        () => each.requests-- === 0,
        () => switched,
      );
    await Promise.all([checkAll(), switched]);
    await checkAll();
    // The former primary closes the connection on each request, which would hide the errors of the new one.
    const disconnects: string[] = [];
    for (const { client } of cases) client.on('disconnected', ({ node }) => disconnects.push(node));
    await checkAll();
    expect(disconnects).toEqual([]);
  }),
);

test.for(['Fetch', 'InitProducerId', 'EndTxn'])(
  'a redrive moves each job once if the switch precedes its first %s request',
  (apiName) =>
    between(async (scene) => {
      const { source, target } = scene;
      await addDeadLetters(scene, 'refunds', 4);
      await source.toolOf().admin.purgeDeadLetters('refunds', { positions: ['0:1'] });
      const link = linkOf(scene, source, target);
      await link.run();
      const client = appClient(scene);
      holdRequests(client, (name) => name === apiName, link.switchOver);
      expect(await client.admin().redriveDeadLetters('refunds', 'all')).toEqual({ count: 3, skipped: 0 });
      expect(await target.admin.describeQueue('refunds')).toMatchObject({ waiting: 3, dead: 0 });
    })(),
);

test(
  'a lookup starts again if the switch comes between two of its pages',
  between(async (scene) => {
    const { source, target } = scene;
    const tool = source.toolOf();
    await tool.admin.createTopic({ name: 'indexed', configs: { 'key.index.enable': true } });
    for (const digit of '123456')
      await tool.producer.send({ topic: 'indexed', key: 'a', value: digit.repeat(400_000) });
    const link = linkOf(scene, source, target);
    await link.run();
    const { call } = LiveConnection.prototype;
    let switched: Promise<unknown> | undefined;
    const spy = vi.spyOn(LiveConnection.prototype, 'call').mockImplementation(async function (
      this: LiveConnection,
      api,
      request,
    ) {
      if (api.name === 'LookupKeys' && Object(request).topicId) switched ??= link.switchOver();
      await switched;
      return call.call(this, api, request);
    });
    onTestFinished(() => spy.mockRestore());
    const records = await appClient(scene).getLast('indexed', 'a', 6, { timeoutMs: 20_000 });
    expect([records.map(({ value }) => value?.[0]).join(''), switched]).toEqual([
      '123456',
      expect.any(Promise),
    ]);
  }),
);

test(
  'a call waits while only the former primary responds',
  between(async (scene) => {
    const { source, target, sleep } = scene;
    const client = appClient(scene);
    await client.queue('jobs').add('a');
    const link = linkOf(scene, source, target);
    await link.run();
    await link.switchOver();
    const [node] = target.cluster.nodes;
    target.cluster.hold(node, 'process');
    const listed = client.admin().listQueues();
    await sleep(2_000);
    target.cluster.release(node);
    expect(await listed).toEqual(['jobs']);
  }),
);
