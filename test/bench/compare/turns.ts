import type { Contender } from './contender.ts';
import { untilQuiet } from './quiet.ts';
import { figureText, type Result } from './table.ts';
import type { Trial } from './trial.ts';

interface Schedule {
  readonly rounds: number;
  /** The time budget. After the first round, no round starts if it would probably exceed the budget. */
  readonly minutesMax: number;
  /** The maximum wait for the machine to become idle before each measurement. */
  readonly quietMsMax: number;
  say(line: string): void;
}

/**
 * Runs every trial against every contender once per round. The order of the contenders reverses each round,
 * so that a drift in machine speed favors none of them.
 */
export async function takeTurns(
  trials: readonly Trial[],
  contenders: readonly Contender[],
  { rounds, minutesMax, quietMsMax, say }: Schedule,
): Promise<Result[]> {
  const results = trials.map(({ rows }) =>
    rows.map((row) => ({ row, rounds: new Map(contenders.map((each) => [each, [] as number[]])) })),
  );
  const runRound = async (round: number, once: boolean): Promise<void> => {
    for (const [index, trial] of trials.entries()) {
      if (Boolean(trial.once) !== once) continue;
      for (const contender of round % 2 === 1 ? contenders : contenders.toReversed()) {
        await untilQuiet(quietMsMax);
        // A failed measurement is skipped, so that the other results are not lost.
        const figures = await trial.measure(contender).catch((error: Error) => {
          say(`round ${round}  ${contender.name.padEnd(20)} ${trial.rows[0]?.name} failed: ${error.message}`);
        });
        if (!figures) continue;
        const said = trial.rows.map(({ name, unit }, at) => {
          const figure = figures[at] ?? Number.NaN;
          results[index]?.[at]?.rounds.get(contender)?.push(figure);
          return `${name}: ${figureText(figure)} ${unit}`;
        });
        say(`round ${round}  ${contender.name.padEnd(20)} ${said.join(', ')}`);
      }
    }
  };
  const startedMs = performance.now();
  for (let round = 1; round <= rounds; round++) {
    const minutes = (performance.now() - startedMs) / 60_000;
    if (round > 1 && (minutes * round) / (round - 1) > minutesMax) break;
    await runRound(round, false);
  }
  // These trials restart nodes, so they come last. A restarted Kafka broker is slow until it has warmed up again.
  await runRound(1, true);
  return results.flat();
}
