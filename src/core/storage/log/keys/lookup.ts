/** Reads one page of the records of a log that match keys or prefixes. See docs/internals/key-index.md. */

import { andThen, isPromise, type MaybePromise } from '../../../platform/maybe-promise.ts';
import { CorruptRecords, type Gap } from '../../../protocol/errors/corrupt-records.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import type { LogGaps } from '../corruption/gaps.ts';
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
  readonly gaps: Pick<LogGaps, 'salvaged'>;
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
 * A page ends before corrupt records, so only a lookup that continues into them fails.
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
    const { budget, page } = this;
    while (this.#from < this.#to && page.room > 0 && budget.workBytes > 0 && !page.hasAllKeys) {
      const reached = this.#step();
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
        // The records so far may be all that the caller needs.
        const endsPage = isThrottled || error instanceof CorruptRecords;
        if (!endsPage || this.#edge === this.#start) throw error;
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

  /** Returns the offset reached, or undefined to end the page. */
  #step(): number | Promise<number | undefined> {
    const index = this.#index;
    const { isBackward } = this.query;
    let from = this.#from;
    let to = this.#to;
    if (!index) return this.#scanWithin(from, to);
    // The index knows no keys in a salvaged range. A scan fails there, or reads the range from tiered storage.
    const gap = this.#nextSalvaged();
    if (gap && isBackward) from = gap.endOffset;
    else if (gap) to = gap.baseOffset;
    if (gap && from >= to) return this.#scanWithin(gap.baseOffset, gap.endOffset);
    const run = index.runAt(isBackward ? to - 1 : from);
    if (!run) return this.#crossGap(index);
    if (!IndexSearch.canSkip(run, this)) return this.#searchRun(index, run, from, to);
    return isBackward ? Math.max(from, run.footer.fromOffset) : Math.min(to, run.footer.toOffset);
  }

  #nextSalvaged(): Gap | undefined {
    const { salvaged } = this.#log.gaps;
    if (salvaged.length === 0) return undefined;
    const ahead = salvaged.filter(
      ({ baseOffset, endOffset }) => baseOffset < this.#to && endOffset > this.#from,
    );
    return ahead.at(this.query.isBackward ? -1 : 0);
  }

  #searchRun(index: KeyIndex, run: KeyRun, from: number, to: number): MaybePromise<number> {
    const outcome =
      run === this.#dense ? 'scan' : new IndexSearch(this.#log, index, this, run, from, to).step();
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
