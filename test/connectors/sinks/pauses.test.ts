/** `onFailure: pause`. The offset metadata on which exactly-once delivery depends must survive a pause. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { FileStore } from '../../../src/connectors/sinks/files/store.ts';
import { AccessDenied } from '../../../src/connectors/sinks/files/write-once-store.ts';
import { checkedSettings } from '../../../src/connectors/sinks/settings.ts';
import { Sink } from '../../../src/connectors/sinks/sink.ts';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { Consumer } from '../../../src/core/client/consumer/consumer.ts';
import { TaskLoop } from '../../../src/core/client/task-loop.ts';
import type { TopicPartition } from '../../../src/core/client/topic-partition.ts';
import { PrometheusMeter } from '../../../src/core/platform/metrics/prometheus.ts';
import { nodeClock } from '../../../src/core/platform/time/clock.ts';
import { MemoryObjectStore, storeOn } from './files/support.ts';
import { useSinks, WAIT } from './pause-support.ts';
import { SharedData, SharedStore } from './shared-store.ts';

const { client, create, send, problems } = useSinks();

function start(target: MemoryObjectStore | SharedStore, topics: string[], more: object = {}) {
  const settings = checkedSettings({}, { topics, group: topics[0], onFailure: 'pause', ...more });
  const [meter, error] = [new PrometheusMeter(nodeClock), vi.fn()];
  const store = target instanceof SharedStore ? target : storeOn(target, { fileBytes: 1 });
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

function denying(topic: string, error: Error = new AccessDenied('denied')) {
  const objects = new MemoryObjectStore();
  const original = objects.create.bind(objects);
  const denial = vi
    .spyOn(objects, 'create')
    .mockImplementation((name, ...rest) =>
      name.includes(topic) ? Promise.reject(error) : original(name, ...rest),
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

test(
  'a failure in the first batch keeps the position of from: latest',
  async () => {
    await create(['first']);
    await send(['first'], 1);
    const data = new SharedData();
    const store = new SharedStore(data);
    const write = vi.spyOn(store, 'write').mockRejectedValue(new AccessDenied('denied'));
    // The first batch must arrive before the sink has committed where it starts.
    const run = TaskLoop.prototype.run;
    const loop = vi.spyOn(TaskLoop.prototype, 'run').mockImplementation(function (
      this: TaskLoop<TopicPartition>,
      steps,
      signal,
    ) {
      return run.call(
        this,
        { ...steps, commit: () => (write.mock.calls.length > 0 ? steps.commit() : undefined) },
        signal,
      );
    });
    onTestFinished(() => loop.mockRestore());
    start(store, ['first'], { from: 'latest' });
    let end = 1;
    await expect
      .poll(() => send(['first'], ++end).then(() => write.mock.calls.length), WAIT)
      .toBeGreaterThan(0);
    const first = write.mock.calls[0]?.[1][0]?.offset ?? 0;
    expect(first).toBeGreaterThan(0);
    await expect.poll(() => problems('first'), WAIT).toEqual({ 'first-0': 'STORE_REFUSES' });
    write.mockRestore();
    await expect.poll(() => [...data.positions.values()], WAIT).toEqual([end]);
    expect(data.values).toEqual(
      Array.from({ length: end - first }, (_, i) => new Map([['n', first + i + 1]])),
    );
  },
  WAIT.timeout,
);

/** Returns what a kill would leave, once the offset of `witness` shows that the sink has committed during the pause. */
async function metadataInPause(group: string, witness: string, { error }: ReturnType<typeof start>) {
  await expect.poll(() => error.mock.calls, WAIT).toHaveLength(1);
  await send([witness], 1);
  await expect
    .poll(() => client().admin().fetchOffsets(group), WAIT)
    .toContainEqual(expect.objectContaining({ topic: witness, offset: 1 }));
  return metadataOf(group);
}

test(
  'a pause does not hide dead letters from an earlier release',
  async () => {
    const topics = ['marked', 'unmarked'];
    await create(topics);
    await client()
      .producer()
      .sendMany(['1', '-1'].map((value) => ({ topic: 'marked', value })));
    const store = new SharedStore(new SharedData());
    const running = start(store, topics, { deadLetterTopic: 'letters' });
    await expect.poll(() => metadataOf('marked'), WAIT).toBe('dead letters since 1');
    const write = store.write.bind(store);
    store.write = (at, records) =>
      at.topic === 'marked' ? Promise.reject(new AccessDenied('denied')) : write(at, records);
    await send(['marked'], 2);
    expect(await metadataInPause('marked', 'unmarked', running)).toBe('dead letters since 1');
  },
  WAIT.timeout,
);

test(
  'a pause does not hide a file that may exist from an earlier release',
  async () => {
    const topics = ['unsure', 'certain'];
    await create(topics);
    await send(['unsure'], 1);
    const commit = vi.spyOn(Consumer.prototype, 'commitSync');
    onTestFinished(() => commit.mockRestore());
    const running = start(denying('unsure', new Error('timeout')).objects, topics, { retryMs: 0 });
    expect(await metadataInPause('unsure', 'certain', running)).toMatch(/^next file: /);
    const written = commit.mock.calls.flatMap(([offsets = []]) => offsets.map(({ metadata }) => metadata));
    expect(written.join()).not.toContain('\nnext file: ');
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
