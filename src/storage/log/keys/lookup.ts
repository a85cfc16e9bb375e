/** Reads one page of the records of a log that match keys or prefixes. See docs/internals/key-index.md. */

import { andThen, isPromise, type MaybePromise } from '../../../platform/maybe-promise.ts';
import { KafkaError } from '../../../protocol/errors.ts';
import { IndexSearch } from './index-search.ts';
import type { KeyIndex } from './key-index.ts';
import type { KeyQuery, LookupBudget } from './key-query.ts';
import { KeyScan, type ScannedLog, type Search } from './key-scan.ts';
import { Page } from './page.ts';
import type { KeyRun } from './run.ts';

/** These minimum costs keep a page short even if the index changes under every step. */
const RETRY_COST_BYTES = 256 * 2 ** 10;
const CATCH_UP_BYTES_MIN = 4096;
const NONE_SKIPPED: ReadonlyMap<number, number> = new Map();

export interface LookupLog extends ScannedLog {
  readonly keys: KeyIndex;
  readonly logStartOffset: number;
  epochAt(offset: number): number;
}

export interface LookupResult {
  /** One batch per record, in the direction of the lookup. */
  readonly records: Uint8Array[];
  /** The offset up to which, or down to which, the result is complete. */
  readonly nextOffset: number;
  readonly isComplete: boolean;
  /** The first offset of each open transaction whose matching records were omitted, by producer id. */
  readonly skipped: ReadonlyMap<number, number>;
}

/**
 * Looks up the records from `fromOffset` on and below `toOffset`, which must be committed.
 * @throws KafkaError if the log cannot be read
 */
export function lookUp(
  log: LookupLog,
  query: KeyQuery,
  fromOffset: number,
  toOffset: number,
  budget: LookupBudget,
): MaybePromise<LookupResult> {
  return new Lookup(log, query, fromOffset, toOffset, budget).run();
}

/** Works through a range from one end, and uses the index or a scan for each part of it. */
class Lookup implements Search {
  readonly query: KeyQuery;
  readonly budget: LookupBudget;
  readonly page: Page;
  readonly #log: LookupLog;
  readonly #index: KeyIndex | undefined;
  /** The range that is left. */
  #from: number;
  #to: number;
  readonly #start: number;
  #skipped: Map<number, number> | undefined;
  #scan: KeyScan | undefined;
  /** A run that has too many matches to be of use. */
  #dense: KeyRun | undefined;

  constructor(log: LookupLog, query: KeyQuery, from: number, to: number, budget: LookupBudget) {
    this.query = query;
    this.budget = budget;
    this.page = new Page(query, budget);
    this.#log = log;
    // Records without a key are not indexed, so a lookup of all records is a scan.
    this.#index = query.filter && log.keys.isEnabled ? log.keys : undefined;
    this.#from = from;
    this.#to = to;
    this.#start = this.#edge;
  }

  get skipped(): Map<number, number> {
    this.#skipped ??= new Map();
    return this.#skipped;
  }

  run(): MaybePromise<LookupResult> {
    const { query, budget, page } = this;
    while (this.#from < this.#to && page.room > 0 && budget.workBytes > 0 && !page.hasAllKeys) {
      const run = this.#index?.runAt(query.isBackward ? this.#to - 1 : this.#from);
      const reached = run && IndexSearch.canSkip(run, this) ? this.#endOf(run) : this.#step(run);
      if (isPromise(reached)) return this.#continueAfter(reached);
      this.#advance(reached);
    }
    return this.#result();
  }

  #continueAfter(step: Promise<number | undefined>): Promise<LookupResult> {
    return step.then(
      (reached) => {
        if (reached === undefined) return this.#result();
        this.#advance(reached);
        return this.run();
      },
      (error: unknown) => {
        // Failing a page that has made progress would repeat its work, and a slow scan would never finish.
        const isThrottled = error instanceof KafkaError && error.code === 'THROTTLING_QUOTA_EXCEEDED';
        if (!isThrottled || this.#edge === this.#start) throw error;
        return this.#result();
      },
    );
  }

  #advance(reached: number): void {
    if (this.query.isBackward) {
      this.#from = Math.max(this.#from, this.#log.logStartOffset);
      this.#to = reached;
    } else this.#from = reached;
  }

  #result(): LookupResult {
    return {
      records: this.page.encode(this.#log),
      nextOffset: this.#edge,
      isComplete: this.#from >= this.#to || this.page.hasAllKeys,
      skipped: this.#skipped ?? NONE_SKIPPED,
    };
  }

  /** The offset that the lookup has reached. */
  get #edge(): number {
    return this.query.isBackward ? this.#to : this.#from;
  }

  #endOf({ footer }: KeyRun): number {
    return this.query.isBackward
      ? Math.max(this.#from, footer.fromOffset)
      : Math.min(this.#to, footer.toOffset);
  }

  /** Returns the offset reached, or undefined to end the page. */
  #step(run: KeyRun | undefined): number | Promise<number | undefined> {
    if (!this.#index) return this.#scanWithin(this.#from, this.#to);
    return run ? this.#searchRun(this.#index, run) : this.#crossGap(this.#index);
  }

  #searchRun(index: KeyIndex, run: KeyRun): MaybePromise<number> {
    const outcome =
      run === this.#dense
        ? 'scan'
        : new IndexSearch(this.#log, index, this, run, this.#from, this.#to).step();
    return andThen(outcome, (reached) => {
      if (typeof reached === 'number') return reached;
      if (reached === 'retry') {
        this.budget.workBytes -= RETRY_COST_BYTES;
        return this.#edge;
      }
      this.#dense = run;
      return this.#scanWithin(run.footer.fromOffset, run.footer.toOffset);
    });
  }

  /** Indexing costs little more than scanning, and is done only once, so it is preferred. */
  async #crossGap(index: KeyIndex): Promise<number | undefined> {
    const { budget } = this;
    const offset = this.query.isBackward ? this.#to - 1 : this.#from;
    const hasBudget = budget.catchUpBytes < budget.catchUpBytesMax;
    const indexedBytes = hasBudget ? await index.catchUp(offset) : 0;
    if (indexedBytes > 0) {
      budget.catchUpBytes += Math.max(CATCH_UP_BYTES_MIN, indexedBytes);
      return this.#edge;
    }
    // The next page continues to index.
    if (!hasBudget && budget.catchUpBytes > 0 && index.isNear(offset)) return undefined;
    index.hurry(offset);
    const [from, to] = index.gapAround(offset);
    return this.#scanWithin(from, Math.max(to, offset + 1));
  }

  #scanWithin(from: number, to: number): Promise<number> {
    this.#scan ??= new KeyScan(this.#log, this);
    return this.#scan.step(Math.max(this.#from, from), Math.min(this.#to, to));
  }
}
