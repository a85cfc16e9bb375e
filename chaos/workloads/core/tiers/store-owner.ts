/**
 * A disk that was lost before its node had removed an earlier claim looks like a copy of the cluster, and so does a
 * disk from a snapshot. That suspends deletion. The operator then confirms the owner, as
 * `docs/operations/tiered-storage.md` describes.
 */

import { STORE_CONFIRMED } from '../../../../src/core/cluster/metadata/broker-configs.ts';
import { persist } from '../../queues/queue-run.ts';
import type { Part, WorkloadContext } from '../../workload.ts';

const POLL_MS = 1000;

type Context = Pick<WorkloadContext, 'world' | 'cluster' | 'image' | 'machine' | 'recorder' | 'coverage'>;

interface Claim {
  readonly directoryId: string;
  readonly run: string;
  readonly number: number;
  readonly writtenMs: number;
}

/** A disk that the simulator has replaced, and the number of the last claim of each process that it remembers. */
interface ReplacedDisk {
  readonly directoryId: string | undefined;
  readonly atMs: number;
  readonly runs: ReadonlyMap<string, number>;
}

/**
 * Acts once the faults are over, and only if these two cases explain every conflict between the claims. Any other
 * suspension leaves orphans, which fail the run.
 */
export function storeOwner(context: Context): Part {
  const { world, cluster, recorder, coverage } = context;
  const replaced: ReplacedDisk[] = [];
  cluster.onWiped.push(({ id, machine }) => {
    const bytes = machine.disk.peek('data/tier-claims.json');
    const { runs = [] } = bytes ? JSON.parse(new TextDecoder().decode(bytes)) : {};
    const directoryId = context.image().brokers.get(id)?.directoryId;
    replaced.push({ directoryId, atMs: cluster.clocks.trueMs, runs: new Map(runs) });
  });
  const confirm = async () => {
    const configs = { [STORE_CONFIRMED]: cluster.clocks.latestMs };
    const machine = context.machine('store-owner');
    const admin = machine.client().admin();
    await persist(machine, () => admin.alterConfigs({ broker: 'all' }, configs));
    coverage.note('situation', 'owner of the store confirmed');
  };
  const watch = () => {
    if (hasOnlyExplainedConflicts(context, replaced))
      confirm().catch((error: Error) => recorder.unexpected.push(error));
    else world.schedule(POLL_MS, 'operator', watch);
  };
  return { stop: watch, waitingFor: () => [] };
}

function hasOnlyExplainedConflicts({ cluster, image }: Context, replaced: readonly ReplacedDisk[]): boolean {
  const registered = new Set(Array.from(image().brokers.values(), ({ directoryId }) => directoryId));
  const claims = [...cluster.objectStore.objects].flatMap(([name, { modifiedMs }]): Claim[] => {
    const [, directoryId, run = '', number] = /\/owners\/([\w-]+)\.([\w-]+)\.(\d+)\./.exec(name) ?? [];
    return directoryId ? [{ directoryId, run, number: Number(number), writtenMs: modifiedMs }] : [];
  });
  const isForgotten = ({ directoryId, run, number, writtenMs }: Claim) =>
    !registered.has(directoryId) ||
    replaced.some(
      (disk) =>
        disk.directoryId === directoryId && writtenMs <= disk.atMs && number > (disk.runs.get(run) ?? 0),
    );
  return hasConflict(claims) && !hasConflict(claims.filter((claim) => !isForgotten(claim)));
}

const hasConflict = (claims: readonly Claim[]): boolean =>
  claims.some((a) => claims.some((b) => a.directoryId === b.directoryId && a.run !== b.run));
