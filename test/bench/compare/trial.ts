import type { Contender } from './contender.ts';

/** One row of the table. */
export interface Row {
  readonly name: string;
  readonly unit: string;
  readonly better: 'higher' | 'lower';
  /** How many times the peer's figure ours shall be: at least this where higher is better, else at most. */
  readonly goal: number;
}

/** One measurement of one cluster, and the rows that its figures make. */
export interface Trial {
  readonly rows: readonly Row[];
  /** Belongs to `QUICK=1`. */
  readonly quick: boolean;
  /** Takes long, and the contenders differ by far more than two rounds would. */
  readonly once: boolean;
  /** Returns one figure for each row. */
  measure(contender: Contender): Promise<readonly number[]>;
}

/** Names a measurement's figures. The rows stand in the order of `rows`. */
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
