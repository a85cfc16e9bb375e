import type { ClusterNode, SimCluster } from '../cluster/sim-cluster.ts';

/** A longer gap between two events on a node means that its process was paused. */
const PAUSE_MS = 300;

interface Life {
  readonly incarnation: number;
  runningMs: number;
  lastMs: number;
  /** The time of the process's start or of the end of its last pause. */
  steadySinceMs: number;
}

/** Measures how long each node's process has run, excluding pauses. Invariants use it for their time bounds. */
export class RunningTime {
  readonly #cluster: SimCluster;
  readonly #lives = new Map<number, Life>();

  constructor(cluster: SimCluster) {
    this.#cluster = cluster;
  }

  /** Returns the running time of the node's current process. Call it on every event on the node. */
  of(member: ClusterNode): number {
    return this.#look(member).runningMs;
  }

  /** Returns the time since the last pause, or since the start. */
  steadyMs(member: ClusterNode): number {
    return this.#cluster.world.nowMs - this.#look(member).steadySinceMs;
  }

  #look({ id, machine }: ClusterNode): Life {
    const { nowMs } = this.#cluster.world;
    const { number } = machine.incarnation;
    let life = this.#lives.get(id);
    if (life?.incarnation !== number) {
      life = { incarnation: number, runningMs: 0, lastMs: nowMs, steadySinceMs: nowMs };
      this.#lives.set(id, life);
    }
    const elapsedMs = nowMs - life.lastMs;
    life.lastMs = nowMs;
    life.runningMs += Math.min(elapsedMs, PAUSE_MS);
    if (elapsedMs > PAUSE_MS) life.steadySinceMs = nowMs;
    return life;
  }
}
