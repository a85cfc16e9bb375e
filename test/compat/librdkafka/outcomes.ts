/** Parses the results of librdkafka's test runner and compares them with the documented exceptions. */

export interface Outcome {
  readonly test: string;
  /** `PASSED`, `FAILED` or `SKIPPED`. Some tests skip themselves. */
  readonly state: string;
  readonly seconds: number;
  /** The reason that the runner gives, if any. */
  readonly reason: string;
}

// biome-ignore lint/suspicious/noControlCharactersInRegex: the runner colours its lines
const COLOURS = /\x1b\[[\d;]*m/g;
const SUMMARY_LINE = /^\| (\d{4}_\w+) +\| +([A-Z]+) +\| +([\d.]+)s +\| *(.*)$/gm;
const TABLE_ROW = /^\| ([^|]+) \| ((?:`\d{4}_\w+`(?:, )?)+) \|$/gm;
/** Marks tests that the runner's flags exclude: local tests, socket emulation and known issues. */
const FILTERED = 'Filtered due to negative test flags';

/** Reads the summary that the runner prints at its end. */
export function readSummary(output: string): Outcome[] {
  return [...output.replaceAll(COLOURS, '').matchAll(SUMMARY_LINE)]
    .map(([, test = '', state = '', seconds, reason = '']) => ({
      test,
      state,
      reason,
      seconds: Number(seconds),
    }))
    .filter(({ reason }) => reason !== FILTERED);
}

/** The runner gives no reason for a skipped test only when it belongs to another scenario. */
export const isForOtherScenario = ({ state, reason }: Outcome): boolean =>
  state === 'SKIPPED' && reason === '';

/** Reads the tests that are known not to pass, each with the reason, from rows like "| reason | `0001_x`, `0002_y` |". */
export function readTable(page: string): Map<string, string> {
  const rows = [...page.matchAll(TABLE_ROW)];
  return new Map(
    rows.flatMap(([, reason = '', tests = '']) =>
      tests.split(', ').map((test): [string, string] => [test.replaceAll('`', ''), reason]),
    ),
  );
}

/** Returns one line for each test whose outcome differs from the table. */
export function differences(outcomes: readonly Outcome[], known: ReadonlyMap<string, string>): string[] {
  return outcomes.flatMap(({ test, state, reason }) => {
    const expected = known.get(test);
    if (state === 'PASSED' && expected !== undefined)
      return [`${test} passes: take it out of the table (${expected})`];
    if (state !== 'PASSED' && expected === undefined) return [`${test} ${state}: ${reason}`];
    return [];
  });
}
