import type { Contender } from './contender.ts';

/** One row of the table. */
export interface Row {
  readonly name: string;
  readonly unit: string;
}

/** A benchmark that runs against one cluster and yields one or more table rows. */
export interface Trial {
  readonly rows: readonly Row[];
  /** Belongs to `QUICK=1`. */
  readonly quick: boolean;
  /**
   * Runs in the first round only, because the trial is slow and the contenders differ by far more than the
   * noise.
   */
  readonly once: boolean;
  /** Returns one figure for each row. */
  measure(contender: Contender): Promise<readonly number[]>;
}

/** Creates a trial that maps each named result to a table row, in the order of `rows`. */
export function trial<Figure extends string>(
  rows: Readonly<Record<Figure, Row>>,
  measure: (contender: Contender) => Promise<Readonly<Record<NoInfer<Figure>, number>>>,
  { quick = false, once = false } = {},
): Trial {
  const figures = Object.keys(rows) as Figure[];
  return {
    rows: figures.map((figure) => rows[figure]),
    quick,
    once,
    measure: async (contender) => {
      const measured = await measure(contender);
      return figures.map((figure) => measured[figure]);
    },
  };
}
