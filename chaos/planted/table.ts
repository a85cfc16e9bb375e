/**
 * Writes the Markdown table of `make planted`. Rows are updated individually, so several runs can fill one
 * table.
 */
import type { PlantedBug } from './planted-bug.ts';

const TABLE = /<!-- planted -->\n[\s\S]*?<!-- \/planted -->/;
const HEADING = [
  '| planted bug | known from | plans | seeds needed | caught by |',
  '| --- | --- | --- | --- | --- |',
];
const RULE_CHARACTERS_MAX = 90;

export interface Row {
  readonly bug: PlantedBug;
  readonly seeds: number;
  /** The message of the check that failed. */
  readonly message: string;
}

/**
 * Merges `rows` into the table in `text`, or appends a table if there is none. Rows follow the order of
 * `all`, and rows of removed bugs are dropped.
 */
export function withRows(text: string, rows: readonly Row[], all: readonly PlantedBug[]): string {
  const [table = ''] = TABLE.exec(text) ?? [];
  const known = table.split('\n');
  const lines = all.flatMap((bug) => {
    const row = rows.find((each) => each.bug === bug);
    return row ? [lineOf(row)] : known.filter((line) => line.startsWith(`| ${bug.name} | `));
  });
  const updated = ['<!-- planted -->', ...HEADING, ...lines, '<!-- /planted -->'].join('\n');
  if (table !== '') return text.replace(TABLE, () => updated);
  return text === '' ? `${updated}\n` : `${text.trimEnd()}\n\n${updated}\n`;
}

function lineOf({ bug, seeds, message }: Row): string {
  return `| ${bug.name} | ${bug.row} | ${bug.scenario} | ${seeds} | ${ruleOf(message)} |`;
}

/** Extracts the rule's name from a failure message. If the message is a list, uses its first item. */
function ruleOf(message: string): string {
  const text = message.replace(/^\w+: seed \d+, at \d+ virtual ms: /, '');
  const [first = '', second = ''] = text.split(/; +/);
  const verdict = message.slice(0, message.indexOf(':'));
  const isListed = second !== '' && /^(Stuck|HistoryAnomaly): /.test(first);
  const rule = isListed ? second : first.replace(/^(InvariantViolation|Stuck): /, '');
  const short = verdict === 'safety' ? rule.replace(/: .*/, '') : rule;
  return `${verdict}: ${short.slice(0, RULE_CHARACTERS_MAX).replaceAll('|', '/').trim()}`;
}
