/** Decides who reads a consumer: one `run` at a time, or else `poll` and `for await`. It loads `run/` on demand. */

import { asError } from '../../platform/as-error.ts';
import { ClientError, closedError } from '../errors.ts';
import type { RunnerHost } from './run/runner.ts';
import type { AnyRunOptions, RunTarget } from './run/settings.ts';
import type { SubscriptionState } from './subscription-state.ts';

type Parts = Omit<RunnerHost, 'ended' | 'mode'>;

export class Readers {
  /** The error of the last `run`, until the application reads again. */
  failure: Error | undefined;
  readonly #parts: Parts;
  readonly #subscription: SubscriptionState;
  /** The `run` in progress. `ended` is the signal of its subscription, and `done` never rejects. */
  #run: { readonly ended: AbortSignal; readonly done: Promise<unknown> } | undefined;

  constructor(parts: Parts, subscription: SubscriptionState) {
    this.#parts = parts;
    this.#subscription = subscription;
  }

  get isRunning(): boolean {
    return this.#run !== undefined;
  }

  /** Starts a `poll` or a loop. Returns an error if the records belong to `run`. */
  beginRead(): ClientError | undefined {
    if (this.#run?.ended.aborted === false)
      return new ClientError('INVALID_STATE', 'a run of this consumer is in progress');
    this.failure = undefined;
    if (this.#subscription.ended.aborted) return undefined;
    this.#parts.commits.isTransactional = false;
    this.#subscription.membership?.startReading();
    return undefined;
  }

  /** `closing` returns the call of `close`, which a run awaits before it ends. */
  async run(
    target: RunTarget,
    options: AnyRunOptions,
    closing: () => Promise<void> | undefined,
  ): Promise<void> {
    const { mode, ended } = this.#subscription;
    if (mode === 'closed') throw closedError('consumer');
    if (mode === 'none' || ended.aborted) throw new ClientError('INVALID_STATE', 'subscribe or assign first');
    if (this.#run?.ended === ended)
      throw new ClientError('INVALID_STATE', 'another run of this consumer is in progress');
    const running = this.#runAfter(this.#run?.done, ended, target, options);
    const run = { ended, done: running.catch(() => {}) };
    this.#run = run;
    this.failure = undefined;
    try {
      await running;
      await closing();
    } catch (error) {
      this.failure = asError(error);
      throw error;
    } finally {
      if (this.#run === run) this.#run = undefined;
    }
  }

  /** `previous` is the run of an earlier subscription, which may still be ending. */
  async #runAfter(
    previous: Promise<unknown> | undefined,
    ended: AbortSignal,
    target: RunTarget,
    options: AnyRunOptions,
  ): Promise<void> {
    this.#subscription.membership?.startReading();
    const [{ Runner }] = await Promise.all([import('./run/runner.ts'), previous]);
    const runner = new Runner(
      { ...this.#parts, ended, mode: () => this.#subscription.mode },
      target,
      options,
    );
    if (!ended.aborted) await runner.run();
  }
}
