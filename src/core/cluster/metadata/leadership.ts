/**
 * The lifecycle shared by the services that run only on the leader of the metadata log: the controller, the
 * group coordinator and the transaction coordinator.
 */

import { type Isolation, isolate, isolateQuietly } from '../../platform/isolation.ts';
import type { Timer, Timers } from '../../platform/ports.ts';
import type { Api } from '../../protocol/api.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import { rejectionFor } from '../../protocol/errors/rejection.ts';

interface LeadershipOptions<Term> {
  readonly timers: Timers;
  /** The error code returned while this node is not the leader. It makes clients look up the current leader. */
  readonly notLeaderError: 'NOT_CONTROLLER' | 'NOT_COORDINATOR';
  readonly tickMs: number;
  /** Replaces the service's state after a failed assertion in a request or a tick. */
  readonly isolation?: Isolation | undefined;
  /** Runs the service's periodic work. */
  readonly onTick: (term: Term) => void;
  /** Receives errors thrown by `onTick`. The next tick is already scheduled. */
  readonly onTickError: (error: unknown) => void;
  /**
   * Called after this node's term as leader has ended, so that the service can release the term's pending
   * requests.
   */
  readonly onStop: (term: Term) => void;
}

/**
 * Holds a service's state for the current Raft term and runs its timer. Each term has its own `Term` object,
 * so code that resumes after an `await` can detect a lost leadership even if this node was re-elected.
 */
export class Leadership<Term extends object> {
  readonly #options: LeadershipOptions<Term>;
  #term: Term | undefined;
  #timer: Timer | undefined;

  constructor(options: LeadershipOptions<Term>) {
    this.#options = options;
  }

  /** The state of the current term, or undefined if this node is not the leader. */
  get term(): Term | undefined {
    return this.#term;
  }

  /** Stops the previous term, if any, and then starts a term with the state that `createTerm` returns. */
  start(createTerm: () => Term): void {
    this.stop();
    this.#term = createTerm();
    this.#scheduleTick(this.#term);
  }

  /** Stops the current term. Does nothing if this node is not the leader. */
  stop(): void {
    const term = this.#term;
    if (!term) return;
    this.#term = undefined;
    if (this.#timer) this.#options.timers.clear(this.#timer);
    this.#timer = undefined;
    this.#options.onStop(term);
  }

  /** Returns the current term. Throws `notLeaderError` if this node is not the leader. */
  requireTerm(): Term {
    if (!this.#term) throw new KafkaError(this.#options.notLeaderError);
    return this.#term;
  }

  isCurrent(term: Term): boolean {
    return this.#term === term;
  }

  /** Throws `notLeaderError` if `term` has ended. */
  checkCurrent(term: Term): void {
    if (!this.isCurrent(term)) throw new KafkaError(this.#options.notLeaderError);
  }

  /**
   * Runs a request handler in the current term. Any failure, including not being the leader, is passed to
   * `onError` and returned as the API's error response.
   */
  async respond<Request, Response>(
    api: Api<Request, Response>,
    request: Request,
    handle: (term: Term) => Promise<Response>,
    onError: (error: unknown) => void,
  ): Promise<Response> {
    try {
      return await this.#isolate(() => handle(this.requireTerm()));
    } catch (error) {
      onError(error);
      return rejectionFor(api, request, error);
    }
  }

  /** Runs code that changes the service's state outside `respond` and the tick. */
  isolateQuietly<T>(run: () => T): T | undefined {
    const { isolation } = this.#options;
    return isolation ? isolateQuietly(isolation, run) : run();
  }

  #isolate<T>(run: () => T): T {
    const { isolation } = this.#options;
    return isolation ? isolate(isolation, run) : run();
  }

  #scheduleTick(term: Term): void {
    const { timers, tickMs, onTick, onTickError } = this.#options;
    this.#timer = timers.set(tickMs, () => {
      if (!this.isCurrent(term)) return;
      // Schedule the next tick before running this one. If the node loses leadership during `onTick`,
      // `stop()` then finds the new timer and cancels it.
      this.#scheduleTick(term);
      try {
        this.#isolate(() => onTick(term));
      } catch (error) {
        onTickError(error);
      }
    });
  }
}
