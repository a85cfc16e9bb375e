/**
 * Judges an application that has moved between two clusters, by what its own clients saw. The only figure that it takes
 * from the product is the recovery point of a forced promotion, which is the promise under test.
 */

import type { JobStatus } from '../../src/client/index.ts';
import type { TextRecord } from './backup-contents.ts';

const SHOWN_MAX = 5;

export interface Span {
  readonly beganMs: number;
  /** Infinite if the operation did not succeed. */
  endedMs: number;
}

export interface JobSpan extends Span {
  readonly isTracked: boolean;
  /** True if its handler writes an invoice in the job's transaction. Otherwise it returns its own name. */
  readonly hasInvoice: boolean;
  readonly startsMs: number[];
  readonly completionsMs: number[];
}

/** An operation that concerns one of the two clusters. */
export interface SiteSpan extends Span {
  readonly site: number;
}

/** The committed records and the statuses in the cluster that is the primary in the end. */
export interface FinalState {
  readonly payouts: readonly TextRecord[];
  readonly balances: readonly TextRecord[];
  readonly invoices: readonly TextRecord[];
  readonly probes: readonly TextRecord[];
  readonly statuses: ReadonlyMap<string, JobStatus | undefined>;
}

export type Finding = readonly [rule: string, cases: string];

export class StandbyHistory {
  /** The transfers whose commit was attempted. Each has the records `NAME/0` and `NAME/1`. */
  readonly transfers = new Map<string, Span>();
  readonly jobs = new Map<string, JobSpan>();
  /** Writes that bypass the redirection of clients. */
  readonly probes = new Map<string, SiteSpan>();
  readonly promotions: SiteSpan[] = [];
  /** Each reaches from the recovery point of a forced promotion to the end of the application's processes. */
  readonly losses: Span[] = [];
  readonly #meanings = new Map<string, string>();
  readonly #reused: string[] = [];

  /** Notes what a job id or the position of a record stands for. */
  names(id: string, value: string): void {
    const known = this.#meanings.get(id) ?? value;
    if (known !== value) this.#reused.push(`${id} was ${known}, and is ${value}`);
    this.#meanings.set(id, known);
  }

  /** True if no forced promotion may have undone what was acknowledged at this time. */
  isDurable(atMs: number): boolean {
    return Number.isFinite(atMs) && !this.losses.some((loss) => loss.beganMs <= atMs && atMs <= loss.endedMs);
  }

  /** Returns the first violation that waiting cannot undo. */
  misconduct(): Finding | undefined {
    const repeated = [...this.jobs].filter(([, { startsMs, completionsMs }]) =>
      completionsMs.some((doneMs) => this.isDurable(doneMs) && startsMs.some((atMs) => atMs > doneMs)),
    );
    return firstOf({
      'two writable clusters': this.#usurpers(),
      'id reused': this.#reused,
      'finished job ran again': repeated.map(([name]) => name),
    });
  }

  /** Returns the first difference between the final state and the history. */
  difference({ payouts, balances, invoices, probes, statuses }: FinalState): Finding | undefined {
    const [legs, billed, probed] = [payouts, invoices, probes].map(valuesOf) as [
      string[],
      string[],
      string[],
    ];
    const transferOf = (leg: string) => leg.slice(0, -2);
    const owed = <Each extends Span>(spans: ReadonlyMap<string, Each>) =>
      [...spans].filter(([, { endedMs }]) => this.isDurable(endedMs));
    const isDone = ([name, job]: [string, JobSpan]) => {
      const { state, result } = statuses.get(name) ?? {};
      if (job.isTracked && (state !== 'completed' || (!job.hasInvoice && result !== name))) return false;
      return job.hasInvoice ? billed.includes(name) : job.startsMs.length > 0;
    };
    return firstOf({
      'aborted transaction committed': legs.filter((leg) => !this.transfers.has(transferOf(leg))),
      'torn transaction': legs.filter((leg) =>
        [0, 1].some((at) => !legs.includes(`${transferOf(leg)}/${at}`)),
      ),
      'record repeated': [legs, billed, probed].flatMap((all) =>
        all.filter((one, at) => all.indexOf(one) < at),
      ),
      'acknowledged record lost': [
        ...owed(this.transfers).filter(([name]) => !legs.includes(`${name}/0`)),
        ...owed(this.probes).filter(([name]) => !probed.includes(name)),
      ].map(([name, { endedMs }]) => `${name} of ${endedMs}`),
      'job lost': owed(this.jobs)
        .filter((entry) => !isDone(entry))
        .map(([name, job]) => `${name} ${JSON.stringify({ ...job, status: statuses.get(name) })}`),
      'stream state differs from its input': wrongBalances(payouts, balances),
    });
  }

  /** Lists the writes that a cluster accepted after the other one had accepted a write, without a promotion between. */
  #usurpers(): string[] {
    const accepted = [...this.probes].filter(([, { endedMs }]) => Number.isFinite(endedMs));
    return accepted.flatMap(([name, { site, beganMs, endedMs }]) => {
      const [rivalName, rival] =
        accepted.findLast(([, other]) => other.site !== site && other.endedMs < beganMs) ?? [];
      const isPromoted =
        !rival ||
        this.promotions.some(
          (each) => each.site === site && each.beganMs <= endedMs && each.endedMs >= rival.beganMs,
        );
      return isPromoted ? [] : `site ${site} accepted ${name} after the other accepted ${rivalName}`;
    });
  }
}

const valuesOf = (records: readonly TextRecord[]) => records.map(({ value }) => String(value));

/** The counts of an account must ascend to the number of its payouts. */
function wrongBalances(payouts: readonly TextRecord[], balances: readonly TextRecord[]): string[] {
  return [...new Set([...payouts, ...balances].map(({ key }) => key))].flatMap((account) => {
    const expected = payouts.filter(({ key }) => key === account).length;
    const counts = valuesOf(balances.filter(({ key }) => key === account)).map(Number);
    const isRight = counts.length === expected && counts.every((count, at) => count === at + 1);
    return isRight ? [] : `${account} has ${expected} payouts, and the counts ${counts}`;
  });
}

function firstOf(rules: Record<string, readonly string[]>): Finding | undefined {
  const [rule, cases] = Object.entries(rules).find(([, cases]) => cases.length > 0) ?? [];
  return rule && cases ? [rule, cases.slice(0, SHOWN_MAX).join('\n  ')] : undefined;
}
