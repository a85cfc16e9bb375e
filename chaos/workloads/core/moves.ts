import { ActionLoop } from '../action-loop.ts';
import type { Workload, WorkloadContext, WorkloadKind } from '../workload.ts';

const REPLICAS = 3;
/** With fewer replicas, a disk loss could destroy the only copy. */
const REPLICAS_MIN = 2;

/** Reassigns random partitions and sometimes cancels a reassignment. */
export const moves: WorkloadKind = {
  name: 'moves',
  pausesMs: [0, 0, 1000, 5000],
  start: (context) => new Moves(context),
};

class Moves implements Workload {
  readonly #loop: ActionLoop;

  constructor(context: WorkloadContext) {
    const { random, cluster, image } = context;
    const machine = context.machine('moves');
    const admin = machine.client().admin({ timeoutMs: 10_000 });
    const ids = cluster.nodes.map(({ id }) => id);
    this.#loop = new ActionLoop(context, machine, async () => {
      // Skip flush=os topics, where one power loss could hit all remaining replicas.
      const topics = image().sortedTopics();
      const { name: topic, partitions } = random.pick(topics.filter(({ config }) => config.flush === 'sync'));
      const partition = random.between(0, partitions.length - 1);
      const size = ids.length > REPLICAS ? REPLICAS : random.between(REPLICAS_MIN, REPLICAS);
      const left = [...ids];
      const target = Array.from({ length: size }, () => {
        const [id = 1] = left.splice(random.between(0, left.length - 1), 1);
        return id;
      });
      const replicas = random.chance(0.2) ? null : target;
      await admin.alterPartitionReassignments([{ topic, partition, replicas }]);
    });
  }

  stop(): void {
    this.#loop.stop();
  }

  waitingFor(): string[] {
    return this.#loop.isBusy ? ['a reassignment waits for a response'] : [];
  }
}
