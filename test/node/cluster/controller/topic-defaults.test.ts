import { describe, expect, test } from 'vitest';
import { describedConfigsOf } from '../../../../src/core/cluster/metadata/sections/topics.ts';
import { CONFIG_SOURCE } from '../../../../src/core/cluster/metadata/topic-config.ts';
import { FEATURE_LEVEL } from '../../../../src/core/protocol/feature-levels.ts';
import { AlterConfigs } from '../../../../src/core/protocol/messages/alter-configs.ts';
import { CreatePartitions } from '../../../../src/core/protocol/messages/create-partitions.ts';
import { Harness, type TestBroker } from '../../../core/cluster/controller/support/harness.ts';

const MIN_ISR = 'min.insync.replicas';
const UNCLEAN = 'unclean.leader.election.enable';

async function cluster(catalogueVersion?: number, raisesMinIsr = false) {
  const h = new Harness({ defaultMinInsyncReplicas: undefined, hasObjectStore: true, raisesMinIsr });
  const brokers: TestBroker[] = [];
  for (const id of [1, 2, 3]) brokers.push(await h.start(id, catalogueVersion ? { catalogueVersion } : {}));
  return {
    h,
    brokers: brokers as [TestBroker, TestBroker, TestBroker],
    setDefault: async (name: string, value: string | null) => {
      const configs = [{ name, value }];
      const resources = [{ resourceType: 4, resourceName: '', configs: value === null ? [] : configs }];
      return (await h.call(AlterConfigs, { resources, validateOnly: false })).responses[0]?.errorMessage;
    },
    create: async (name: string, own: Record<string, string> = {}) => {
      const configs = Object.entries(own).map(([key, value]) => ({ name: key, value }));
      return (await h.createTopic(name, { configs })).errorMessage;
    },
    replace: async (resourceName: string, own: Record<string, string>) => {
      const configs = Object.entries(own).map(([name, value]) => ({ name, value }));
      const resources = [{ resourceType: 2, resourceName, configs }];
      return (await h.call(AlterConfigs, { resources, validateOnly: false })).responses[0]?.errorMessage;
    },
    overridesOf: (name: string) =>
      Object.fromEntries(
        describedConfigsOf(h.image.topicByName(name) ?? expect.unreachable(), h.image.topicDefaults)
          .filter(({ source }) => source === CONFIG_SOURCE.topic)
          .map(({ definition, value }) => [definition.name, value]),
      ),
    configOf: (name: string) => h.image.topicByName(name)?.config,
  };
}

describe('a cluster-wide min.insync.replicas', () => {
  test("overrides the value that the cluster chose, but not a user's, until it is deleted", async () => {
    const { h, setDefault, create, configOf } = await cluster();
    await create('before');
    await create('explicit', { [MIN_ISR]: '2' });
    await create('confirmed');
    await h.alterConfig('confirmed', MIN_ISR, '2');
    await create('replaced', { [MIN_ISR]: '3' });
    const resources = [{ resourceType: 2, resourceName: 'replaced', configs: [] }];
    await h.call(AlterConfigs, { resources, validateOnly: false });
    await setDefault(MIN_ISR, '3');
    await create('after');
    const values = () =>
      ['before', 'after', 'replaced', 'explicit', 'confirmed'].map(
        (name) => configOf(name)?.minInsyncReplicas,
      );
    expect(values()).toEqual([3, 3, 3, 2, 2]);
    await setDefault(MIN_ISR, '1');
    expect(values()).toEqual([1, 1, 1, 2, 2]);
    await setDefault(MIN_ISR, null);
    expect(values()).toEqual([2, 2, 2, 2, 2]);
  });

  test('fences the ISR changes of leaders when it rises, and clears the ELR when it falls', async () => {
    const { h, brokers, setDefault } = await cluster();
    await h.createPartition([1, 2, 3]);
    const { partitionEpoch } = h.partition();
    await setDefault(MIN_ISR, '3');
    expect(h.partition().partitionEpoch).toBe(partitionEpoch + 1);
    await h.alterIsr(brokers[0], [1, 2]);
    expect(h.partition().elr).toEqual([3]);
    await setDefault(MIN_ISR, null);
    expect(h.partition().elr).toEqual([]);
  });
});

