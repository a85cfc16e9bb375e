import { expect, test } from 'vitest';
import { withoutIgnoredCompression } from '../../../../src/core/cluster/metadata/ignored-compression.ts';
import { COMPRESSION } from '../../../../src/core/protocol/codecs/compression.ts';
import { FEATURE_LEVEL } from '../../../../src/core/protocol/feature-levels.ts';
import { AlterConfigs } from '../../../../src/core/protocol/messages/alter-configs.ts';
import { IncrementalAlterConfigs } from '../../../../src/core/protocol/messages/incremental-alter-configs.ts';
import { Harness } from './support/harness.ts';

const TYPE = 'compression.type';
const LZ4 = [{ name: TYPE, value: 'lz4' }];

/** Creates the topic `t` at a feature level, and upgrades its only broker. */
async function upgradedFrom(catalogueVersion: number) {
  const h = new Harness();
  const broker = await h.start(1, { catalogueVersion });
  await h.createTopic('t', { configs: LZ4, replicationFactor: 1 });
  expect(h.image.featureLevel).toBe(catalogueVersion);
  await h.heartbeat({ ...broker, catalogueVersion: FEATURE_LEVEL.claimableJobs });
  expect(h.image.featureLevel).toBe(FEATURE_LEVEL.claimableJobs);
  const topic = () => h.image.topicByName('t') ?? expect.unreachable();
  return { h, topic };
}

test.each([AlterConfigs, IncrementalAlterConfigs])(
  'an old value is ignored until $name sets it',
  async (api) => {
    const { h, topic } = await upgradedFrom(FEATURE_LEVEL.topicCompression - 1);
    expect(topic().configs.get(TYPE)).toBe('lz4');
    expect(topic().config.compression).toBeUndefined();
    const copied = () => [...withoutIgnoredCompression(topic().configs, h.image.featureLevel).keys()];
    expect(copied().join()).not.toContain(TYPE);

    const configs = LZ4.map((each) => ({ ...each, configOperation: 0 }));
    const resources = [{ resourceType: 2, resourceName: 't', configs }];
    await h.call(api as typeof IncrementalAlterConfigs, { resources, validateOnly: false });
    expect(topic().config.compression).toEqual({ codec: COMPRESSION.lz4 });
    expect(copied().filter((name) => name.startsWith(TYPE))).toEqual([TYPE]);
  },
);

test('a value that has had an effect keeps it', async () => {
  const { topic } = await upgradedFrom(FEATURE_LEVEL.topicCompression);
  expect(topic().config.compression).toEqual({ codec: COMPRESSION.lz4 });
});
