import { ClientError, KafkaError } from '../../src/client/index.ts';
import type { ClientMachine } from './client-machine.ts';
import type { WorkloadContext } from './workload.ts';

/**
 * Repeats an action with random pauses until stopped. `KafkaError` and `ClientError` are expected under
 * faults. Any other error fails the run.
 */
export class ActionLoop {
  #isStopped = false;
  #isBusy = false;

  constructor(context: WorkloadContext, machine: ClientMachine, act: () => Promise<void>) {
    this.#run(context, machine, act).catch((error: unknown) =>
      context.recorder.unexpected.push(error as Error),
    );
  }

  /** True while the action is running. */
  get isBusy(): boolean {
    return this.#isBusy;
  }

  stop(): void {
    this.#isStopped = true;
  }

  async #run(
    { random, pauseMs }: WorkloadContext,
    machine: ClientMachine,
    act: () => Promise<void>,
  ): Promise<void> {
    for (;;) {
      await machine.sleep(random.exponential(pauseMs));
      if (this.#isStopped) return;
      this.#isBusy = true;
      try {
        await act();
      } catch (error) {
        if (!(error instanceof KafkaError) && !(error instanceof ClientError)) throw error;
      } finally {
        this.#isBusy = false;
      }
    }
  }
}