test('a cluster-wide unclean.leader.election.enable elects a leader at once', async () => {
  const { h, brokers, setDefault } = await cluster();
  await h.createPartition([1, 2], { [MIN_ISR]: '1' });
  await h.alterIsr(brokers[0], [1]);
  await h.heartbeat(brokers[0], { wantFence: true });
  expect(h.partition().leader).toBe(-1);
  h.uncleanAllowed = true;
  await setDefault(UNCLEAN, 'True');
  expect(h.partition().leader).toBe(2);
});

describe.each(['before', 'after'])("Odradek's own topics that are created %s a default", (order) => {
  const WORK = {
    q: { 'queue.group': 'q' },
    'dlq.q': { 'errors.deadletterqueue.group.enable': 'true' },
    'dlq.q.removed': { 'segment.bytes': '16777216' },
    'q.replies': { 'segment.ms': '3600000' },
    'shop.dead-letters': {},
    __idempotency_keys: {},
  };
  const compact = { 'cleanup.policy': 'compact' };
  const STATE = {
    'q.delayed': { 'delay.targets': 'q' },
    _schemas: compact,
    'app-store-changelog': compact,
    'app-join-subscription-response-topic': compact,
    'app-KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-0000000020-topic': compact,
    'app-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-0000000028-topic': compact,
  };

  test.each([
    ['log.cleanup.policy', 'compact', { isCompacted: true }],
    [UNCLEAN, 'true', { uncleanLeaderElection: true }],
    [MIN_ISR, '1', { minInsyncReplicas: 1 }],
  ])('do not follow %s=%s', async (name, value, effect) => {
    const { h, setDefault, create, configOf } = await cluster();
    if (order === 'after') await setDefault(name, value);
    for (const [topic, configs] of Object.entries({ ...WORK, ...STATE, plain: {} }))
      expect(await create(topic, configs)).toBeNull();
    expect(await setDefault(name, value)).toBeNull();
    await h.alterConfig('q', 'cleanup.policy', null);
    await h.alterConfig('q', UNCLEAN, null);
    expect(configOf('plain')).toMatchObject(effect);
    for (const topic of Object.keys({ ...WORK, ...STATE }))
      expect(configOf(topic), topic).toMatchObject({
        isCompacted: topic in STATE,
        uncleanLeaderElection: false,
        minInsyncReplicas: 2,
      });
  });
});

test('a default never compacts a tiered topic, and tiering never ends the compaction of a topic', async () => {
  const { h, setDefault, create, configOf } = await cluster();
  await create('tiered', { 'remote.storage.enable': 'true' });
  await create('plain');
  await setDefault('log.cleanup.policy', 'compact');
  expect(configOf('tiered')?.isCompacted).toBe(false);
  const { responses } = await h.alterConfig('plain', 'remote.storage.enable', 'true');
  expect(responses[0]?.errorMessage).toContain('a compacted topic cannot use tiered storage');
});

test('a default never compacts the target of a delay topic, whose records may have no key', async () => {
  const { setDefault, create, configOf } = await cluster();
  await create('before');
  expect(await create('reminders', { 'delay.targets': 'before,after' })).toBeNull();
  await setDefault('log.cleanup.policy', 'compact');
  await create('after');
  await create('plain');
  expect(['before', 'after', 'plain'].map((name) => configOf(name)?.isCompacted)).toEqual([
    false,
    false,
    true,
  ]);
});

test('the defaults wait for the feature level', async () => {
  const { h, setDefault, create } = await cluster(FEATURE_LEVEL.clusterDefaults - 1);
  for (const [name, value] of Object.entries({
    [MIN_ISR]: '2',
    [UNCLEAN]: 'true',
    'log.cleanup.policy': 'compact',
    'compression.type': 'gzip',
    'log.flush.interval.ms': '5',
  }))
    expect(await setDefault(name, value)).toContain('feature level 20');
  expect(await setDefault('log.retention.ms', '5')).toBeNull();
  expect(await create('t')).toBeNull();
  expect(h.image.topicByName('t')?.configs.get(MIN_ISR)).toBe('2');
});

