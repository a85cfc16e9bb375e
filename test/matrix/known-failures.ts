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

export const KNOWN_FAILURES: readonly KnownFailure[] = [];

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
