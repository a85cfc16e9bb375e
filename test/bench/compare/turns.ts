import type { Contender } from './contender.ts';
import { untilQuiet } from './quiet.ts';
import { figureText, type Result } from './table.ts';
import type { Trial } from './trial.ts';

interface Turns {
  readonly rounds: number;
  /** No round begins that would probably end later than this, but for the first. */
  readonly minutesMax: number;
  /** The longest wait for a quiet machine before a turn. One that does other work as well never gets there. */
  readonly quietMsMax: number;
  say(line: string): void;
}

/**
 * Takes every trial with every contender once a round. Whoever went last in one round goes first in the next, so that a machine which
 * slows down or recovers meanwhile favours nobody.
 */
export async function takeTurns(
  trials: readonly Trial[],
  contenders: readonly Contender[],
  { rounds, minutesMax, quietMsMax, say }: Turns,
): Promise<Result[]> {
  const results = trials.map(({ rows }) =>
    rows.map((row) => ({ row, rounds: new Map(contenders.map((each) => [each, [] as number[]])) })),
  );
  const startedMs = performance.now();
  for (let round = 1; round <= rounds; round++) {
    const minutes = (performance.now() - startedMs) / 60_000;
    if (round > 1 && (minutes * round) / (round - 1) > minutesMax) break;
    for (const [index, trial] of trials.entries()) {
      if (trial.once && round > 1) continue;
      for (const contender of round % 2 === 1 ? contenders : contenders.toReversed()) {
        await untilQuiet(quietMsMax);
        // One that fails, as when a busy machine starts a node too late, must not cost the figures of all others.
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
  }
  return results.flat();
}
