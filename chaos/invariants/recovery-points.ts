import { decodeOffsets } from '../../src/core/storage/log/checkpoints/checkpoint-format.ts';
import type { SimCluster } from '../cluster/sim-cluster.ts';
import type { SimDisk } from '../sim/disk.ts';
import type { SimNode } from '../sim/node.ts';

const NONE: ReadonlyMap<string, number> = new Map();

/**
 * Returns true if the boot marker exists, which lets the next start trust the page cache. A node removes it
 * on a disk error. Recovery then treats a sector of zeros as a torn write, as it does after a power loss.
 */
export const trustsPageCache = ({ disk }: SimNode) => disk.peek('data/log/.boot') !== undefined;

const ZEROINGS = new WeakMap<SimDisk, (() => void)[]>();

/** Returns the undo functions of all faults that have ever zeroed sectors in a disk's partition logs. */
export function zeroingsOf(disk: SimDisk): (() => void)[] {
  const zeroings = ZEROINGS.get(disk) ?? [];
  ZEROINGS.set(disk, zeroings);
  return zeroings;
}

/**
 * Remembers each node's recovery points at its last crash. Recovery uses them to distinguish corruption from
 * torn writes.
 */
export class RecoveryPoints {
  readonly #points = new Map<number, ReadonlyMap<string, number>>();
  readonly #distrustful = new Set<number>();

  constructor(cluster: SimCluster) {
    for (const { id, machine } of cluster.nodes) {
      const before = machine.onCrash;
      machine.onCrash = (kind) => {
        before?.(kind);
        const bytes = machine.disk.peek('data/log/offsets-checkpoint');
        const entries = bytes && decodeOffsets(bytes);
        const points = entries?.map(({ name, recoveryPoint }) => [name, recoveryPoint] as const);
        this.#points.set(id, points ? new Map(points) : NONE);
        if (trustsPageCache(machine)) this.#distrustful.delete(id);
        else this.#distrustful.add(id);
      };
    }
  }

  /** Returns true if a disk error prevented the node's last start from trusting the page cache. */
  isDistrustful(nodeId: number): boolean {
    return this.#distrustful.has(nodeId);
  }

  /** Returns a log's checkpointed recovery point. A log that ends before it is corrupt. */
  of(nodeId: number, name: string): number {
    return this.#points.get(nodeId)?.get(name) ?? 0;
  }
}
