import type { QueueHistory } from '../../checker/queues/history.ts';
import type { SimCluster } from '../../cluster/sim-cluster.ts';

/** A schedule repeats only the ticks that are this far in the future for its leader. */
const REWIND_MS_MIN = 60_000;
/** A node ignores a jump of its clock for 10 s from when it notices it, which a pause can delay. */
const STEADY_MS = 25_000;

/**
 * Tracks how far the nodes' wall clocks have ever been from the true time. A node judges due times by its own
 * clock, so these bounds are the tolerance of the checks. Without clock faults the tolerance is 1 ms.
 */
export class NodeClocks {
  readonly #cluster: SimCluster;
  #aheadMs = 0;
  #behindMs = 0;
  /** For each node, the offsets that its clock has had, with the last time at which it had them. */
  readonly #offsets = new Map<number, Map<number, number>>();
  #earlyTicks: QueueHistory['earlyTicks'];

  constructor(cluster: SimCluster) {
    this.#cluster = cluster;
    for (const { id } of cluster.nodes) this.#offsets.set(id, new Map());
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

  /** Returns the size of a recent jump ahead of a node's clock, which its backoffs may still ignore. */
  ignoredMs(nodeId: number): number {
    const { wallOffsetMs } = this.#cluster.member(nodeId).machine;
    const recent = [...(this.#offsets.get(nodeId) ?? [])].filter(
      ([, atMs]) => atMs > this.trueMs - STEADY_MS,
    );
    return Math.max(0, ...recent.map(([offsetMs]) => wallOffsetMs - offsetMs));
  }

  /** Undoes clock jumps by setting all clocks forward. Otherwise a job could rightly wait for an hour. */
  synchronize(): void {
    this.#measure();
    for (const { machine } of this.#cluster.nodes) machine.wallOffsetMs = this.#aheadMs;
  }

  #measure(): void {
    for (const { id, machine } of this.#cluster.nodes) {
      if (!machine.running) continue;
      this.#offsets.get(id)?.set(machine.wallOffsetMs, this.trueMs);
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
