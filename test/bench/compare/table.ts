import { markdownTable } from '../../../docs/generate/markdown.ts';
import type { Contender } from './contender.ts';
import type { Row } from './trial.ts';

/** A row with the figures of each contender, round by round. */
export interface Result {
  readonly row: Row;
  readonly rounds: ReadonlyMap<Contender, readonly number[]>;
}

/** Formats a result with at least three significant digits. */
export function figureText(figure: number): string {
  const digits = figure >= 100 ? 0 : figure >= 10 ? 1 : 2;
  return figure.toLocaleString('en', { maximumFractionDigits: digits, minimumFractionDigits: digits });
}

/** A table of medians, and of ratios to the last contender, which is the peer of all others. */
export function resultTable(results: readonly Result[], contenders: readonly Contender[]): string {
  const peer = contenders.at(-1);
  const others = contenders.slice(0, -1);
  const titles = [
    '',
    'unit',
    ...contenders.map(({ name }) => name),
    ...others.map(({ name }) => `ratio (${name})`),
  ];
  const rows = results.map(({ row, rounds }) => {
    const medians = new Map(contenders.map((each) => [each, median(rounds.get(each) ?? [])]));
    const ratios = others.map((each) => (medians.get(each) ?? 0) / ((peer && medians.get(peer)) ?? 0));
    const cells = [...medians.values()].map(figureText);
    return [row.name, row.unit, ...cells, ...ratios.map((ratio) => ratio.toFixed(2))];
  });
  return markdownTable(titles, rows);
}

function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  const middle = sorted.length >> 1;
  const upper = sorted[middle] ?? Number.NaN;
  return sorted.length % 2 === 1 ? upper : ((sorted[middle - 1] ?? Number.NaN) + upper) / 2;
}
