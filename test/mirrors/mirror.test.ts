import { expect, test, vi } from 'vitest';
import { mirrorOf } from '../../src/connectors/runtime/list/describe.ts';
import { sampleMirrors } from '../../src/mirrors/controller/metrics.ts';
import { reportFailure } from '../../src/mirrors/runner/mirror.ts';
import { between } from './support.ts';

test(
  'patterns that match nothing are listed, and one for groups holds up the promotion',
  between(async ({ source, start, mirror, promote, sleep }) => {
    await source.commit('g', 't', 0);
    await start({ topics: { include: ['*'], exclude: ['t.*'] }, groups: { include: ['.*'], exclude: [] } });
    await sleep(3_000);
    expect((await mirror())?.notCopied.join()).toMatch(
      /pattern \.\*: the source lists no such group.*pattern t\.\*: /,
    );
    await expect(promote()).rejects.toThrow('no such group');
  }),
);

test(
  'follows new topics, partitions and configs, and lists what it cannot copy',
  between(async ({ source, target, start, sleep, mirror }) => {
    await target.admin.createTopic({ name: 'taken' });
    await source.admin.alterConfigs({ topic: 't' }, { 'segment.ms': 5_000, flush: 'os' });
    await start({
      topics: { include: ['t*', 'typo'], exclude: ['*.tmp'] },
      groups: { include: ['*'], exclude: ['test-*'] },
    });
    expect(target.image().topicByName('t')?.config).toMatchObject({ segmentMs: 5_000, flush: 'sync' });
    for (const name of ['t2', 't.tmp', 'taken', 'unselected']) await source.admin.createTopic({ name });
    await source.admin.createPartitions('t', 2);
    await source.producer.send({ topic: 't', partition: 1, value: 'a' });
    await source.admin.alterConfigs({ topic: 't' }, { 'segment.ms': null, 'retention.ms': 99_000 });
    for (const group of ['g', 'test-g']) await source.commit(group, 't', 0);
    const { index } = source.image();
    await sleep(4_000);
    expect(source.image().index).toBe(index);
    expect(await mirror()).toMatchObject({
      topics: [{ name: 't', partitions: 2, state: 'mirroring', lagRecords: 0 }, { name: 't2' }],
      notCopied: [
        'topic taken: the target has another topic of this name; check which cluster is the source, and then exclude or delete it',
        'pattern typo: the source lists no such topic',
      ],
    });
    expect(await target.read('t', 'read_committed', 1)).toMatchObject([{ value: 'a' }]);
    expect([...target.image().groups.keys()]).toEqual(['g']);
    const configs = target.image().topicByName('t')?.configs;
    expect([configs?.get('segment.ms'), configs?.get('retention.ms')]).toEqual([undefined, '99000']);
  }),
);

test(
  'a topic is read-only and has no retention until its promotion',
  between(async ({ source, target, start, promote }) => {
    await source.write('t', 'a');
    await (await start()).stop();
    await expect(target.write('t', 'b')).rejects.toThrow('odradek mirror promote');
    await expect(target.admin.createPartitions('t', 2)).rejects.toThrow('read-only mirror');
    await expect(target.admin.deleteRecords([{ topic: 't', partition: 0, offset: 1 }])).rejects.toMatchObject(
      { code: 'POLICY_VIOLATION', message: expect.stringContaining('mirror') },
    );
    const alter = (configs: Record<string, string>) => target.admin.alterConfigs({ topic: 't' }, configs);
    await expect(alter({ 'cleanup.policy': 'compact' })).rejects.toThrow(
      'change cleanup.policy on the source',
    );
    await alter({ 'cleanup.policy': 'delete', flush: 'os', 'key.index.enable': 'true' });
    expect(target.image().topicByName('t')?.config.retentionMs).toBe(-1);
    // The promotion itself copies the last offsets and configs.
    await source.commit('g', 't', 1);
    await source.admin.alterConfigs({ topic: 't' }, { 'retention.ms': 99_000 });
    await promote();
    await target.write('t', 'b');
    expect(await target.lines('t')).toEqual(['0:a', '1:b']);
    expect(await target.offsetOf('g')).toBe(1);
    expect(target.image().topicByName('t')?.config.retentionMs).toBe(99_000);
    expect([...target.image().topicOrigins.values()]).toMatchObject([
      { origins: [{ topicId: source.image().topicIds.get('t'), endOffsets: [1] }] },
    ]);
    expect((await promote()).topics).toEqual([]);
  }),
);

