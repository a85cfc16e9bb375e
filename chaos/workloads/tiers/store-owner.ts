/**
 * A disk that was lost before its node had removed an earlier claim looks like a copy of the cluster, which suspends
 * deletion. The operator then confirms the owner, as `docs/operations/tiered-storage.md` describes. A clock that was
 * set back prolongs `ownershipDelayMs`, until the operator corrects it.
 */

import { STORE_CONFIRMED } from '../../../src/cluster/metadata/broker-configs.ts';
import type { ClusterNode } from '../../cluster/sim-cluster.ts';
import { NodeClocks } from '../queues/node-clocks.ts';
import { persist } from '../queues/queue-run.ts';
import type { Part, WorkloadContext } from '../workload.ts';

const POLL_MS = 1000;
const PROLONGED_MS = 30_000;

type Context = Pick<WorkloadContext, 'world' | 'cluster' | 'image' | 'machine' | 'recorder' | 'coverage'>;

/** Acts once the faults are over, and only in these two cases. Any other suspension leaves orphans, which fail the run. */
export function storeOwner(context: Context): Part {
  const { world, cluster, recorder, coverage } = context;
  const clocks = new NodeClocks(cluster);
  const confirm = async () => {
    // A confirmation does not cover the claims of a clock that is ahead of it.
    clocks.synchronize();
    const configs = { [STORE_CONFIRMED]: clocks.latestMs };
    const machine = context.machine('store-owner');
    const admin = machine.client().admin();
    await persist(machine, () => admin.alterConfigs({ broker: 'all' }, configs));
    coverage.note('situation', 'owner of the store confirmed');
  };
  /** For each node, the wall time until which it has last delayed deletion. */
  const delays = new Map<string, number>();
  world.onLogLine.push(({ node, message, fields }) => {
    if (message.includes('delaying the deletion') && 'until' in fields)
      delays.set(node, Date.parse(String(fields.until)));
  });
  const isProlonged = ({ machine }: ClusterNode): boolean => {
    const untilMs = delays.get(machine.name) ?? 0;
    return clocks.trueMs + machine.wallOffsetMs + PROLONGED_MS < untilMs && untilMs <= clocks.latestMs;
  };
  const watch = () => {
    if (cluster.nodes.some(isProlonged)) clocks.synchronize();
    if (hasLostDiskWithTwoClaims(context)) confirm().catch((error: Error) => recorder.unexpected.push(error));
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
