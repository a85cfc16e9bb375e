/**
 * The states that the reference may be in. An operation takes effect at an unknown moment between its start and its
 * confirmation, or never if it is not confirmed. Each observation removes the states that contradict it.
 */

import { InvariantViolation } from '../../invariants/violation.ts';
import { type ModelJob, Reference, WORKER_LOST } from './reference.ts';

/** Returns one of the options. The operation is tried with each of them. */
export type Choose = <T>(options: readonly T[]) => T;

/** The result of a step after which the operation goes on, with the names of the jobs that it has yet to visit. */
export interface Unfinished {
  readonly left: readonly string[];
}

export interface Operation {
  readonly at: number;
  /** Returns false in a state in which it can have no effect. */
  isPossible?(jobs: readonly ModelJob[]): boolean;
  apply(reference: Reference, choose: Choose, previous?: Unfinished): string | number | boolean | Unfinished;
}

interface State {
  readonly jobs: readonly ModelJob[];
  /** The results of the open operations that have taken effect, by their time. */
  readonly results: Readonly<Record<number, ReturnType<Operation['apply']> | undefined>>;
}

export const isReady = ({ state, hasId }: ModelJob): boolean => state === 'waiting' && hasId;

export class Possibilities {
  /** The values with which a job may have been ready to run at some time. */
  readonly #runnable = new Set<string>();
  readonly #open = new Set<Operation>();
  #states: State[] = [{ jobs: [], results: {} }];

  get isCertain(): boolean {
    return this.#states.length === 1;
  }

  some(holds: (jobs: readonly ModelJob[]) => boolean): boolean {
    return this.#states.some(({ jobs }) => holds(jobs));
  }

  open(operation: Operation): void {
    this.#open.add(operation);
  }

  /** Requires that the operation has taken effect, with this result unless that is undefined. */
  confirm(operation: Operation, what: string, result?: string | number | boolean): void {
    this.#narrow(what, (state) => {
      const own = state.results[operation.at];
      return own !== undefined && typeof own !== 'object' && own === (result ?? own) ? state : undefined;
    });
    this.#forget(operation);
  }

  /** Declares that the operation can no longer take effect. */
  close(operation: Operation): void {
    this.#narrow('', (state) => state);
    this.#forget(operation);
  }

  /** `match` returns undefined for a contradiction, and otherwise the jobs with what the observation adds. */
  observe(what: string, match: (jobs: readonly ModelJob[]) => readonly ModelJob[] | undefined): void {
    this.#narrow(what, ({ jobs, results }) => {
      const matched = match(jobs);
      return matched && { jobs: matched, results };
    });
  }

  /** Returns true if an observation would be accepted. */
  allows(holds: (jobs: readonly ModelJob[]) => boolean): boolean {
    return this.#reachable().some(({ jobs }) => holds(jobs));
  }

  /** An operation that is not confirmed yet can have made a job ready, as the result of its last child does. */
  mayHaveRun(value: string): boolean {
    return (
      this.#runnable.has(value) ||
      this.allows((jobs) => jobs.some((job) => job.value === value && isReady(job)))
    );
  }

  #narrow(what: string, match: (state: State) => State | undefined): void {
    const reachable = this.#reachable();
    const states = reachable.flatMap((state) => match(state) ?? []);
    if (states.length === 0) throw new InvariantViolation('job model', `${what}; ${describe(reachable)}`);
    this.#states = states;
    for (const job of states.flatMap(({ jobs }) => jobs)) if (isReady(job)) this.#runnable.add(job.value);
  }

  #forget(operation: Operation): void {
    this.#open.delete(operation);
    const states = this.#states.map(({ jobs, results: { [operation.at]: _, ...results } }) => ({
      jobs,
      results,
    }));
    this.#states = [...new Map(states.map((state) => [JSON.stringify(state), state])).values()];
  }

  #reachable(): State[] {
    const found = new Map(this.#states.map((state) => [JSON.stringify(state), state]));
    // The loop also visits the entries that it adds.
    for (const state of found.values())
      for (const next of this.#successors(state)) found.set(JSON.stringify(next), next);
    return [...found.values()];
  }

  *#successors({ jobs, results }: State): Generator<State> {
    // Lost workers can use up the attempts of a job at any time. The queue's own limit is too high for that.
    for (const { name, state, hasId, options } of jobs) {
      if (state !== 'waiting' || !hasId || options.attempts === undefined) continue;
      const reference = new Reference(jobs, 0);
      reference.fail(reference.named(name) as ModelJob, WORKER_LOST);
      yield { jobs: reference.jobs, results };
    }
    for (const operation of this.#open) {
      const previous = results[operation.at];
      if ((previous !== undefined && typeof previous !== 'object') || operation.isPossible?.(jobs) === false)
        continue;
      yield* withEachChoice((choose) => {
        const reference = new Reference(jobs, operation.at);
        const result = operation.apply(reference, choose, previous);
        return { jobs: reference.jobs, results: { ...results, [operation.at]: result } };
      });
    }
  }
}

/** Calls `run` once for each sequence of choices that it can make. */
function* withEachChoice<T>(run: (choose: Choose) => T): Generator<T> {
  const paths: number[][] = [[]];
  for (const path of paths) {
    let depth = 0;
    yield run((options) => {
      if (depth === path.length) {
        for (let other = 1; other < options.length; other++) paths.push([...path, other]);
        path.push(0);
      }
      return options[path[depth++] as number] as never;
    });
  }
}

function describe(states: readonly State[]): string {
  const line = ({ id, value, state, hasId, ancestors: [parent], isDeadLetter, result, error }: ModelJob) =>
    [
      `${id}=${value}`,
      state,
      !hasId && 'aside',
      parent && `below ${parent}`,
      isDeadLetter && 'dead',
      result ?? error,
    ]
      .filter(Boolean)
      .join(' ');
  const shown = states
    .slice(0, 3)
    .map(({ jobs, results }) => `\n  ${jobs.map(line).join(', ')} after ${JSON.stringify(results)}`);
  return `the reference allows ${states.length} states, such as${shown.join('')}`;
}
