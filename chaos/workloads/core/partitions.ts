import { ActionLoop } from '../action-loop.ts';
import type { Workload, WorkloadContext, WorkloadKind } from '../workload.ts';

const PARTITIONS_MAX = 5;

/** Adds partitions to the main topic. */
export const partitions: WorkloadKind = {
  name: 'partitions',
  pausesMs: [0, 0, 15_000],
  start: (context) => new Partitions(context),
};

class Partitions implements Workload {
  readonly #loop: ActionLoop;

  constructor(context: WorkloadContext) {
    const { topic } = context;
    const machine = context.machine('partitions');
    const admin = machine.client().admin({ timeoutMs: 20_000 });
    this.#loop = new ActionLoop(context, machine, async () => {
      if (topic.partitions === PARTITIONS_MAX) return;
      await admin.createPartitions(topic.name, topic.partitions + 1);
      topic.partitions += 1;
    });
  }

  stop(): void {
    this.#loop.stop();
  }

  waitingFor(): string[] {
    return this.#loop.isBusy ? ['a CreatePartitions request waits for a response'] : [];
  }
}
