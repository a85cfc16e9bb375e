/**
 * The model against which a feature is checked. The load consists of numbered items. The ledger knows which of them
 * the cluster owes the application, and what the application has done with them. It never asks the cluster.
 */
import { trace } from '@opentelemetry/api';

const SHOWN_MAX = 8;

/** A `doubtful` item may take effect, a `required` one must, and a `deleted` one must not. */
type Fate = 'required' | 'doubtful' | 'deleted';

type Filter = (n: number) => boolean;

export class Ledger {
  /** The violations that waiting cannot undo. */
  readonly problems = new Set<string>();
  /** The id of the span that was active when an item was written, reached its reader, or failed there. */
  readonly spans = {
    written: new Map<number, string | undefined>(),
    reached: new Map<number, string | undefined>(),
    failed: new Map<number, string | undefined>(),
  };
  /** True once an event has lost data, which invalidates the positions of those who had read it. */
  hasLostData = false;
  readonly #items: { fate: Fate; acknowledgedMs: number }[] = [];
  #runs: { n: number; task: string; atMs: number }[] = [];
  readonly #finished = new Map<string, { atMs: number; mayRepeat: boolean }>();

  /** Returns the number of a new item. */
  next(): number {
    return this.#items.push({ fate: 'doubtful', acknowledgedMs: Number.POSITIVE_INFINITY }) - 1;
  }

  acknowledged(n: number): void {
    this.#items[n] = { fate: 'required', acknowledgedMs: Date.now() };
    this.spans.written.set(n, activeSpan());
  }

  itemsThatAre(fate: Fate): number[] {
    return [...this.#items.keys()].filter((n) => this.#items[n].fate === fate);
  }

  get required(): number[] {
    return this.itemsThatAre('required');
  }

  /** Notes that a reader has received an item. */
  reached(n: number): void {
    this.spans.reached.set(n, activeSpan());
  }

  /** Notes a run of a handler, and returns the number of its runs. `task` separates several tasks of one item. */
  ran(n: number, task = `${n}`): number {
    if (this.isFinal(task)) this.problems.add('finished work ran again');
    this.reached(n);
    this.#runs.push({ n, task, atMs: Date.now() });
    return this.#runs.filter((run) => run.task === task).length;
  }

  /** Notes that the cluster has confirmed the end of a task, which must therefore not run again. */
  finished(task: number | string): void {
    this.#finished.set(`${task}`, { atMs: Date.now(), mayRepeat: false });
  }

  /** True if a task has finished, and no event allows it to run again. */
  isFinal(task: number | string): boolean {
    return this.#finished.get(`${task}`)?.mayRepeat === false;
  }

  /** Returns the error that a handler is about to throw. */
  failing<E extends Error>(n: number, error: E): E {
    this.spans.failed.set(n, activeSpan());
    return error;
  }

  /** The items whose own task is finished. */
  get finishedItems(): number[] {
    return [...this.#items.keys()].filter((n) => this.#finished.has(`${n}`));
  }

  /** The items for which a handler has run. */
  get startedItems(): number[] {
    return [...new Set(this.#runs.map(({ n }) => n))];
  }

  /** Allows the loss of the items that were acknowledged after a time. */
  mayLoseItemsAfter(timeMs: number): void {
    this.hasLostData = true;
    for (const item of this.#items)
      if (item.fate === 'required' && item.acknowledgedMs > timeMs) item.fate = 'doubtful';
  }

  /** Allows the tasks that finished after a time to run again. */
  mayRepeatWorkAfter(timeMs: number): void {
    for (const task of this.#finished.values()) if (task.atMs > timeMs) task.mayRepeat = true;
  }

  /** Requires the tasks that ran after a time to run again, as after a rollback of the application's database. */
  mustRepeatWorkAfter(timeMs: number): void {
    for (const [task, { atMs }] of this.#finished) if (atMs > timeMs) this.#finished.delete(task);
    this.#runs = this.#runs.filter(({ atMs }) => atMs <= timeMs);
  }

  /** Forbids every effect of the items so far. */
  deleteAll(): void {
    for (const item of this.#items) item.fate = 'deleted';
    this.mustRepeatWorkAfter(0);
  }

  /** Checks that `found` has each required item that `isExpected` selects, and nothing that it must not have. */
  atLeastOnce(what: string, found: readonly number[], isExpected: Filter = () => true): string[] {
    const present = new Set(found);
    const missing = this.required.filter((n) => isExpected(n) && !present.has(n));
    const isAllowed = (n: number) => (this.#items[n]?.fate ?? 'deleted') !== 'deleted' && isExpected(n);
    return [
      ...listed(`${what}: missing`, missing),
      ...listed(
        `${what}: unexpected`,
        [...present].filter((n) => !isAllowed(n)),
      ),
    ];
  }

  /** Like `atLeastOnce`, and no item may occur twice. */
  exactlyOnce(what: string, found: readonly number[], isExpected?: Filter): string[] {
    const repeated = found.filter((n, index) => found.indexOf(n) < index);
    return [...this.atLeastOnce(what, found, isExpected), ...listed(`${what}: repeated`, repeated)];
  }
}

const activeSpan = (): string | undefined => trace.getActiveSpan()?.spanContext().spanId;

/** Returns one problem that names the first of its cases, or none if there is no case. */
export function listed(problem: string, cases: readonly unknown[]): string[] {
  const shown = cases.slice(0, SHOWN_MAX).join(', ');
  return cases.length === 0 ? [] : [`${problem} (${cases.length}): ${shown}`];
}

/** Checks that two tables have the same rows. */
export function sameRows(
  what: string,
  found: Iterable<readonly [string, unknown]>,
  expected: Iterable<readonly [string, unknown]>,
): string[] {
  const [actual, wanted] = [found, expected].map(
    (rows) => new Map(Array.from(rows, ([key, value]) => [key, JSON.stringify(value)])),
  );
  const differences = (keys: Iterable<string>, isWrong: (key: string) => boolean) =>
    [...keys].filter(isWrong).map((key) => `${key}=${actual.get(key) ?? wanted.get(key)}`);
  return [
    ...listed(
      `${what}: missing`,
      differences(wanted.keys(), (key) => !actual.has(key)),
    ),
    ...listed(
      `${what}: unexpected`,
      differences(actual.keys(), (key) => !wanted.has(key)),
    ),
    ...listed(
      `${what}: wrong`,
      differences(actual.keys(), (key) => wanted.has(key) && wanted.get(key) !== actual.get(key)),
    ),
  ];
}
