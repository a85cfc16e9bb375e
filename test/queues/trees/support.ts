import { nodeRandom } from '../../../src/core/platform/crypto/random.ts';
import { MemoryDisk } from '../../../src/core/platform/disk/memory-disk.ts';
import { PageCache } from '../../../src/queues/trees/page-cache.ts';
import { TreeStore, type TreeStoreOptions } from '../../../src/queues/trees/tree-store.ts';

/** Returns a store in `/`, whose cache keeps no clean page. */
export const newTrees = (options: Partial<TreeStoreOptions> = {}) =>
  new TreeStore<number>({
    disk: new MemoryDisk(),
    random: nodeRandom,
    clock: { monotonicMs: () => 0 },
    cache: new PageCache(0),
    directory: '/',
    name: 'test',
    version: 1,
    onCorrupt() {},
    ...options,
  });
