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
    cells: ['tracked/forced'],
    symptom: /^(completed jobs: missing|statuses: wrong)/,
    cause: 'The status of a lost job was copied, so the job counts as a duplicate when it is sent again.',
  },
  {
    cells: ['jobs/forced'],
    symptom: /^a job has the id of an earlier job/,
    cause: 'The id consists of the topic, partition and offset, and offsets are reused.',
  },
  {
    cells: ['jobs/planned', 'jobs/forced'],
    symptom: /^(finished work ran again|dead letters: repeated)/,
    cause: 'The mirror copies only the offset of the oldest unfinished job.',
  },
  {
    cells: ['schedules/forced', 'job-transaction/forced'],
    symptom: /^finished work ran again/,
    cause: "The copies of a queue's topics and offsets are from different moments.",
  },
  {
    cells: ['copy/forced', 'job-transaction/forced'],
    symptom: /^invoices: repeated/,
    cause: 'The copied offsets are older than the copied results.',
  },
  {
    cells: ['windows/forced', 'joins/forced', 'pipeline/forced'],
    symptom:
      /^(counted clicks|clicks in closed windows|receipts|dead letters): repeated|^named orders: unexpected|^totals .*: wrong/,
    cause: 'The copies of the inputs, offsets, changelogs and results are from different moments.',
  },
  {
    cells: ['delayed/planned'],
    symptom: /^odradek mirror promote failed.* is still written on the source/s,
    cause: 'A promotion waits for 3 s without writes, and nothing pauses delayed jobs.',
  },
  {
    cells: ['http/planned'],
    symptom: /^orders: repeated/,
    cause: 'The mirror does not copy idempotency keys.',
  },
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
