/** Tests what a customer with the role `job-progress` learns of a failed job, on every path that reads statuses. */
import { Queue, Worker } from 'bullmq';
import { expect, onTestFinished, test } from 'vitest';
import { string } from '../../src/client/node.ts';
import { odradekBackend } from '../../src/integrations/bullmq/index.ts';
import { type ClusterOptions, startCluster } from '../../src/testing/index.ts';
import { owner, security } from '../core/server/support/owner.ts';
import { recordingLogger } from '../core/transport/support/recording-logger.ts';

const EXCEPTION = 'http://billing.internal?key=hunter2';
const INTERNAL = /hunter2|earlierError|"(lease|lock|worker|partition|order)\\?":[^0]/;
const TOPIC = 'reports.status';
const MESSAGES = { 'ada/plain': EXCEPTION, 'ada/marked': `[public: The card was declined] ${EXCEPTION}` };

async function setUp(options: ClusterOptions, api: string) {
  const cluster = await startCluster({ ...options, config: { security } });
  onTestFinished(() => cluster.stop());
  const service = cluster.client(owner);
  await service.admin().setPassword('ada', 'a password');
  await service.admin().createAcls([
    {
      permission: 'allow',
      principal: 'User:*',
      operation: 'read',
      resource: 'topic',
      name: TOPIC,
      keys: '{sub}/*',
    },
  ]);
  const own = service.queue<string>('reports');
  const [connection, backend] = [{ connection: {} }, odradekBackend(service)];
  const bull = new Queue('reports', connection, backend);
  onTestFinished(() => bull.close());
  for (const [jobId, message] of Object.entries(MESSAGES))
    await (api === 'own' ? own.add(message, { jobId }) : bull.add('report', message, { jobId }));
  const fail = async () => {
    const worker =
      api === 'own'
        ? own.work(
            async ({ value }, { progress }) => {
              await progress({ error: 1 });
              throw new TypeError(value, { cause: new Error(EXCEPTION) });
            },
            { attempts: 1 },
          )
        : new Worker(
            'reports',
            async (job) => {
              await job.updateProgress({ error: 1 });
              throw new TypeError(job.data);
            },
            connection,
            backend,
          );
    for (const id of Object.keys(MESSAGES)) await expect(own.waitForJob(id)).rejects.toThrow(EXCEPTION);
    await worker.close();
  };
  return {
    cluster,
    service,
    fail,
    ada: cluster.client({ sasl: { username: 'ada', password: 'a password' } }),
  };
}

async function untilFailed(items: AsyncIterable<unknown>): Promise<string> {
  let text = '';
  for await (const item of items) {
    text += typeof item === 'string' ? item : JSON.stringify(item);
    if (text.includes('failed')) break;
  }
  return text;
}

test.each(['own', 'BullMQ'])(
  'an end user sees only that a job of the %s API failed',
  async (api) => {
    const { cluster, service, ada, fail } = await setUp({ edition: 2027 }, api);
    const filter = { keys: ['ada/plain'], value: string, from: 'earliest' } as const;
    const [live, ofService] = [ada, service].map((each) => untilFailed(each.subscribe(TOPIC, filter)));
    const watched = untilFailed(ada.queue('reports').watchJob('ada/plain'));
    await fail();
    const get = (path: string) =>
      fetch(`${cluster.bootstrap.replace('ws', 'http')}/v1/topics/${TOPIC}/${path}key=ada/plain`, {
        headers: { authorization: `Basic ${btoa('ada:a password')}` },
      });
    const events = (await get('events?from=earliest&')).body ?? expect.unreachable();
    const texts = await Promise.all([
      live,
      watched,
      untilFailed(ada.subscribe(TOPIC, { value: string, from: 'earliest' })),
      untilFailed(ada.subscribe(TOPIC, { ...filter, from: { last: 1 } })),
      ada.get(TOPIC, 'ada/plain').then((found) => JSON.stringify(found)),
      ada
        .queue('reports')
        .getJob('ada/plain')
        .then((job) => JSON.stringify(job)),
      ada.queue('reports').waitForJob('ada/plain').catch(String),
      untilFailed(events.pipeThrough(new TextDecoderStream())),
      ...['latest?', 'history?', 'records?from=earliest&'].map(async (path) => (await get(path)).text()),
    ]);
    for (const text of texts) {
      expect(text).toContain('the job failed');
      expect(text).not.toMatch(INTERNAL);
    }
    expect(await ofService).toContain(EXCEPTION);
    expect((await ada.get(TOPIC, 'ada/marked'))?.value).toMatchObject({
      state: 'failed',
      error: 'The card was declined',
      progress: { error: 1 },
    });
  },
  60_000,
);

test('without the edition, the message stays visible, with one warning', async () => {
  const { logger, lines } = recordingLogger();
  const { ada, fail } = await setUp({ logger }, 'own');
  await fail();
  expect((await ada.get(TOPIC, 'ada/plain'))?.value).toContain(EXCEPTION);
  expect((await ada.get(TOPIC, 'ada/plain'))?.value).not.toContain('offset');
  expect((await ada.get(TOPIC, 'ada/marked'))?.value).not.toContain(EXCEPTION);
  expect(lines.filter(({ message }) => message.includes('jobErrorsForEndUsers'))).toHaveLength(1);
}, 60_000);
