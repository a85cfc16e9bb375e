import type { QueueHistory } from '../../checker/queues/history.ts';
import type { SimCluster } from '../../cluster/sim-cluster.ts';

/** A schedule repeats only the ticks that are this far in the future for its leader. */
const REWIND_MS_MIN = 60_000;
/** A scheduler follows a corrected clock only after this time. */
const STEADY_MS = 10_000;

/**
 * Tracks how far the nodes' wall clocks have ever been from the true time. A node judges due times by its own
 * clock, so these bounds are the tolerance of the checks. Without clock faults the tolerance is 1 ms.
 */
export class NodeClocks {
  readonly #cluster: SimCluster;
  #aheadMs = 0;
  #behindMs = 0;
  #earlyTicks: QueueHistory['earlyTicks'];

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

  /** The due times that one node's clock has reached while another's could rewind a schedule to before them. */
  get earlyTicks(): QueueHistory['earlyTicks'] {
    return this.#earlyTicks;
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
      if (this.#aheadMs - aheadMs < REWIND_MS_MIN) continue;
      this.#earlyTicks = {
        fromMs: Math.min(this.#earlyTicks?.fromMs ?? Infinity, this.trueMs + aheadMs + REWIND_MS_MIN),
        toMs: this.trueMs + this.#aheadMs + STEADY_MS,
      };
    }
  }
}
