/** Dead letters on a simulated cluster. The tests write them directly, between markers and aborted records. */

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import '../../../../src/queues/client/admin/queues.ts';
import { string } from '../../../../src/client/index.ts';
import { DEAD_LETTER_HEADER } from '../../../../src/core/protocol/topics/dead-letter-headers.ts';
import { JOB_ID_HEADER } from '../../../../src/queues/protocol/delay-headers.ts';
import { RemovedOffsets } from '../../../../src/queues/protocol/removed-offsets.ts';
import { simulated } from '../../../core/client/support/simulated.ts';

const DEAD_CONFIGS = { 'errors.deadletterqueue.group.enable': true };
const DEAD = 'dlq.jobs';
const idsUpTo = (length: number) => Array.from({ length }, (_, i) => `j${String(i).padStart(4, '0')}`);
const letter = (id: string, headers: Record<string, string> = {}) => ({
  topic: DEAD,
  partition: 0,
  value: id,
  headers: { [JOB_ID_HEADER]: id, [DEAD_LETTER_HEADER.message]: `failed ${id}`, ...headers },
});

async function setUp(ids: readonly string[], nodes: 1 | 3 = 1) {
  const sim = await simulated(nodes, 1, { topicDefaults: { minInsyncReplicas: nodes === 1 ? 1 : 2 } });
  const { run } = sim;
  const { client, warnings } = sim.program('operator');
  const admin = client.admin();
  const layout = { partitions: 2, replicationFactor: nodes };
  await run(
    admin.createTopics([
      { name: 'jobs', ...layout, configs: { 'queue.group': 'jobs' } },
      { name: DEAD, ...layout, configs: DEAD_CONFIGS },
    ]),
  );
  const writer = client.producer({ transactionalId: 'writer' });
  const write = (records: Parameters<typeof writer.sendMany>[0]) =>
    run(writer.transaction((tx) => tx.sendMany(records))).then(() => sim.wait(100));
  for (let at = 0; at < ids.length; at += 4) {
    await run(
      writer
        .begin()
        .then(() => writer.send(letter('aborted')))
        .then(() => writer.abort()),
    );
    await write(ids.slice(at, at + 4).map((id, i) => ({ ...letter(id), partition: i % 2 })));
  }
  /** Returns the ids on all pages, and checks that the count agrees. */
  const listed = async (limit = 7) => {
    const all: string[] = [];
    let from: string | undefined;
    do {
      const page = await run(admin.listDeadLetters('jobs', { limit, from }));
      expect(page.letters.length).toBeLessThanOrEqual(limit);
      all.push(...page.letters.map(({ id }) => id));
      from = page.next;
    } while (from !== undefined);
    expect(await run(admin.describeQueue('jobs'))).toMatchObject({ dead: all.length, problems: [] });
    return all.sort();
  };
  const read = async () => {
    await using consumer = client.consumer({
      value: string,
      from: 'earliest',
      isolationLevel: 'read_committed',
    });
    await consumer.assign('jobs');
    const values = [];
    for await (const { value } of consumer.untilEnd()) values.push(value);
    return values.sort();
  };
  const redriven = () => sim.wait(100).then(() => run(read()));
  return { ...sim, client, admin, warnings, write, listed, redriven };
}

test('redrives and purges exactly the selection, and frees the space', async () => {
  const ids = idsUpTo(12);
  const { run, admin, warnings, listed, redriven } = await setUp(ids);
  expect(await listed(3)).toEqual(ids);
  const chosen = ['j0002', 'j0004', 'j0007'];
  const { letters } = await run(admin.listDeadLetters('jobs', { ids: chosen }));
  expect(await run(admin.redriveDeadLetters('jobs', letters))).toEqual({ count: 3, skipped: 0 });
  expect(await listed()).toEqual(ids.filter((id) => !chosen.includes(id)));
  // 0:0 is an aborted record, 0:1 is a marker, and the others do not exist.
  for (const selection of [letters, [], { ids: [] }, { positions: ['0:0', '0:1', '0:999', '7:0'] }])
    expect((await run(admin.redriveDeadLetters('jobs', selection))).count).toBe(0);
  expect((await run(admin.purgeDeadLetters('jobs', { errorIncludes: 'j000' }))).count).toBe(7);
  expect(await listed()).toEqual(['j0010', 'j0011']);
  expect((await run(admin.purgeDeadLetters('jobs', 'all'))).count).toBe(2);
  expect(await listed()).toEqual([]);
  expect(await redriven()).toEqual(chosen);
  const offsets = (spec: 'earliest' | 'latest') =>
    run(
      admin.listOffsets(
        [0, 1].map((partition) => ({ topic: DEAD, partition })),
        spec,
      ),
    );
  expect(await offsets('earliest')).toEqual(await offsets('latest'));
  expect(warnings).toEqual([]);
});

