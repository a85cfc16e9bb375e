import { expect, test } from 'vitest';
import { FEATURE_LEVEL } from '../../../src/core/protocol/feature-levels.ts';
import { inCluster } from './support.ts';

test.each([
  [FEATURE_LEVEL.topicCompression - 1, undefined],
  [FEATURE_LEVEL.topicCompression, 'lz4'],
])('a backup of feature level %i restores compression.type=lz4 as %s', async (catalogueVersion, expected) => {
  const stores: Parameters<typeof inCluster>[0][] = [];
  await inCluster({ config: { catalogueVersion } }, async ({ admin, backup, store }) => {
    await admin.createTopic({ name: 't', partitions: 1, configs: { 'compression.type': 'lz4' } });
    await backup();
    stores.push({ store });
  });
  await inCluster(stores[0] ?? {}, async ({ restore, image }) => {
    await restore();
    expect(image().topicByName('t')?.partitions).toHaveLength(1);
    expect(image().topicByName('t')?.configs.get('compression.type')).toBe(expected);
  });
});
