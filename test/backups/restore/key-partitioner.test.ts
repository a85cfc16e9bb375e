/** A restore does not check the partitions of keys, so lookups may rely only on the checks of the original topic. */

import { expect, test } from 'vitest';
import type { Backup } from '../../../src/backups/runner/restore/history.ts';
import type { TargetFacts } from '../../../src/backups/runner/restore/target-facts.ts';
import { planSettings } from '../../../src/backups/runner/restore/topic-plan.ts';
import { inCluster } from './support.ts';

const configs = { 'key.partitioner': 'murmur2' };

test('a restore keeps key.partitioner=murmur2, but cannot add it', () =>
  inCluster({}, async ({ admin, backup, restore, image }) => {
    await admin.createTopic({ name: 'free', partitions: 3 });
    await admin.createTopic({ name: 'placed', partitions: 3, configs });
    await backup();
    await expect(restore({ topics: ['free'], newName: 'copy', configs })).rejects.toThrow('key.partitioner');
    await restore({ topics: ['placed'], newName: 'copy' });
    expect(image().topicByName('copy')?.config.placesKeys).toBe(true);
  }));

test('a former source that was backed up as a mirror loses key.partitioner', () =>
  inCluster({}, async ({ admin, image }) => {
    const topicId = await admin.createTopic({ name: 'placed', partitions: 3, configs });
    const { topics, topicDefaults } = image();
    const backup = {
      manifest: { topics: [{ topicId, name: 'placed' }] },
      image: { topicDefaults, topics: new Map([[topicId, { ...topics.get(topicId), isMirrored: true }]]) },
    } as unknown as Backup;
    const target = { brokerCount: 1, topicDefaults: new Map(), topics: new Map() } as unknown as TargetFacts;
    const warnings: string[] = [];
    const options = { topics: ['placed'], newName: 'copy' };
    const [copy] = planSettings(backup, target, options, (text) => warnings.push(text));
    expect(copy?.config.placesKeys).toBeUndefined();
    expect(warnings).toEqual([expect.stringContaining('key.partitioner')]);
  }));
