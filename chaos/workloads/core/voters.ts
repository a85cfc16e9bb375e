import { ActionLoop } from '../action-loop.ts';
import { together, type Workload, type WorkloadContext, type WorkloadKind } from '../workload.ts';

/** A smaller quorum cannot tolerate a node failure. */
const VOTERS_MIN = 3;

/** Adds and removes voters of the metadata quorum, including its leader. */
export const voters: WorkloadKind = {
  name: 'voters',
  pausesMs: [0, 0, 2000, 8000],
  // Two clients race with each other. Only one removes voters, or too few could remain.
  start: (context) =>
    together([
      new Voters(context, 'voters-0', { takes: true }),
      new Voters(context, 'voters-1', { takes: false }),
    ]),
};

class Voters implements Workload {
  readonly #loop: ActionLoop;

  constructor(context: WorkloadContext, name: string, { takes }: { takes: boolean }) {
    const { random } = context;
    const machine = context.machine(name);
    const admin = machine.client().admin({ timeoutMs: 10_000 });
    this.#loop = new ActionLoop(context, machine, async () => {
      const { currentVoters, observers, leaderId } = await admin.describeQuorum();
      const outside = observers.filter(({ replicaId }) =>
        currentVoters.every((voter) => voter.replicaId !== replicaId),
      );
      const mayRemove = takes && currentVoters.length > VOTERS_MIN;
      if (outside.length > 0 && !(mayRemove && random.chance(0.5)))
        await admin.addVoter({ id: random.pick(outside).replicaId });
      else if (mayRemove)
        await admin.removeVoter({ id: random.chance(0.5) ? leaderId : random.pick(currentVoters).replicaId });
    });
  }

  stop(): void {
    this.#loop.stop();
  }

  waitingFor(): string[] {
    return this.#loop.isBusy ? ['a voter change waits for a response'] : [];
  }
}
