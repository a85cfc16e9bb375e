/** `onFailure: pause` with files, whose offset metadata must survive a pause. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { silentLogger } from '../../../src/client/cluster/rpc.ts';
import { FileStore } from '../../../src/connectors/sinks/files/store.ts';
import { AccessDenied } from '../../../src/connectors/sinks/files/write-once-store.ts';
import { checkedSettings } from '../../../src/connectors/sinks/settings.ts';
import { Sink } from '../../../src/connectors/sinks/sink.ts';
import { PrometheusMeter } from '../../../src/platform/metrics/prometheus.ts';
import { nodeClock } from '../../../src/platform/time/clock.ts';
import { MemoryObjectStore, storeOn } from './files/support.ts';
import { useSinks, WAIT } from './pause-support.ts';

const { client, create, send, problems } = useSinks();

function start(objects: MemoryObjectStore, topics: string[], more: object = {}) {
  const settings = checkedSettings({}, { topics, group: topics[0], onFailure: 'pause', ...more });
  const [meter, error] = [new PrometheusMeter(nodeClock), vi.fn()];
  const store = storeOn(objects, { fileBytes: 1 });
  const sink = new Sink(settings, { client: client(), store, logger: { ...silentLogger, error }, meter });
  const done = sink.run();
  const stop = () => {
    sink.stop();
    return done;
  };
  onTestFinished(() => stop().catch(() => {}));
  return { done, stop, meter, error };
}

const numbersIn = ({ texts }: MemoryObjectStore, topic: string) =>
  Object.entries(texts).flatMap(
    ([name, text]) => (name.startsWith(topic) && text.match(/\d+/g)?.map(Number)) || [],
  );
const metadataOf = async (group: string) =>
  (await client().admin().fetchOffsets(group)).find(({ topic }) => topic === group)?.metadata;

function denying(topic: string) {
  const objects = new MemoryObjectStore();
  const original = objects.create.bind(objects);
  const denial = vi
    .spyOn(objects, 'create')
    .mockImplementation((name, ...rest) =>
      name.includes(topic) ? Promise.reject(new AccessDenied('denied')) : original(name, ...rest),
    );
  return { objects, denial };
}

test(
  'a failing topic is shown, does not stop another, and resumes exactly once',
  async () => {
    const topics = ['denied', 'allowed'];
    await create(topics);
    await send(topics, 1);
    const { objects, denial } = denying('denied');
    const { meter, error } = start(objects, topics);
    await expect.poll(() => problems('denied'), WAIT).toEqual({ 'denied-0': 'STORE_REFUSES' });
    await send(topics, 2);
    await expect.poll(() => numbersIn(objects, 'allowed'), WAIT).toEqual([1, 2]);
    expect((await meter.scrape()).body).toContain(
      'odradek_sink_paused_partitions{topic="denied",partition="0"} 1',
    );
    expect(error.mock.calls).toMatchObject([[{ topic: 'denied', reason: 'denied' }, expect.any(String)]]);
    denial.mockRestore();
    objects.losesResponse = true;
    await expect.poll(() => problems('denied'), WAIT).toEqual({});
    await expect.poll(() => numbersIn(objects, 'denied'), WAIT).toEqual([1, 2]);
  },
  WAIT.timeout,
);

test(
  'a shutdown leaves the announced file as earlier releases read it, and a crash keeps it',
  async () => {
    await create(['kept']);
    await send(['kept'], 1);
    const { stop } = start(denying('kept').objects, ['kept']);
    await expect.poll(() => metadataOf('kept'), WAIT).toMatch(/^sink failed: paused.*\nnext file: /);
    await stop();
    const announced = await metadataOf('kept');
    expect(announced).toMatch(/^next file: /);
    const metadata = `sink failed: paused by STORE_REFUSES since 1\n${announced?.replace('kept+', 'announced+')}`;
    const consumer = client().consumer({ group: 'kept', autoCommit: false });
    await consumer.assign([{ topic: 'kept', partition: 0 }]);
    await consumer.commitSync([{ topic: 'kept', partition: 0, offset: 0, metadata }]);
    await consumer.close();
    const objects = new MemoryObjectStore();
    start(objects, ['kept']);
    await expect.poll(() => [...objects.files.keys()], WAIT).toEqual([expect.stringContaining('announced+')]);
  },
  WAIT.timeout,
);

test(
  'a partition that fails at its start keeps the position of from: latest',
  async () => {
    await create(['late']);
    await send(['late'], 1);
    const objects = new MemoryObjectStore();
    const denial = vi.spyOn(FileStore.prototype, 'position').mockRejectedValue(new Error('away'));
    onTestFinished(() => denial.mockRestore());
    start(objects, ['late'], { from: 'latest', retryMs: 0 });
    await expect.poll(() => problems('late'), WAIT).toEqual({ 'late-0': 'STORE_UNAVAILABLE' });
    await send(['late'], 2);
    denial.mockRestore();
    await expect.poll(() => numbersIn(objects, 'late'), WAIT).toEqual([2]);
  },
  WAIT.timeout,
);

test('an outage of the whole store still fails the sink', async () => {
  await create(['outage']);
  await send(['outage'], 1);
  const objects = new MemoryObjectStore();
  for (const call of ['create', 'metadata'] as const)
    vi.spyOn(objects, call).mockRejectedValue(new Error('away'));
  await expect(start(objects, ['outage'], { retryMs: 0 }).done).rejects.toMatchObject({
    code: 'STORE_UNAVAILABLE',
  });
});
