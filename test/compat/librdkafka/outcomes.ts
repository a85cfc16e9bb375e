/** The outcomes of librdkafka's tests: as its runner prints them, and as a table in the docs expects them. */

export interface Outcome {
  readonly test: string;
  /** `PASSED`, `FAILED` or `SKIPPED`: some tests leave themselves out. */
  readonly state: string;
  readonly seconds: number;
  /** The reason that the runner gives, if any. */
  readonly reason: string;
}

// biome-ignore lint/suspicious/noControlCharactersInRegex: the runner colours its lines
const COLOURS = /\x1b\[[\d;]*m/g;
const SUMMARY_LINE = /^\| (\d{4}_\w+) +\| +([A-Z]+) +\| +([\d.]+)s +\| *(.*)$/gm;
const TABLE_ROW = /^\| ([^|]+) \| ((?:`\d{4}_\w+`(?:, )?)+) \|$/gm;
/** Tests without brokers, of broken networks and of known issues are none of ours. */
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

/** Says where the outcomes and the table differ, a line for each test. */
export function differences(outcomes: readonly Outcome[], known: ReadonlyMap<string, string>): string[] {
  return outcomes.flatMap(({ test, state, reason }) => {
    const expected = known.get(test);
    if (state === 'PASSED' && expected !== undefined)
      return [`${test} passes: take it out of the table (${expected})`];
    if (state !== 'PASSED' && expected === undefined) return [`${test} ${state}: ${reason}`];
    return [];
  });
}
