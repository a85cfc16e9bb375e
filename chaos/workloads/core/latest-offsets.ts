import { InvariantViolation } from '../../invariants/violation.ts';
import { ActionLoop } from '../action-loop.ts';
import type { Workload, WorkloadContext, WorkloadKind } from '../workload.ts';

/** Checks that the latest offsets that one client sees never decrease, even across leader changes (KIP-207). */
export const latestOffsets: WorkloadKind = {
  name: 'latestOffsets',
  pausesMs: [0, 0, 300, 2000],
  start: (context) => new LatestOffsets(context),
};

class LatestOffsets implements Workload {
  readonly #loop: ActionLoop;
  readonly #ends: number[] = [];

  constructor(context: WorkloadContext) {
    const { topic, random } = context;
    const machine = context.machine('latest');
    const admin = machine.client().admin({ timeoutMs: 20_000 });
    this.#loop = new ActionLoop(context, machine, async () => {
      const partition = random.between(0, topic.partitions - 1);
      const [listed] = await admin.listOffsets([{ topic: topic.name, partition }], 'latest');
      if (listed) this.#check(partition, listed.offset);
    });
  }

  stop(): void {
    this.#loop.stop();
  }

  waitingFor(): string[] {
    return this.#loop.isBusy ? ['a ListOffsets request waits for a response'] : [];
  }

  #check(partition: number, offset: number): void {
    const before = this.#ends[partition] ?? 0;
    if (offset < before)
      throw new InvariantViolation(
        'latest offset goes back',
        `partition ${partition}: ${before}, then ${offset}`,
      );
    this.#ends[partition] = offset;
  }
}
