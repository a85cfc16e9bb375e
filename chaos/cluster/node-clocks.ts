import type { SimNode } from '../sim/node.ts';
import type { SimWorld } from '../sim/world.ts';

/** The part of `SimCluster` whose clocks are tracked. */
interface Machines {
  readonly world: SimWorld;
  readonly nodes: readonly { readonly machine: SimNode }[];
  member(id: number): { readonly machine: SimNode };
}

/** Clocks that differ by no more than this agree. */
const TOLERANCE_MS = 5000;

/**
 * Tracks how far the time of the cluster may ever have been from the true time. These bounds are the tolerance of the
 * checks, which is 1 ms without clock faults. A clock counts only while another node's agrees with it, so one wrong
 * clock widens nothing.
 */
export class NodeClocks {
  readonly #cluster: Machines;
  #aheadMs = 0;
  #behindMs = 0;

  constructor(cluster: Machines) {
    this.#cluster = cluster;
  }

  get trueMs(): number {
    const { startWallMs, nowMs } = this.#cluster.world;
    return Math.floor(startWallMs + nowMs);
  }

  /** No clock that counts has shown a later time than this. */
  get latestMs(): number {
    this.measure();
    return this.trueMs + this.#aheadMs + 1;
  }

  /** The most by which a clock that counts has been behind. */
  get behindMs(): number {
    this.measure();
    return this.#behindMs;
  }

  /** Must be called before a clock jumps or changes its speed. */
  measure(): void {
    const leadsMs = this.#cluster.nodes.map(({ machine }) => machine.wallMs() - this.trueMs);
    for (const leadMs of leadsMs) {
      if (leadsMs.filter((other) => Math.abs(other - leadMs) <= TOLERANCE_MS).length < 2) continue;
      this.#aheadMs = Math.max(this.#aheadMs, leadMs);
      this.#behindMs = Math.max(this.#behindMs, -leadMs);
    }
  }

  /** Sets the wall clock of one node. Unless `keepsOthers` is set, it is the only one that is wrong afterwards. */
  jump(nodeId: number, offsetMs: number, keepsOthers = false): void {
    if (!keepsOthers) this.correct();
    this.measure();
    this.#cluster.member(nodeId).machine.wallOffsetMs = offsetMs;
  }

  /** Undoes all jumps. */
  correct(): void {
    this.measure();
    for (const { machine } of this.#cluster.nodes) machine.wallOffsetMs = 0;
  }
}
