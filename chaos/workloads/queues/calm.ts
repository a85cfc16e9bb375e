import type { SimNode } from '../../sim/node.ts';
import type { WorkloadContext } from '../workload.ts';

const SAMPLE_MS = 20;

/** Tracks since when nothing could have kept a living worker from renewing its locks. */
export class Calm {
  readonly workers: SimNode[] = [];
  /** The last virtual time at which a fault was active or a node was not ready. */
  sinceMs = 0;
  /** The last virtual time at which each worker was paused, by its name. */
  readonly pausedMs: Record<string, number> = {};

  constructor({ world, cluster, recorder }: WorkloadContext) {
    let sampledMs = 0;
    world.onAfterEvent.push(() => {
      if (world.nowMs < sampledMs + SAMPLE_MS) return;
      const hadFault = recorder.faultsEndMs >= sampledMs;
      sampledMs = world.nowMs;
      if (hadFault || !cluster.isReady) this.sinceMs = sampledMs;
      for (const { name, paused } of this.workers) if (paused) this.pausedMs[name] = sampledMs;
    });
  }
}
