/** Claimable jobs on a node: ACLs, the feature level, the memory limit, and the ids that tracked jobs share. */

// Virtual time would run out during the client's dynamic imports.
import '../../../../src/core/client/security.ts';
import { expect, test } from 'vitest';
import { FEATURE_LEVEL } from '../../../../src/core/protocol/feature-levels.ts';
import type { NodeConfigInput } from '../../../../src/core/server/config/config.ts';
import { ClaimClient } from '../../../../src/queues/client/claims/claim-client.ts';
import type { NewJob } from '../../../../src/queues/protocol/job-calls.ts';
import { simulatedQueue } from '../../client/simulated-queue.ts';

const CLAIM = { lock: 'lock', lockMs: 30_000 };
const DENIED = { code: 'TOPIC_AUTHORIZATION_FAILED' };
const WITH_ACLS = { security: { acls: true, allowEveryoneIfNoAclFound: true } };
const job = (id: string, more: Partial<NewJob> = {}): NewJob => ({
  id,
  name: 'n',
  value: '1',
  addedAt: 0,
  ...more,
});

async function setUp(config: Partial<NodeConfigInput> = {}) {
  const t = await simulatedQueue(1, {}, config);
  const session = ClaimClient.of(t.client.internalCluster()).session('jobs', {
    timeoutMs: 10_000,
    onError() {},
  });
  const deny = (operation: 'read' | 'write', name: string) =>
    t.run(
      t.client.admin().createAcls([
        { resource: 'topic', name, principal: 'User:*', permission: 'allow', operation: 'all' },
        { resource: 'topic', name, principal: 'User:*', permission: 'deny', operation },
      ]),
    );
  const add = (...jobs: NewJob[]) => t.run(session.change('add', { jobs }));
  const stateOf = (id: string) => t.run(session.query('state', { id }));
  return { ...t, session, deny, add, stateOf };
}

test('a principal that may only read sees jobs, and neither adds nor claims them', async () => {
  const { session, run, add, deny, stateOf } = await setUp(WITH_ACLS);
  await add(job('x'));
  await deny('write', 'jobs.status');
  await expect(add(job('y'))).rejects.toMatchObject(DENIED);
  await expect(run(session.change('claim', CLAIM))).rejects.toMatchObject(DENIED);
  expect([await stateOf('x'), await stateOf('y')]).toEqual(['waiting', null]);
});

test('a principal that may only write cannot read a job by claiming it', async () => {
  const { session, run, add, deny, stateOf } = await setUp(WITH_ACLS);
  await add(job('x'));
  await deny('read', 'jobs.status');
  await expect(run(session.change('claim', CLAIM))).rejects.toMatchObject(DENIED);
  await expect(stateOf('x')).rejects.toMatchObject(DENIED);
});

test('a flow with a job in a forbidden queue adds nothing', async () => {
  const { session, run, add, deny, stateOf } = await setUp(WITH_ACLS);
  await deny('write', 'secret.status');
  const child = job('child', { queue: 'secret', route: 'parent', parent: { queue: 'jobs', id: 'x' } });
  const messages = [[1, { type: 'add', jobs: [job('x', { queue: 'secret' })] }]] satisfies [
    number,
    { type: 'add'; jobs: NewJob[] },
  ][];
  await expect(add(job('x', { children: 1 }), child)).rejects.toMatchObject(DENIED);
  await expect(add(job('x', { parent: { queue: 'secret', id: 'p' } }))).rejects.toMatchObject(DENIED);
  await expect(run(session.change('deliver', { from: 'other', messages }))).rejects.toMatchObject(DENIED);
  expect(await stateOf('x')).toBe(null);
  expect((await run(session.change('outbox', { to: 'secret', delivered: 0 }))).messages).toEqual([]);
});

