/** Only the lineage that owns an object deletes it, and only the current store receives uploads. */
import { expect, test } from 'vitest';
import { SimCluster } from '../../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../../chaos/workloads/client-machine.ts';
import { copyOf, startFrom } from './data-copies.ts';
import { range, tieredTopic } from './tiered-topic.ts';

const CONFIRMED = 'remote.log.storage.owner.confirmed.ms';
const DELAY_MS = 5000;
const TIER = { url: 's3://tier', ownershipDelayMs: DELAY_MS };

async function tiered() {
  const t = await tieredTopic(1);
  await t.write(2);
  await t.untilTiered();
  await t.wait(500);
  const member = t.leader();
  member.config = { tieredStorage: TIER };
  const confirm = () =>
    t.run(
      t.admin.alterConfigs(
        { broker: 'all' },
        { [CONFIRMED]: `${Math.floor(t.world.startWallMs + t.world.nowMs)}` },
      ),
    );
  return { ...t, member, confirm };
}

test('a copy with the same addresses and the running original delete nothing, until one is confirmed', async () => {
  const t = await tiered();
  const before = t.objects();
  const world = new SimWorld({ seed: 2 });
  const copy = new SimCluster(world, 1, { tieredStorage: TIER, limits: { retentionCheckMs: 200 } });
  Object.assign(copy.objectStore, { objects: t.store.objects });
  await startFrom(copy, copy.member(1), copyOf(t.member));
  const both = async (ms: number) => {
    for (let passed = 0; passed < ms; passed += 250) {
      await t.wait(250);
      await world.run(world.nowMs + 250);
    }
  };
  await world.settle(new ClientMachine(world, 'drill', copy.bootstrap).client().admin().deleteTopics(['t']));
  await both(2 * DELAY_MS);
  expect(await t.read()).toEqual(range(0, 4));
  await t.write(1);
  await t.untilTiered();
  await t.deleteBefore(4);
  await both(1000);
  expect(t.objects()).toEqual([...before, expect.any(String)]);
  await t.confirm();
  await t.until(() => t.objects().length === 1);
  expect(await t.read()).toEqual(range(4, 6));
});

test('an older copy never deletes what the stopped original wrote', async () => {
  const t = await tiered();
  const copy = copyOf(t.member);
  await t.write(2);
  await t.untilTiered();
  await t.wait(500);
  const before = t.objects();
  await startFrom(t.cluster, t.member, copy);
  await t.run(t.admin.deleteTopics(['t']));
  await t.wait(3 * DELAY_MS);
  expect(t.objects()).toEqual(before);
});

test('a directory that may be a copy delays deletion, and a restarted process does not', async () => {
  const t = await tiered();
  t.cluster.kill(t.member, 'process');
  await t.start();
  await t.deleteBefore(2);
  await t.wait(1000);
  expect(t.objects()).toHaveLength(1);
  await startFrom(t.cluster, t.member, copyOf(t.member));
  await t.deleteBefore(4);
  await t.wait(1000);
  expect(t.objects()).toHaveLength(1);
  await t.wait(DELAY_MS);
  expect(t.objects()).toEqual([]);
});

test('after a move, neither the old store nor an incomplete copy receives uploads', async () => {
  const t = await tiered();
  const { objects } = t.store;
  const startWith = async (endpoint: string | undefined, content: typeof objects) => {
    t.cluster.kill(t.member, 'process');
    objects.clear();
    for (const [name, object] of content) objects.set(name, object);
    t.member.config = { tieredStorage: { ...TIER, endpoint } };
    await t.start();
    await t.wait(2000);
  };
  const rejectsUploads = async () => {
    const [before, { localLogStartOffset }] = [t.objects(), t.log()];
    await t.write(1);
    await t.wait(3000);
    expect([t.objects(), t.log().localLogStartOffset]).toEqual([before, localLogStartOffset]);
  };
  const old = new Map(objects);
  await startWith('http://new', old);
  const moved = new Map(objects);
  await startWith(undefined, old);
  await rejectsUploads();
  await startWith('http://third', new Map([...moved].filter(([name]) => !name.endsWith('.segment'))));
  await rejectsUploads();
  await startWith('http://new', moved);
  await t.untilTiered();
  expect(await t.read()).toEqual(range(0, 8));
});
