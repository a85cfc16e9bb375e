/**
 * Concurrent calls are linearizable if they have a valid sequential order in which each takes effect between
 * its start and its end (Herlihy and Wing 1990).
 *
 * The search is Lowe's just-in-time linearization ("Testing for linearizability", 2017), which improves on
 * Wing and Gong's. It passes over the history once and tracks every possible state, together with the pending
 * calls that have taken effect. Memory therefore grows with concurrency, not with the length of the history.
 */

/** The sequential specification of an object. States are immutable plain data. */
export interface Model<State, Input> {
  readonly initial: State;
  /** Returns the state after the call, or undefined if the call's result is impossible in this state. */
  step(state: State, input: Input): State | undefined;
  /** Returns a string that uniquely identifies the state. */
  keyOf(state: State): string;
}

/** One call in a history. `input` holds both the request and the response as plain data. */
export interface Call<Input> {
  readonly startedAt: number;
  /** The time of the response. The call took effect no later than this. */
  readonly endedAt: number;
  /**
   * True if no response arrived. The call may take effect at any later time or never, and `endedAt` is
   * ignored.
   */
  readonly isOpen?: boolean;
  readonly input: Input;
}

export type Verdict<Input> =
  | { readonly verdict: 'linearizable' }
  /** No order explains the calls that ended up to this one. */
  | { readonly verdict: 'not linearizable'; readonly at: Call<Input> }
  /** There were too many concurrent calls to try all orders within `stepsMax`. */
  | { readonly verdict: 'too wide to decide'; readonly at: Call<Input> };

/** A possible state of the object, with the pending calls that led to it. */
interface Configuration<State> {
  readonly state: State;
  /** Sorted indexes of the applied calls whose response is still to come. */
  readonly done: readonly number[];
  /** Sorted indexes of the applied calls that never get a response. */
  readonly used: readonly number[];
}

const STEPS_MAX = 300_000;
const STEPS_MAX_PER_CALL = 100;

/** @param stepsMax The limit on calls to `model.step`. Defaults to 300,000 plus 100 per call in the history. */
export function linearize<State, Input>(
  model: Model<State, Input>,
  calls: readonly Call<Input>[],
  { stepsMax = STEPS_MAX + STEPS_MAX_PER_CALL * calls.length }: { readonly stepsMax?: number } = {},
): Verdict<Input> {
  const search = new Search(model, calls, stepsMax);
  for (const { index, isReturn } of eventsOf(calls)) {
    const call = calls[index] as Call<Input>;
    if (!isReturn) search.called(index, call.isOpen === true);
    else if (!search.returned(index)) return { verdict: 'not linearizable', at: call };
    if (search.stepsLeft < 0) return { verdict: 'too wide to decide', at: call };
  }
  return { verdict: 'linearizable' };
}

interface Event {
  readonly at: number;
  readonly index: number;
  readonly isReturn: boolean;
}

/** Sorts start and end events by time. On a tie starts come first, so that the calls overlap. */
function eventsOf(calls: readonly Call<unknown>[]): Event[] {
  return calls
    .flatMap(({ startedAt, endedAt, isOpen }, index): Event[] => {
      const start = { at: startedAt, index, isReturn: false };
      return isOpen ? [start] : [start, { at: endedAt, index, isReturn: true }];
    })
    .sort((a, b) => a.at - b.at || Number(a.isReturn) - Number(b.isReturn) || a.index - b.index);
}

class Search<State, Input> {
  readonly #model: Model<State, Input>;
  readonly #calls: readonly Call<Input>[];
  readonly #pending = new Set<number>();
  /**
   * Calls without a response, grouped by input. Equal calls are interchangeable, so they are applied in
   * order.
   */
  readonly #open = new Map<string, number[]>();
  #configurations: readonly Configuration<State>[];
  stepsLeft: number;

  constructor(model: Model<State, Input>, calls: readonly Call<Input>[], stepsMax: number) {
    this.#model = model;
    this.#calls = calls;
    this.#configurations = [{ state: model.initial, done: [], used: [] }];
    this.stepsLeft = stepsMax;
  }

  called(index: number, isOpen: boolean): void {
    if (!isOpen) {
      this.#pending.add(index);
      return;
    }
    const input = JSON.stringify(this.#calls[index]?.input);
    const alike = this.#open.get(input);
    if (alike) alike.push(index);
    else this.#open.set(input, [index]);
  }

  /**
   * Handles the return of a call. In configurations that have not applied it yet, tries it after every
   * sequence of other pending calls. Returns true if any configuration remains or the step limit is reached.
   */
  returned(index: number): boolean {
    const kept = new Frontier(this.#model.keyOf);
    const tried = new Frontier(this.#model.keyOf);
    for (const configuration of this.#configurations) {
      if (configuration.done.includes(index)) kept.add(without(configuration, index));
      else tried.add(configuration);
    }
    // Breadth-first search: the array grows during the loop, and shorter sequences are tried first.
    for (const configuration of tried.all) {
      for (const next of this.#after(configuration)) {
        if (next.done.includes(index)) kept.add(without(next, index));
        else tried.add(next);
      }
      if (this.stepsLeft < 0) return true;
    }
    this.#pending.delete(index);
    this.#configurations = kept.all;
    return kept.all.length > 0;
  }

  /** Yields the configurations that result from applying one more call. */
  *#after({ state, done, used }: Configuration<State>): Generator<Configuration<State>> {
    for (const index of this.#pending) {
      if (done.includes(index)) continue;
      const next = this.#step(state, index);
      if (next !== undefined) yield { state: next, done: withOne(done, index), used };
    }
    for (const alike of this.#open.values()) {
      const index = alike.find((each) => !used.includes(each));
      if (index === undefined) continue;
      const next = this.#step(state, index);
      if (next !== undefined) yield { state: next, done, used: withOne(used, index) };
    }
  }

  #step(state: State, index: number): State | undefined {
    this.stepsLeft -= 1;
    return this.#model.step(state, (this.#calls[index] as Call<Input>).input);
  }
}

/**
 * A set of configurations that omits redundant ones. If two have the same state and `done` calls, the one
 * whose `used` calls are a subset of the other's is enough. Otherwise each lost response would double the
 * set.
 */
class Frontier<State> {
  readonly all: Configuration<State>[] = [];
  readonly #keyOf: (state: State) => string;
  readonly #usedBy = new Map<string, (readonly number[])[]>();

  constructor(keyOf: (state: State) => string) {
    this.#keyOf = keyOf;
  }

  add(configuration: Configuration<State>): void {
    const key = `${configuration.done.join()}/${this.#keyOf(configuration.state)}`;
    const known = this.#usedBy.get(key) ?? [];
    if (known.some((used) => isSubset(used, configuration.used))) return;
    known.push(configuration.used);
    this.#usedBy.set(key, known);
    this.all.push(configuration);
  }
}

const without = <State>(configuration: Configuration<State>, index: number): Configuration<State> => ({
  ...configuration,
  done: configuration.done.filter((each) => each !== index),
});

const withOne = (sorted: readonly number[], index: number): number[] =>
  [...sorted, index].sort((a, b) => a - b);

const isSubset = (small: readonly number[], large: readonly number[]): boolean =>
  small.length <= large.length && small.every((each) => large.includes(each));