test('a wait for events returns none once its permission is revoked', async () => {
  const { session, cluster, run, add, wait, deny } = await setUp(WITH_ACLS);
  await add(job('x'));
  const after = (await run(session.query('events', {})))?.lastId;
  const outcome = session
    .wait('events', { after }, 20_000, new AbortController().signal)
    .catch((error) => error);
  await wait(500);
  await deny('read', 'jobs.status');
  // No client may change the queue any more.
  const { node } = cluster.member(1);
  const claims = await run(
    Promise.resolve(node?.jobs.claims(node.store.image.topicIds.get('jobs.status') ?? '')),
  );
  const calls = [{ name: 'publish', args: '{"event":["secret",null]}', nowMs: 0 }];
  await run(Promise.resolve(claims?.change([{ session: '', sequence: 0, calls }], () => {})));
  expect(await run(outcome)).toMatchObject(DENIED);
});

test('calls name the feature level that they require, and work once the node is upgraded', async () => {
  const { cluster, add, start, stateOf } = await setUp({ catalogueVersion: FEATURE_LEVEL.claimableJobs - 1 });
  await expect(add(job('x'))).rejects.toThrow('feature level 21');
  await expect(stateOf('x')).rejects.toThrow('feature level 21');
  cluster.kill(cluster.member(1), 'process');
  cluster.member(1).config = { catalogueVersion: FEATURE_LEVEL.claimableJobs };
  await start();
  expect(await add(job('x'))).toEqual(['x']);
});

test.each([false, true])(
  'a list misses no job while others leave it between its pages (reversed: %s)',
  async (isReversed) => {
    const { session, run, add } = await setUp();
    const ids = Array.from({ length: 3_000 }, (_, at) => `j${at}`);
    await add(...ids.map((id) => job(id)));
    if (isReversed) ids.reverse();
    const listed = session.range('list', { list: 'waiting', start: 0, end: -1, isReversed });
    await run(session.change('remove', { id: ids[0] as string, withChildren: false }));
    expect((await run(listed)).items).toEqual(ids);
  },
);

test('an id belongs to one job of either kind, also after a restart', async () => {
  const { session, queue, cluster, start, run, add, stateOf } = await setUp();
  await run(queue.add('tracked', { jobId: '1' }));
  expect(await add(job('1'), job('x'), job('', { id: undefined }), job('y'))).toEqual(['1', 'x', '3', 'y']);
  expect(await run(queue.add('tracked', { jobId: 'y' }))).toMatchObject({ duplicate: true });
  await run(session.change('claim', CLAIM));
  await run(session.change('finish', { id: 'x', lock: CLAIM.lock, state: 'completed' }));
  expect(await run(queue.add('tracked', { jobId: 'x' }))).toMatchObject({ duplicate: false });
  cluster.kill(cluster.member(1), 'power');
  await start();
  expect([await stateOf('1'), await stateOf('x'), await stateOf('y')]).toEqual([null, null, 'waiting']);
  for (const [id, value] of [
    ['1', 'tracked'],
    ['x', 'tracked'],
    ['y', 1],
  ] as const)
    expect(await run(queue.getJob(id))).toMatchObject({ state: 'waiting', value });
});

test('a change and a read of it wait until its records are durable', async () => {
  const { client, cluster, run, wait } = await simulatedQueue(3);
  const claims = ClaimClient.of(client.internalCluster());
  const open = () => claims.session('jobs', { timeoutMs: 60_000, onError() {} });
  await run(open().change('add', { jobs: [job('first')] }));
  const [topic] = await run(client.admin().describeTopics(['jobs.status']));
  const followers = cluster.nodes.filter(({ id }) => id !== topic?.partitions[0]?.leader);
  const responses: unknown[] = [];
  for (const { machine } of followers) machine.pause();
  const adding = open()
    .change('add', { jobs: [job('x')] })
    .then((ids) => responses.push(...ids));
  await wait(100);
  const reading = open()
    .query('state', { id: 'x' })
    .then((state) => responses.push(state));
  await wait(200);
  expect(responses).toEqual([]);
  for (const { machine } of followers) machine.resume();
  await run(Promise.all([adding, reading]));
  expect(responses.sort()).toEqual(['waiting', 'x']);
});
