import { ActionLoop } from '../action-loop.ts';
import type { Workload, WorkloadContext, WorkloadKind } from '../workload.ts';

const RETENTION_BYTES = '20000';

/** Changes the main topic's `segment.bytes`, `retention.bytes` and `min.insync.replicas`. */
export const configs: WorkloadKind = {
  name: 'configs',
  pausesMs: [0, 0, 10_000],
  start: (context) => new Configs(context),
};

class Configs implements Workload {
  readonly #loop: ActionLoop;

  constructor(context: WorkloadContext) {
    const { topic, random } = context;
    const machine = context.machine('configs');
    const admin = machine.client().admin({ timeoutMs: 20_000 });
    this.#loop = new ActionLoop(context, machine, () =>
      admin.alterConfigs(
        topic.name,
        random.pick([
          { 'segment.bytes': String(random.between(2048, 16_384)) },
          { 'retention.bytes': random.pick([RETENTION_BYTES, null]) },
          // Never 1, because the only in-sync replica could lose its disk.
          { 'min.insync.replicas': random.pick(['2', '3']) },
        ]),
      ),
    );
  }

  stop(): void {
    this.#loop.stop();
  }

  waitingFor(): string[] {
    return this.#loop.isBusy ? ['a config change waits for a response'] : [];
  }
}