test('concurrent operators remove each dead letter exactly once', async () => {
  const ids = idsUpTo(48);
  const { run, wait, program, listed, redriven } = await setUp(ids, 3);
  const [ada, bob] = [program('ada').client.admin(), program('bob').client.admin()];
  for (let at = 0; at < ids.length; at += 4) {
    const first = ada.redriveDeadLetters('jobs', { ids: ids.slice(at, at + 2) });
    await wait(at);
    const second = bob.redriveDeadLetters('jobs', { ids: ids.slice(at + 1, at + 3) });
    const results = await run(Promise.all([first, second]));
    expect(results[0].count + results[1].count).toBe(3);
  }
  expect(await listed()).toEqual(ids.filter((_, i) => i % 4 === 3));
  expect(await redriven()).toEqual(ids.filter((_, i) => i % 4 !== 3));
});

test('an operator that crashes at any moment has moved all of its selection or none', async () => {
  const ids = idsUpTo(60);
  const { run, wait, program, admin, listed, redriven } = await setUp(ids);
  const outcomes = new Set<string>();
  for (let at = 0; at < ids.length; at += 2) {
    const { client, machine } = program(`crashing-${at}`);
    const pair = ids.slice(at, at + 2);
    // Listed letters require no wait for pending ones, so the crashes fall into the redrive itself.
    const { letters } = await run(admin.listDeadLetters('jobs', { ids: pair }));
    client
      .admin()
      .redriveDeadLetters('jobs', letters)
      .catch(() => {});
    await wait(2 * at);
    machine.processCrash();
    await wait(200);
    const isOpen = (await run(admin.listTransactions({ open: true }))).length > 0;
    const left = (await listed(100)).filter((id) => pair.includes(id)).length;
    outcomes.add(`${left} left${isOpen ? ', open' : ''}`);
    expect((await run(admin.redriveDeadLetters('jobs', { ids: pair }))).count).toBe(left);
  }
  expect([...outcomes].sort()).toEqual(['0 left', '2 left', '2 left, open']);
  expect(await redriven()).toEqual(ids);
});

test('a redrive survives the loss of any node', async () => {
  const ids = idsUpTo(12);
  const { run, wait, world, cluster, admin, listed, redriven } = await setUp(ids, 3);
  for (let i = 0; i < 6; i++) {
    const redrive = admin.redriveDeadLetters('jobs', { ids: ids.slice(2 * i, 2 * i + 2) });
    await wait(10 + 10 * i);
    const node = cluster.member(1 + (i % 3));
    cluster.kill(node, 'process');
    expect((await run(redrive)).count).toBe(2);
    cluster.start(node);
    await world.runUntil(() => cluster.isReady, 60_000);
    await wait(2_000);
  }
  expect(await listed()).toEqual([]);
  expect(await redriven()).toEqual(ids);
});

test('a large redrive reports progress, can be aborted, and ignores dead letters that arrive meanwhile', async () => {
  const { run, client, admin, write, listed } = await setUp([]);
  await write(idsUpTo(10_002).map((id) => letter(id)));
  const stop = new AbortController();
  const aborted = admin
    .with({ signal: stop.signal })
    .redriveDeadLetters('jobs', 'all', { onProgress: () => stop.abort() });
  await expect(run(aborted)).rejects.toMatchObject({ code: 'ABORTED' });
  expect((await run(admin.describeQueue('jobs'))).dead).toBe(5_002);
  const progress: number[] = [];
  const onProgress = (count: number) => {
    if (progress.push(count) === 1)
      void client.producer({ lingerMs: 0 }).send({ ...letter('late'), partition: 1 });
  };
  await run(admin.redriveDeadLetters('jobs', 'all', { onProgress }));
  expect(progress).toEqual([5_000, 5_002]);
  expect(await listed()).toEqual(['late']);
});

