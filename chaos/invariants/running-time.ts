import type { ClusterNode, SimCluster } from '../cluster/sim-cluster.ts';

/** A longer gap between two events on a node means that its process was paused. */
const PAUSE_MS = 300;

interface ProcessTimes {
  readonly incarnation: number;
  runningMs: number;
  lastMs: number;
  /** The time of the process's start or of the end of its last pause. */
  steadySinceMs: number;
}

/** Measures how long each node's process has run, excluding pauses. Invariants use it for their time bounds. */
export class RunningTime {
  readonly #cluster: SimCluster;
  readonly #times = new Map<number, ProcessTimes>();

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

  #look({ id, machine }: ClusterNode): ProcessTimes {
    const { nowMs } = this.#cluster.world;
    const { number } = machine.incarnation;
    let times = this.#times.get(id);
    if (times?.incarnation !== number) {
      times = { incarnation: number, runningMs: 0, lastMs: nowMs, steadySinceMs: nowMs };
      this.#times.set(id, times);
    }
    const elapsedMs = nowMs - times.lastMs;
    times.lastMs = nowMs;
    times.runningMs += Math.min(elapsedMs, PAUSE_MS);
    if (elapsedMs > PAUSE_MS) times.steadySinceMs = nowMs;
    return times;
  }
}
