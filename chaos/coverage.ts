/**
 * Counts the faults, workloads and situations (`situations.ts`) that runs reach, to detect a generator that
 * never produces its intended case. Counts can be summed across runs and processes.
 */

/** `fault` counts injected faults. `held back` counts faults that were skipped as unsafe or inapplicable. */
export type Family = 'fault' | 'held back' | 'workload' | 'situation' | 'feature';

/** Keyed by `<family>: <name>`. Counts occurrences within one run, or runs when aggregated. */
export type Counts = Readonly<Record<string, number>>;

/** The coverage counters of one run. */
export class Coverage {
  readonly #times: Record<string, number> = {};

  note(family: Family, name: string): void {
    const key = `${family}: ${name}`;
    this.#times[key] = (this.#times[key] ?? 0) + 1;
  }

  get counts(): Counts {
    return this.#times;
  }
}

/** Counts how many runs reached each coverage key. */
export class RunsCovered {
  runs = 0;
  readonly #reached: Record<string, number> = {};

  add(run: Counts): void {
    this.merge(1, Object.fromEntries(Object.keys(run).map((key) => [key, 1])));
  }

  /** Adds the counts of other runs, such as those of a worker process. */
  merge(runs: number, reached: Counts): void {
    this.runs += runs;
    for (const [key, count] of Object.entries(reached))
      this.#reached[key] = (this.#reached[key] ?? 0) + count;
  }

  get reached(): Counts {
    return this.#reached;
  }

  /** Returns the expected keys that no run reached. */
  missing(expected: readonly string[]): string[] {
    return expected.filter((key) => !this.#reached[key]);
  }

  /** Formats one line per key with the number and percentage of runs, including expected keys with no runs. */
  table(expected: readonly string[]): string {
    const keys = [...new Set([...expected, ...Object.keys(this.#reached).sort()])];
    const width = Math.max(0, ...keys.map(({ length }) => length));
    const line = (key: string) => {
      const runs = this.#reached[key] ?? 0;
      const share = this.runs === 0 ? 0 : (100 * runs) / this.runs;
      return `${key.padEnd(width)} ${String(runs).padStart(7)} ${share.toFixed(1).padStart(6)} %`;
    };
    return [
      `${'in how many of the runs'.padEnd(width)} ${String(this.runs).padStart(7)}`,
      ...keys.map(line),
    ].join('\n');
  }
}