test(
  'a copy does not get key.partitioner, because nothing checks the keys of mirrored records',
  between(async ({ source, target, start }) => {
    await source.admin.createTopic({ name: 'placed', configs: { 'key.partitioner': 'murmur2' } });
    await source.write('placed', 'a');
    await (await start()).stop();
    expect(target.image().topicByName('placed')?.configs.has('key.partitioner')).toBe(false);
  }),
);

test(
  'a promotion waits for the lag, for new topics and for active groups',
  between(async ({ source, start, promote }) => {
    await (await start()).stop();
    await source.admin.createTopic({ name: 'new' });
    for (const topic of ['t', 'new']) await source.write(topic, 'a');
    await source.commit('g', 't', 0);
    const consumer = source.client.consumer({ group: 'g', autoCommit: false });
    consumer.subscribe('t');
    await consumer.poll(10_000);
    await expect(promote()).rejects.toThrow(
      /new-0 has a lag of 1, and no mirror process runs; t-0 has a lag.*the group g still has members/,
    );
  }),
);

test(
  'a throttled copy reports its lag, which keeps growing without a process',
  between(async ({ source, target, start, sleep, status }) => {
    for (let n = 0; n < 20; n++) await source.write('t', 'x'.repeat(5_000));
    const { kill } = await start({ bytesPerSecond: 20_000 });
    expect(await status('t')).toMatchObject({
      state: 'copying',
      lagRecords: expect.toSatisfy((lag) => lag > 10 && lag < 20),
    });
    await sleep(9_000);
    expect(await status('t')).toMatchObject({ state: 'mirroring', lagRecords: 0 });
    kill();
    await sleep(20_000);
    const samples = new Map<string, number>();
    sampleMirrors(
      target.image(),
      target.machine.machine.platform.clock.wallMs(),
      ({ name }, value, ...labels) => samples.set(`${name} ${labels}`, value),
    );
    expect(samples.get('odradek_mirror_lag_seconds default,t')).toBeCloseTo(21, -0.5);
    expect(samples.get('odradek_mirror_lag_records default,t')).toBe(0);
  }),
);

test(
  'requires feature level 16',
  between(
    async ({ start }) => {
      await expect(start()).rejects.toThrow('requires feature level 16');
    },
    { target: { catalogueVersion: 15 } },
  ),
);

test(
  'a group that has moved for one topic still gets its offsets in another',
  between(async ({ source, target, start, promote }) => {
    await source.admin.createTopic({ name: 'moved' });
    for (const topic of ['t', 'moved']) await source.write(topic, 'a', 'b');
    await start();
    const consumer = target.client.consumer({ group: 'g', autoCommit: false, autoOffsetReset: 'earliest' });
    consumer.subscribe('moved');
    await consumer.poll(10_000);
    for (const topic of ['t', 'moved']) await source.commit('g', topic, 1);
    await promote({ topics: ['t'] });
    expect(await target.admin.fetchOffsets('g')).toMatchObject([{ topic: 't', offset: 1 }]);
    await expect(promote()).rejects.toThrow(
      'nothing was promoted, because group g: its members on the target read moved',
    );
  }),
);

test(
  'an offset that was committed on the target stays, and is reported',
  between(async ({ source, target, start, sleep, promote, mirror }) => {
    await source.write('t', 'a', 'b', 'c');
    for (const group of ['ahead', 'reset']) await source.commit(group, 't', 2);
    await start();
    await target.commit('ahead', 't', 3);
    await target.commit('reset', 't', 0);
    await sleep(4_000);
    const notes = ['ahead', 'reset'].map(
      (group) => `group ${group}: it keeps the offsets in t that were committed on the target`,
    );
    expect((await mirror())?.notCopied).toEqual(notes);
    expect((await promote()).notCopied).toEqual(notes);
    expect([await target.offsetOf('ahead'), await target.offsetOf('reset')]).toEqual([3, 0]);
  }),
);

test(
  'a selected topic without a copy holds up the promotion, and keeps the process running',
  between(async ({ source, target, start, sleep, promote, mirror }) => {
    for (const { admin } of [source, target]) await admin.createTopic({ name: 'taken' });
    await start();
    await expect(promote()).rejects.toThrow('nothing was promoted, because topic taken');
    await promote({ topics: ['t'] });
    await sleep(3_000);
    expect((await mirror())?.activeProcess).not.toBeNull();
  }),
);

