import { describe, expect, test } from 'vitest';
import { ALL_BROKERS } from '../../../../src/core/cluster/metadata/broker-configs.ts';
import { ERROR_CODE } from '../../../../src/core/protocol/errors/errors.ts';
import { AlterConfigs } from '../../../../src/core/protocol/messages/alter-configs.ts';
import { IncrementalAlterConfigs } from '../../../../src/core/protocol/messages/incremental-alter-configs.ts';
import { Harness } from './support/harness.ts';

const TOPIC = 2;
const BROKER = 4;
const [SET, DELETE, APPEND, SUBTRACT] = [0, 1, 2, 3];

async function withTopic(config = {}, configs: Record<string, string> = {}) {
  const h = new Harness(config);
  await h.startAll(1, 2, 3);
  await h.createPartition([1, 2, 3], configs);
  const own = () => Object.fromEntries(h.image.topicByName('t')?.configs ?? []);
  return { h, own };
}

describe('IncrementalAlterConfigs', () => {
  async function altered(h: Harness, name: string, configOperation: number, value: string | null) {
    const configs = [{ name, configOperation, value }];
    const resources = [{ resourceType: TOPIC, resourceName: 't', configs }];
    const response = await h.call(IncrementalAlterConfigs, { resources, validateOnly: false });
    return response.responses[0]?.errorCode;
  }

  test('appends to lists and subtracts from them', async () => {
    const { h, own } = await withTopic();
    const policy = (operation = -1, value = '') => altered(h, 'cleanup.policy', operation, value);
    expect(await policy(APPEND, 'compact')).toBe(0);
    expect(own()).toEqual({ 'cleanup.policy': 'delete,compact' });
    await policy(APPEND, 'compact');
    expect(own()).toEqual({ 'cleanup.policy': 'delete,compact' });
    await policy(SUBTRACT, 'delete');
    expect(own()).toEqual({ 'cleanup.policy': 'compact' });
    expect(await policy(APPEND, 'shred')).toBe(ERROR_CODE.INVALID_CONFIG);
    expect(await altered(h, 'retention.ms', APPEND, '1')).toBe(ERROR_CODE.INVALID_CONFIG);
  });

  test('rejects unknown operations and a missing value', async () => {
    const { h, own } = await withTopic();
    expect(await altered(h, 'retention.ms', 4, '1')).toBe(ERROR_CODE.INVALID_REQUEST);
    expect(await altered(h, 'retention.ms', SET, null)).toBe(ERROR_CODE.INVALID_REQUEST);
    expect(own()).toEqual({});
  });

  test('removes a config that an older release set and this one does not know', async () => {
    const { h, own } = await withTopic();
    const topicId = h.image.topicByName('t')?.id ?? '';
    const proposed = h.shell.propose([{ type: 'Config', topicId, name: 'bygone', value: '1' }]);
    h.commit();
    await proposed;
    expect(own()).toEqual({ bygone: '1' });
    expect(await altered(h, 'bygone', DELETE, null)).toBe(0);
    expect(own()).toEqual({});
  });

  test('accepts the deletion of a config from another Kafka release, which MirrorMaker sends', async () => {
    const { h, own } = await withTopic();
    expect(await altered(h, 'message.downconversion.enable', DELETE, null)).toBe(0);
    expect(own()).toEqual({});
  });
});

describe('AlterConfigs', () => {
  const request = (configs: Record<string, string | null>, over = {}) => ({
    resources: [
      {
        resourceType: TOPIC,
        resourceName: 't',
        configs: Object.entries(configs).map(([name, value]) => ({ name, value })),
      },
    ],
    validateOnly: false,
    ...over,
  });

  test('replaces all configs of a topic', async () => {
    const { h, own } = await withTopic({}, { 'retention.ms': '5', 'segment.ms': '7' });
    const response = await h.call(AlterConfigs, request({ 'segment.ms': '8', 'retention.bytes': '9' }));
    expect(response.responses).toMatchObject([{ errorCode: 0, resourceType: TOPIC, resourceName: 't' }]);
    expect(own()).toEqual({ 'segment.ms': '8', 'retention.bytes': '9' });
  });

  test('replaces all configs of a broker, or those of all brokers', async () => {
    const { h } = await withTopic();
    for (const resourceName of ['2', '']) {
      const replace = async (configs: Record<string, string>) => {
        const entries = Object.entries(configs).map(([name, value]) => ({ name, value }));
        const resources = [{ resourceType: BROKER, resourceName, configs: entries }];
        return (await h.call(AlterConfigs, { resources, validateOnly: false })).responses[0]?.errorCode;
      };
      const set = () =>
        Object.fromEntries(h.image.brokerConfigs.get(Number(resourceName || ALL_BROKERS)) ?? []);
      expect(await replace({ 'max.connections': '5', 'max.connections.per.ip': '2' })).toBe(0);
      expect(await replace({ 'max.connections': '6' })).toBe(0);
      expect(set()).toEqual({ 'max.connections': '6' });
      expect(await replace({ 'log.dirs': '/' })).toBe(ERROR_CODE.INVALID_CONFIG);
      expect(set()).toEqual({ 'max.connections': '6' });
      expect(await replace({})).toBe(0);
      expect(set()).toEqual({});
    }
  });

  test('resets min.insync.replicas to the default for new topics', async () => {
    const { h, own } = await withTopic({ defaultMinInsyncReplicas: 2 }, { 'min.insync.replicas': '3' });
    await h.call(AlterConfigs, request({}));
    expect(own()).toEqual({ 'min.insync.replicas': '2' });
  });

  test.each([
    ['3', '2'],
    ['2', '2'],
    ['1', undefined],
    [null, '2'],
  ])('without a configured default, resets a min.insync.replicas of %s to %s', async (before, after) => {
    const { h, own } = await withTopic({ defaultMinInsyncReplicas: undefined });
    await h.alterConfig('t', 'min.insync.replicas', before);
    await h.call(AlterConfigs, request({}));
    expect(own()['min.insync.replicas']).toBe(after);
  });

  test('changes nothing for an invalid value, a duplicate resource or validateOnly', async () => {
    const { h, own } = await withTopic({}, { 'retention.ms': '5' });
    const codes = async (...args: Parameters<typeof request>) =>
      (await h.call(AlterConfigs, request(...args))).responses.map(({ errorCode }) => errorCode);
    expect(await codes({ 'segment.ms': 'soon' })).toEqual([ERROR_CODE.INVALID_CONFIG]);
    expect(await codes({ 'segment.ms': null })).toEqual([ERROR_CODE.INVALID_REQUEST]);
    expect(await codes({ 'segment.ms': '1' }, { validateOnly: true })).toEqual([0]);
    const twice = [...request({}).resources, ...request({}).resources];
    expect(await codes({}, { resources: twice })).toEqual(twice.map(() => ERROR_CODE.INVALID_REQUEST));
    expect(own()).toEqual({ 'retention.ms': '5' });
  });
});

test('compaction requires feature level 4, because older nodes would delete the records', async () => {
  const h = new Harness();
  await h.start(1, { catalogueVersion: 3 });
  const configs = [{ name: 'cleanup.policy', value: 'compact' }];
  const create = () => h.createTopic('t', { replicationFactor: 1, configs });
  expect(await create()).toMatchObject({
    errorCode: ERROR_CODE.UNSUPPORTED_VERSION,
    errorMessage: expect.stringContaining('feature level 4'),
  });
  await h.start(1);
  expect((await create()).errorCode).toBe(0);
});
