/**
 * A disk that was lost before its node had removed an earlier claim looks like a copy of the cluster, and so does a
 * disk from a snapshot. That suspends deletion. The operator then confirms the owner, as
 * `docs/operations/tiered-storage.md` describes.
 */

import { STORE_CONFIRMED } from '../../../src/cluster/metadata/broker-configs.ts';
import { persist } from '../queues/queue-run.ts';
import type { Part, WorkloadContext } from '../workload.ts';

const POLL_MS = 1000;

type Context = Pick<WorkloadContext, 'world' | 'cluster' | 'image' | 'machine' | 'recorder' | 'coverage'>;

/** Acts once the faults are over, and only in these two cases. Any other suspension leaves orphans, which fail the run. */
export function storeOwner(context: Context): Part {
  const { world, cluster, recorder, coverage } = context;
  const confirm = async () => {
    const configs = { [STORE_CONFIRMED]: cluster.clocks.latestMs };
    const machine = context.machine('store-owner');
    const admin = machine.client().admin();
    await persist(machine, () => admin.alterConfigs({ broker: 'all' }, configs));
    coverage.note('situation', 'owner of the store confirmed');
  };
  const watch = () => {
    if (coverage.counts['fault: oldDisk'] || hasLostDiskWithTwoClaims(context))
      confirm().catch((error: Error) => recorder.unexpected.push(error));
    else world.schedule(POLL_MS, 'operator', watch);
  };
  return { stop: watch, waitingFor: () => [] };
}

function hasLostDiskWithTwoClaims({ cluster, image }: Context): boolean {
  const registered = new Set(Array.from(image().brokers.values(), ({ directoryId }) => directoryId));
  const runs = new Map<string, string>();
  for (const name of cluster.objectStore.objects.keys()) {
    const [, directoryId, run = ''] = /\/owners\/([\w-]+)\.([\w-]+)\./.exec(name) ?? [];
    if (!directoryId || registered.has(directoryId)) continue;
    if ((runs.get(directoryId) ?? run) !== run) return true;
    runs.set(directoryId, run);
  }
  return false;
}
