import { nodeRandom } from '../../../src/platform/crypto/random.ts';
import { MemoryDisk } from '../../../src/platform/disk/memory-disk.ts';
import { PageCache } from '../../../src/storage/trees/page-cache.ts';
import { TreeStore, type TreeStoreOptions } from '../../../src/storage/trees/tree-store.ts';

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
