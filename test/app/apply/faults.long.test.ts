/** Runs the real `applyApp` in the simulator, where runs overlap and are killed, and clusters are replaced. */

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';
import { applyApp, planApp } from '../../../src/app/apply/apply.ts';
import { MARKS_TOPIC } from '../../../src/app/apply/mark.ts';
import { readMarks } from '../../../src/app/apply/mark-store.ts';
import type { AppModel } from '../../../src/app/model.ts';
import { listAccess } from '../../../src/client/admin/role-changes.ts';
import type { Odradek } from '../../../src/client/node.ts';
import { loadCron } from '../../../src/queues/scheduler/cron.ts';
import { inCluster, type Scene } from '../../backups/restore/support.ts';
import { linkOf } from '../../mirrors/links.ts';
import { between } from '../../mirrors/support.ts';
import { appOf, NIGHTLY, queue, SHOP, topic } from './models.ts';

await loadCron();

const SECURE = {
  config: {
    security: { acls: true, clusterSecret: 'known to the nodes alone', superUsers: ['User:ANONYMOUS'] },
  },
  timeoutMs: 3_600_000,
};
const CHANGING = /^(Create|Delete|IncrementalAlter|EndTxn)/;
const VERSIONS: Partial<AppModel>[] = [
  {},
  {
    topics: [topic('x', { endUsers: 'own' })],
    queues: [queue('invoices', { settings: { attempts: 3 } })],
    schedules: [NIGHTLY],
  },
  { topics: [topic('x', { configs: { 'retention.ms': '-1' } }), topic('y')] },
  { topics: [topic('y', { endUsers: 'all' })] },
];

interface Run {
  readonly name: string;
  readonly version: number;
  readonly deletes?: boolean;
  readonly delayMs?: number;
  /** The process dies when the cluster has made this many of its changes. */
  readonly diesAfter?: number | undefined;
}

/** Returns `done`, `killed`, `blocked` by another application, or the message of any other error. */
async function run(
  { world, cluster }: Scene,
  { name, version, deletes, delayMs = 0, diesAfter }: Run,
): Promise<string> {
  const host = new ClientMachine(world, `run${[...world.nodes].length}`, cluster.bootstrap);
  await host.sleep(delayMs);
  const client = host.client() as Odradek;
  const link = client.internalCluster();
  const outcome = await new Promise<string>((resolve) => {
    let changes = 0;
    const watched = async <T>(api: { name: string }, response: Promise<T>): Promise<T> => {
      const result = await response;
      return CHANGING.test(api.name) && ++changes === diesAfter
        ? new Promise(() => resolve('killed'))
        : result;
    };
    const [send, sendAny] = [link.send.bind(link), link.sendAny.bind(link)];
    link.send = (nodeId, api, ...rest) => watched(api, send(nodeId, api, ...rest));
    link.sendAny = (api, ...rest) => watched(api, sendAny(api, ...rest));
    applyApp(client, appOf(name, VERSIONS[version]), { issuer: name, prune: deletes, deleteData: true }).then(
      () => resolve('done'),
      ({ message }) => resolve(message.includes('belongs to the application') ? 'blocked' : message),
    );
  });
  host.machine.processCrash();
  return outcome;
}

/** Checks that each topic has one owner, and no grants of any other application. Returns the owners by topic id. */
async function ownersIn({ client, admin, link }: Scene): Promise<Map<string, string>> {
  const topics = await admin.listTopics();
  const marks = topics.some(({ name }) => name === MARKS_TOPIC) ? await readMarks(client, undefined) : [];
  const ownerOf = (name: string) => {
    const owners = marks.filter(({ parts }) =>
      parts.some((part) => part.topic === name || part.auxiliary?.includes(name)),
    );
    expect(owners, `the owners of ${name}`).toHaveLength(1);
    return owners[0].name;
  };
  for (const { resource, name, principal } of (await listAccess(link)).entries)
    if (resource === 'topic' && name !== MARKS_TOPIC)
      expect(principal).toMatch(new RegExp(`^User[:@]${ownerOf(name)}`));
  return new Map(
    topics.filter(({ name }) => name !== MARKS_TOPIC).map(({ name, topicId }) => [topicId, ownerOf(name)]),
  );
}

async function expectConvergence(scene: Scene, { name, version }: Run): Promise<void> {
  expect(await run(scene, { name, version, deletes: true })).toBe('done');
  const plan = await planApp(scene.client as Odradek, appOf(name, VERSIONS[version]), { prune: true });
  expect(plan).toMatchObject({ steps: [], problems: [], notes: [] });
}

async function expectNothingLeft(scene: Scene): Promise<void> {
  for (const name of ['a', 'b']) await expectConvergence(scene, { name, version: 0 });
  expect([(await ownersIn(scene)).size, (await listAccess(scene.link)).entries]).toEqual([0, []]);
}

