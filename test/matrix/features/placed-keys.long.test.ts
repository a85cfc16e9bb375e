/** With `key.partitioner=murmur2`, a lookup reads only the partition of its key, and the cluster keeps the key there. */
import { expect } from 'vitest';
import { partitionOfKey } from '../../../src/core/protocol/keys/murmur2.ts';
import { lookupsWith } from '../lookups.ts';
import { testRow } from '../row.ts';
import type { Site } from '../site.ts';

const lookups = lookupsWith({ 'key.partitioner': 'murmur2' });

async function expectPlacement(site: Site): Promise<void> {
  const partition = 1 - partitionOfKey(Buffer.from('misplaced'), 2);
  const sending = site
    .client('shop')
    .producer()
    .send({ topic: 'stock', partition, key: 'misplaced', value: '1' });
  await expect(sending).rejects.toThrow('key.partitioner=murmur2');
  await expect(site.admin.createPartitions('stock', 3)).rejects.toThrow('key.partitioner=any');
}

testRow('placed-keys', {
  ...lookups,
  exceptions: {
    ...lookups.exceptions,
    dev: 'A topic that is created on use does not have the config.',
  },
  create: async (ledger) => ({
    ...(await lookups.create(ledger)),
    afterRestore: expectPlacement,
    async beforeNewPartitions(site) {
      await expectPlacement(site);
      await site.admin.alterConfigs('stock', { 'key.partitioner': 'any' });
    },
  }),
});
