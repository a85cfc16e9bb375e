import { expect, test } from 'vitest';
import { INDEXED, simulated, TOPIC } from '../subscriptions/support.ts';
import { simulatedLive } from './simulated-live.ts';

const config = { limits: { brokerSessionTimeoutMs: 9_000 } };

test('a table keeps a key that only a lost leader has deleted', async () => {
  const scene = await simulatedLive(3, 1, config, { 'min.insync.replicas': '2' });
  const { admin, backend, cluster, page, program, run, wait, world, write } = scene;
  const firstRecord = [{ topic: 't', partition: 0, offset: 1 }];
  const leaderId = cluster.controller?.node?.store.image.topicByName('t')?.partitions[0]?.leader ?? -1;
  const leader = cluster.member(leaderId).machine.name;
  const others = cluster.nodes.map(({ machine }) => machine.name).filter((name) => name !== leader);
  const table = page({ bootstrap: cluster.bootstrap[leaderId - 1] }).live.table('t');
  const keys = () => [...table.getSnapshot().keys()];
  for (const key of ['a', 'b']) await write(key, '1');
  const operator = program('operator').client.admin();
  await run(operator.listOffsets(firstRecord, 'latest'));
  await wait(1_000);

  world.network.cut([leader, 'operator'], others);
  operator.deleteRecords(firstRecord).catch(() => {});
  await wait(4_000);
  world.network.cut(leader, ['operator', 'page', 'backend']);
  await wait(90_000);
  expect(await run(backend.get('t', 'a'))).toMatchObject({ value: '1' });
  expect(keys()).toEqual(['a', 'b']);

  await run(admin.deleteRecords(firstRecord));
  await wait(3_000);
  expect(keys()).toEqual(['b']);
});

test.each([{}, INDEXED])(
  'a table that resumes gets no log start offset that a follower lacks: %j',
  (topicConfig) =>
    simulated(
      async ({ admin, cluster, leaderId, send, sleep, subscribe, world }) => {
        for (const key of ['a', 'b']) await send(key);
        const id = leaderId();
        const follower = cluster.member((id % 3) + 1).machine.name;
        const firstRecord = [{ topic: TOPIC, partition: 0, offset: 1 }];
        await admin.listOffsets(firstRecord, 'latest');
        world.network.cut(cluster.member(id).machine.name, follower);
        const deleted = admin.deleteRecords(firstRecord);
        await sleep();
        const partitions = [{ partition: 0, offset: 1, leaderEpoch: -1 }];
        const table = await subscribe({ isTable: true, partitions }, id);
        await sleep(2_500);
        expect(table.values).toEqual(['b']);
        expect(table.last[0]?.logStartOffset).toBeLessThan(1);
        world.network.heal();
        await deleted;
        await sleep(3_000);
        expect(table.last[0]?.logStartOffset).toBe(1);
      },
      { nodes: 3, config, topicConfig },
    )(),
);