test('a run is killed after each of its changes, and the next one continues', async () => {
  let deaths = 0;
  for (let diesAfter = 1, before = -1; deaths > before; diesAfter++) {
    before = deaths;
    await inCluster(SECURE, async (scene) => {
      for (const version of [1, 2]) {
        const outcome = await run(scene, { name: 'a', version, deletes: true, diesAfter });
        expect(['done', 'killed']).toContain(outcome);
        if (outcome === 'killed') deaths++;
        await ownersIn(scene);
        await expectConvergence(scene, { name: 'a', version });
      }
      await expectNothingLeft(scene);
    });
  }
  expect(deaths).toBeGreaterThan(20);
});

test('a plan is made although another run deletes the topics between two of its requests', async () => {
  const { topics, queues, schedules, views } = SHOP;
  const model = appOf('shop', { topics, queues, schedules, views });
  let interruptions = 0;
  for (let after = 1; interruptions === after - 1; after++)
    await inCluster(SECURE, async ({ world, cluster, client }) => {
      await applyApp(client as Odradek, model, { issuer: 'customers' });
      const planner = new ClientMachine(world, 'planner', cluster.bootstrap).client() as Odradek;
      const link = planner.internalCluster();
      let responses = 0;
      let pruned: Promise<unknown> | undefined;
      const watched = async <T>(response: Promise<T>): Promise<T> => {
        const result = await response;
        if (++responses === after)
          pruned = applyApp(client as Odradek, appOf('shop'), { prune: true, deleteData: true });
        await pruned;
        return result;
      };
      const [send, sendHedged] = [link.send.bind(link), link.sendHedged.bind(link)];
      link.send = (...all) => watched(send(...all));
      link.sendHedged = (...all) => watched(sendHedged(...all));
      await expect(planApp(planner, model, { issuer: 'customers' })).resolves.toMatchObject({ problems: [] });
      if (pruned) interruptions++;
    });
  expect(interruptions).toBeGreaterThan(10);
});

test('if two applications claim one name at once, one of them gets it', () =>
  inCluster(SECURE, async (scene) => {
    const outcomes = await Promise.all(['a', 'b'].map((name) => run(scene, { name, version: 3 })));
    await ownersIn(scene);
    expect(outcomes.sort()).toEqual(['blocked', 'done']);
  }));

test('overlapping and killed runs delete only what they are asked to, and leave nothing without an owner', async () => {
  const anyRun = fc.record({
    name: fc.constantFrom('a', 'b'),
    version: fc.nat(VERSIONS.length - 1),
    deletes: fc.boolean(),
    delayMs: fc.nat(150),
    diesAfter: fc.option(fc.integer({ min: 1, max: 12 }), { nil: undefined, freq: 2 }),
  });
  const pairs = fc.array(fc.tuple(anyRun, anyRun), { minLength: 2, maxLength: 3 });
  const property = fc.property(pairs, fc.constantFrom(1, 3), (all, nodes) =>
    inCluster({ ...SECURE, nodes }, async (scene) => {
      let before = new Map<string, string>();
      for (const pair of all) {
        for (const outcome of await Promise.all(pair.map((each) => run(scene, each))))
          expect(outcome).toMatch(/^(done|killed|blocked)$/);
        // The last requests of a killed run may still be on their way.
        await scene.machine.sleep(500);
        const after = await ownersIn(scene);
        for (const [id, owner] of before)
          if (!pair.some(({ name, deletes }) => name === owner && deletes)) expect(after.get(id)).toBe(owner);
        before = after;
      }
      await expectConvergence(scene, { name: 'b', version: 0 });
      await expectConvergence(scene, { name: 'a', version: all[0][0].version });
      await expectNothingLeft(scene);
    }),
  );
  await fc.assert(property, { numRuns: 20, endOnFailure: true });
});

async function expectOwned(client: Odradek): Promise<void> {
  expect(await planApp(client, SHOP)).toMatchObject({ steps: [], problems: [] });
  await applyApp(client, { ...SHOP, views: [], sinks: [] }, { prune: true, deleteData: true });
  expect((await client.admin().listTopics()).map(({ name }) => name)).not.toContain('spending');
}

test('an application still owns its parts after a restore', async () => {
  const store = await inCluster(SECURE, async ({ client, backup, store }) => {
    await applyApp(client as Odradek, SHOP, { issuer: 'customers' });
    await backup();
    return store;
  });
  await inCluster({ ...SECURE, store }, async ({ client, restore }) => {
    await restore();
    await expectOwned(client as Odradek);
  });
});

test(
  'an application still owns its parts after the promotion of a standby',
  between(async (scene) => {
    const { source, target } = scene;
    await applyApp(source.client as Odradek, SHOP);
    const link = linkOf(scene, source, target);
    await (await link.run()).kill();
    await link.force();
    await expectOwned(target.client as Odradek);
  }),
);