test('without autoLeaderRebalance, leadership stays where it is', async () => {
  for (const autoLeaderRebalance of [true, false]) {
    const h = new Harness({ autoLeaderRebalance, leaderRebalanceIntervalMs: 1000 });
    const [first, second] = (await h.startAll(1, 2)) as [TestBroker, TestBroker];
    await h.createPartition([1, 2]);
    await h.heartbeat(first, { wantFence: true });
    await h.heartbeat(first);
    await h.alterIsr(second, [first, second]);
    h.time.advance(1200);
    h.commit();
    expect(h.partition().leader).toBe(autoLeaderRebalance ? 1 : 2);
  }
});

describe('a config that the cluster chose', () => {
  test.each([
    ['log.cleanup.policy', 'compact'],
    [UNCLEAN, 'true'],
    [MIN_ISR, '1'],
  ])('is no override, and survives AlterConfigs, under the default %s=%s', async (name, value) => {
    const { h, setDefault, create, replace, overridesOf, configOf } = await cluster();
    const declared = {
      plain: {},
      'early.dead-letters': {},
      delayed: { 'delay.targets': 'plain', 'segment.ms': '60000' },
      table: { 'cleanup.policy': 'compact', 'key.index.enable': 'true' },
    };
    for (const [topic, configs] of Object.entries(declared)) await create(topic, configs);
    await setDefault(name, value);
    await create('late.dead-letters');
    const topics = [{ name: 'table', count: 20, assignments: null }];
    await h.call(CreatePartitions, { topics, timeoutMs: 1000, validateOnly: false });
    expect(configOf('table')?.keepsTombstones).toBe(true);
    for (const [topic, configs] of Object.entries({ ...declared, 'late.dead-letters': {} })) {
      const before = configOf(topic);
      expect(overridesOf(topic), topic).toEqual(configs);
      expect(await replace(topic, configs)).toBeNull();
      expect([overridesOf(topic), configOf(topic)], topic).toEqual([configs, before]);
    }
  });

  test.each([19, 23, 24])('returns when an override is deleted, at feature level %i', async (level) => {
    const { h, create, overridesOf, configOf } = await cluster(level);
    await create('t', { 'delay.targets': 'other' });
    const before = configOf('t');
    for (const [name, value, since] of [
      [MIN_ISR, '3', FEATURE_LEVEL.clusterDefaults],
      ['segment.ms', '5000', FEATURE_LEVEL.impliedConfigs],
    ] as const) {
      await h.alterConfig('t', name, value);
      expect(overridesOf('t')[name]).toBe(value);
      await h.alterConfig('t', name, null);
      expect(configOf('t')).toEqual(before);
      expect(name in overridesOf('t')).toBe(level < since);
    }
  });
});

test('AlterConfigs keeps the implied min.insync.replicas of a restored topic under a lower default', async () => {
  const { h, setDefault, replace, configOf } = await cluster();
  const { topicId } = await h.createTopic('t', { configs: [{ name: MIN_ISR, value: '2' }] });
  h.inject({ type: 'ImpliedConfig', topicId, name: MIN_ISR });
  await setDefault(MIN_ISR, '1');
  expect(await replace('t', { 'retention.ms': '5' })).toBeNull();
  expect(configOf('t')?.minInsyncReplicas).toBe(2);
  await h.alterConfig('t', MIN_ISR, null);
  expect(configOf('t')?.minInsyncReplicas).toBe(1);
});

test.each([
  [2, 'with', true],
  [1, 'without', false],
])('resetting min.insync.replicas=1 gives %i %s the edition', async (expected, _, hasEdition) => {
  const { h, create, replace, configOf, overridesOf } = await cluster(undefined, hasEdition);
  await create('t');
  for (const reset of [() => h.alterConfig('t', MIN_ISR, null), () => replace('t', {})]) {
    await h.alterConfig('t', MIN_ISR, '1');
    await reset();
    expect(configOf('t')?.minInsyncReplicas).toBe(expected);
    expect(overridesOf('t')).toEqual({});
  }
});
