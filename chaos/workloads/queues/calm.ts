import type { SimNode } from '../../sim/node.ts';
import type { WorkloadContext } from '../workload.ts';

const SAMPLE_MS = 20;

/** Tracks since when nothing could have kept a living worker from renewing its locks. */
export class Calm {
  readonly workers: SimNode[] = [];
  /** The last virtual time at which a fault was active, a node was not ready, or a worker was paused. */
  sinceMs = 0;

  constructor({ world, cluster, recorder }: WorkloadContext) {
    let sampledMs = 0;
    world.onAfterEvent.push(() => {
      if (world.nowMs < sampledMs + SAMPLE_MS) return;
      const hadFault = recorder.faultsEndMs >= sampledMs;
      sampledMs = world.nowMs;
      if (hadFault || !cluster.isReady || this.workers.some(({ paused }) => paused)) this.sinceMs = sampledMs;
    });
  }
}
