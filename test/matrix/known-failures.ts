/**
 * The cells that fail today. Any other problem fails the run, and so does a symptom that no longer appears. The list
 * can therefore only shrink.
 */

interface KnownFailure {
  /** Each is `FEATURE/EVENT`. `FEATURE/*` means that the feature fails even without an event. */
  readonly cells: readonly string[];
  /** Cells of a whole row in which the symptom does not appear, because another failure comes first. */
  readonly except?: readonly string[];
  readonly symptom: RegExp;
  readonly cause: string;
}

export const KNOWN_FAILURES: readonly KnownFailure[] = [
  {
    cells: ['pipeline/*'],
    symptom: /^owned on the page: unexpected/,
    cause: 'A table cannot change its key, so a row that moves to another owner stays with the former one.',
  },
  {
    cells: ['pipeline/*'],
    symptom: /^totals in the sink: unexpected \(1\): eve/,
    cause: 'A group that has lost all its rows stays, with the count 0.',
  },
  {
    cells: ['pipeline/*'],
    symptom: /^(the sink of large stopped: RECORD_REJECTED|large in the sink)/,
    cause: "A filter's tombstone lacks the header with the key template.",
  },
  {
    cells: ['pipeline/*'],
    symptom: /^paid: missing/,
    cause: 'A foreign key matches no row of a table that has a key template.',
  },
  {
    cells: ['pipeline/*'],
    symptom: /^priced: (wrong|missing)/,
    cause: 'A change has the time at which the source wrote it, instead of the time and order of its commit.',
  },
];

export function symptomsOf(cell: string): RegExp[] {
  const row = cell.replace(/\/.*/, '/*');
  return KNOWN_FAILURES.filter(
    ({ cells, except }) => (cells.includes(cell) || cells.includes(row)) && !except?.includes(cell),
  ).map(({ symptom }) => symptom);
}

/** Returns the reasons why a cell fails the run. */
export function objectionsTo(problems: readonly string[], symptoms: readonly RegExp[]): string[] {
  const gone = symptoms.filter((symptom) => !problems.some((problem) => symptom.test(problem)));
  return [
    ...problems.filter((problem) => !symptoms.some((symptom) => symptom.test(problem))),
    ...gone.map((symptom) => `${symptom} no longer appears; remove this cell from known-failures.ts`),
  ];
}
