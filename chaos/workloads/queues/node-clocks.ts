import type { SimCluster } from '../../cluster/sim-cluster.ts';

/**
 * Tracks how far the nodes' wall clocks have ever been from the true time. A node judges due times by its own
 * clock, so these bounds are the tolerance of the checks. Without clock faults the tolerance is 1 ms.
 */
export class NodeClocks {
  readonly #cluster: SimCluster;
  #aheadMs = 0;
  #behindMs = 0;

  constructor(cluster: SimCluster) {
    this.#cluster = cluster;
    cluster.world.onAfterEvent.push(() => this.#measure());
  }

  get trueMs(): number {
    const { startWallMs, nowMs } = this.#cluster.world;
    return Math.floor(startWallMs + nowMs);
  }

  /** No node's clock has shown a later time than this. */
  get latestMs(): number {
    this.#measure();
    return this.trueMs + this.#aheadMs + 1;
  }

  /** The most by which a node's clock has been behind. */
  get behindMs(): number {
    return this.#behindMs;
  }

  /** The distance between the clock that was furthest ahead and the one that was furthest behind. */
  get spreadMs(): number {
    return this.#aheadMs + this.#behindMs;
  }

  /** Undoes clock jumps by setting all clocks forward. Otherwise a job could rightly wait for an hour. */
  synchronize(): void {
    for (const { machine } of this.#cluster.nodes) machine.wallOffsetMs = this.#aheadMs;
  }

  #measure(): void {
    for (const { machine } of this.#cluster.nodes) {
      if (!machine.running) continue;
      const aheadMs = machine.platform.clock.wallMs() - this.trueMs;
      this.#aheadMs = Math.max(this.#aheadMs, aheadMs);
      this.#behindMs = Math.max(this.#behindMs, -aheadMs);
    }
  }
}