test('a page is bounded in bytes, and a count that exceeds one request is still exact', async () => {
  const { run, admin, write } = await setUp([]);
  await write(idsUpTo(70).map((id) => ({ ...letter(id), value: new Uint8Array(256 * 1024) })));
  const scanned = await run(admin.listDeadLetters('jobs', { errorIncludes: 'j0069' }));
  expect(scanned).toEqual({ letters: [], next: '0:64' });
  const { letters } = await run(admin.listDeadLetters('jobs', { ids: ['j0069'] }));
  expect(letters.map(({ position }) => position)).toEqual(['0:69']);
  expect((await run(admin.describeQueue('jobs'))).dead).toBe(70);
});

test('never redrives to a foreign topic or without a payload, and loses nothing if the queue rejects a job', async () => {
  const { run, admin, write, listed, redriven } = await setUp([]);
  await run(admin.createTopic({ name: 'payments', replicationFactor: 1 }));
  await write([
    letter('forged', { [DEAD_LETTER_HEADER.topic]: 'payments' }),
    letter('omitted', { [DEAD_LETTER_HEADER.omitted]: 'true' }),
    letter('large', { padding: Array.from({ length: 500 }, (_, n) => Math.sin(n)).join() }),
  ]);
  await run(admin.alterConfigs('jobs', { 'max.message.bytes': 2_000 }));
  expect(await run(admin.redriveDeadLetters('jobs', 'all'))).toEqual({ count: 1, skipped: 2 });
  expect(await listed()).toEqual(['large', 'omitted']);
  await run(admin.alterConfigs('jobs', { 'max.message.bytes': null }));
  expect(await run(admin.redriveDeadLetters('jobs', 'all'))).toEqual({ count: 1, skipped: 1 });
  expect(await redriven()).toEqual(['forged', 'large']);
  expect(await listed()).toEqual(['omitted']);
});

test('follows deleted records and a recreated topic, and reports a corrupt state', async () => {
  const { run, wait, client, admin, write, listed } = await setUp([]);
  await write(['a', 'b', 'c', 'd'].map((id) => letter(id)));
  await run(admin.purgeDeadLetters('jobs', { ids: ['b', 'c'] }));
  await run(admin.deleteRecords([{ topic: DEAD, partition: 0, offset: 2 }]));
  expect(await listed()).toEqual(['d']);
  await run(
    admin
      .deleteTopics([DEAD])
      .then(() => admin.createTopic({ name: DEAD, replicationFactor: 1, configs: DEAD_CONFIGS })),
  );
  await wait(100);
  expect(await listed()).toEqual([]);
  await run(client.producer().sendMany(['e', 'f'].map((id) => letter(id))));
  expect(await listed()).toEqual(['e', 'f']);
  await run(client.producer().send({ topic: `${DEAD}.removed`, value: 'garbage' }));
  await expect(run(admin.redriveDeadLetters('jobs', 'all'))).rejects.toThrow('delete that topic');
});

test('rejects a malformed selection instead of selecting everything', async () => {
  const { run, admin, listed } = await setUp(['a']);
  for (const selection of [
    undefined,
    null,
    {},
    'a',
    ['a'],
    { id: 'a' },
    { ids: 'a' },
    { ids: undefined },
    { ids: null },
    { errorIncludes: '' },
    { positions: ['2'] },
  ])
    await expect(run(admin.purgeDeadLetters('jobs', selection as never))).rejects.toMatchObject({
      code: 'INVALID_CONFIG',
    });
  for (const options of [{ limit: 0 }, { limit: 1_001 }, { from: 'x' }])
    await expect(run(admin.listDeadLetters('jobs', options))).rejects.toMatchObject({
      code: 'INVALID_CONFIG',
    });
  expect(await listed()).toEqual(['a']);
});

test('the removed offsets behave like a set, also after they were stored', async () => {
  const steps = fc.array(fc.tuple(fc.array(fc.nat(40)), fc.nat(20)));
  const all = Array.from({ length: 42 }, (_, offset) => offset);
  await fc.assert(
    fc.property(steps, (changes) => {
      let removed = RemovedOffsets.NONE;
      const model = new Set<number>();
      for (const [offsets, floor] of changes) {
        removed = RemovedOffsets.parse(removed.with(offsets).withAllBelow(floor).toJSON());
        for (const offset of [...offsets, ...all.slice(0, floor)]) model.add(offset);
      }
      expect(new Set(all.filter((offset) => removed.has(offset)))).toEqual(model);
      expect(removed.floor + removed.countFrom(removed.floor)).toBe(model.size);
    }),
  );
});