test(
  'a mirrored queue is described as such',
  between(async ({ source, target, start }) => {
    await source.client.queue('jobs').add('later', { delayMs: 60_000 });
    await start();
    const { problems } = await target.admin.describeQueue('jobs');
    expect(new Set(problems.map((problem) => problem.includes('read-only mirror')))).toEqual(new Set([true]));
  }),
);

test.each(['planned', 'forced'])('a queue without a worker keeps its settings in a %s promotion', (kind) =>
  between(async ({ source, target, start, sleep, promote }) => {
    const queue = source.client.queue('jobs');
    await queue.add('waiting');
    await start();
    await source.admin.alterConfigs({ group: 'jobs' }, { 'share.delivery.count.limit': 7 });
    await sleep(kind === 'forced' ? 3_000 : 0);
    await promote(kind === 'forced' ? { source: undefined } : {});
    expect(await target.admin.describeConfigs({ group: 'jobs' })).toEqual(
      await source.admin.describeConfigs({ group: 'jobs' }),
    );
  })(),
);

test(
  'a promoted topic stays deleted while the migration of others goes on',
  between(async ({ source, target, start, sleep, promote, mirror }) => {
    for (const name of ['u', 'v']) await source.admin.createTopic({ name });
    await source.write('t', 'stale');
    const first = await start();
    await promote({ topics: ['t', 'v'] });
    await first.stop();
    await target.admin.deleteTopics(['t', 'v']);
    await target.admin.createTopic({ name: 'v' });
    const second = await start();
    await sleep(3_000);
    expect(target.image().topicByName('t')).toBeUndefined();
    expect((await mirror())?.notCopied).toContainEqual(
      expect.stringContaining('t was promoted and then deleted'),
    );
    await promote();
    await second.ended;

    // After a rehearsal, deleting all topics starts over.
    await target.admin.deleteTopics(['u', 'v']);
    await start();
    expect(await target.lines('t')).toEqual(['0:stale']);
  }),
);

test(
  'a topic that is no longer selected says so',
  between(async ({ start, status }) => {
    await (await start()).stop();
    await start({ topics: { include: ['*'], exclude: ['t'] } });
    expect(await status('t')).toMatchObject({
      state: 'retrying',
      problem: expect.stringContaining('no longer selected'),
    });
  }),
);

test(
  'the backlog of a topic with an idle partition does not starve another topic',
  between(async ({ source, target, start }) => {
    await source.admin.createTopic({ name: 'busy', partitions: 2 });
    for (let n = 0; n < 20; n++) await source.write('busy', 'x'.repeat(5_000));
    await source.write('t', 'a');
    await start({ bytesPerSecond: 20_000 });
    expect(await target.lines('t')).toEqual(['0:a']);
  }),
);

test(
  'a mirror is listed as failed after a crash or an error, until a process runs again',
  between(async ({ target, start, sleep, operator, promote }) => {
    const listed = async () => (await target.admin.describeMirrors()).map(mirrorOf)[0];
    const fail = (message: string) => reportFailure(operator.connect().target, 'default', message);
    const { kill } = await start();
    await fail('a second process has a wrong password');
    expect(await listed()).toMatchObject({ state: 'running', problems: [] });
    kill();
    await sleep(11_000);
    expect(await listed()).toMatchObject({
      state: 'failed',
      problems: [{ message: expect.stringContaining('crashed') }],
    });
    const before = target.image().mirrors.get('default');
    for (const message of ['first', 'second']) await fail(message);
    expect(await listed()).toMatchObject({ state: 'failed', problems: [{ message: 'second' }] });
    expect({ ...target.image().mirrors.get('default'), notes: [] }).toEqual(before);
    for (const options of [{}, { source: undefined }])
      expect((await promote({ ...options, isDryRun: true })).notCopied).toEqual([]);
    await (await start()).stop();
    expect(await listed()).toMatchObject({ state: 'stopped' });
  }),
);

test(
  'the output of a token command that fails later is not stored',
  between(async ({ start, sleep, operator, mirror }) => {
    const { source } = operator.connect();
    await start({ source });
    vi.spyOn(source, 'send').mockRejectedValue(
      new Error('no token from --source-token-command: it exited with status 3:\nsecret'),
    );
    await sleep(10_000);
    const stored = JSON.stringify(await mirror());
    expect(stored).toContain('no token from --source-token-command');
    expect(stored).not.toContain('secret');
  }),
);
