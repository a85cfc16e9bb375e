/**
 * Reads offsets from a CSV file of `topic,partition,offset` rows, with an optional leading group column. It
 * accepts the output of `kafka-consumer-groups --export` and the variants that spreadsheets save.
 */

import { readFileSync } from 'node:fs';
import type { TopicPartition } from '../../client/node.ts';
import { textOf } from '../../core/platform/text/text-encoding.ts';
import { type CellOptions, countsIn } from '../../values/cell-reader.ts';
import { expandHome } from '../options.ts';
import { cellsOfLine, SEPARATORS } from '../produce/csv-records.ts';
import { UsageError } from '../run.ts';

export interface FileOffset extends TopicPartition {
  readonly offset: number;
}

interface Row {
  readonly line: number;
  readonly cells: readonly string[];
}

/** The column names accepted in a header row. */
const COLUMNS: Readonly<Record<string, 'group' | 'topic' | 'partition' | 'offset'>> = {
  group: 'group',
  topic: 'topic',
  partition: 'partition',
  offset: 'offset',
  'new-offset': 'offset',
};
const WITHOUT_GROUP = ['topic', 'partition', 'offset'];

/**
 * Reads the group's offsets from the CSV file at `path`.
 * @throws UsageError with the file name and the invalid line
 */
export function offsetsFile(path: string, group: string, options: CellOptions): FileOffset[] {
  try {
    return parseOffsets(textOf(readFileSync(expandHome(path))), group, options);
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    throw new UsageError(`--from-file ${path}: ${code === 'ENOENT' ? 'there is no such file' : message}`);
  }
}

/** Returns the offsets for `group`, each partition once. @throws Error naming the line */
export function parseOffsets(text: string, group: string, options: CellOptions = {}): FileOffset[] {
  const { rows, separator } = rowsOf(text);
  const headerAt = rows.findIndex(({ cells }) =>
    WITHOUT_GROUP.every((name) => columnsOf(cells).includes(name)),
  );
  const header = headerAt < 0 ? undefined : rows[headerAt].cells;
  const found = new Map<string, FileOffset>();
  let others = 0;
  // Skip leading lines that hold a title or Excel's separator hint (`sep=;`).
  const firstAt = headerAt < 0 ? rows.findIndex(({ cells }) => !isTitle(cells)) : headerAt + 1;
  for (const { line, cells: written } of rows.slice(Math.max(firstAt, 0))) {
    const isAligned = separator === '\t' && hasAligningTabs(written, header);
    const cells = isAligned ? nonEmpty(written) : written;
    const columns = header && columnsOf(isAligned ? nonEmpty(header) : header);
    const names =
      columns ?? (cells.length > WITHOUT_GROUP.length ? ['group', ...WITHOUT_GROUP] : WITHOUT_GROUP);
    const cell = (name: string): string => cells[names.indexOf(name)] ?? '';
    if (names.includes('group') && cell('group') !== group) {
      others += 1;
      continue;
    }
    const topic = cell('topic');
    if (topic === '' || cells.length < WITHOUT_GROUP.length)
      throw new Error(`line ${line} is not topic,partition,offset: ${cells.join(',')}`);
    const partition = wholeNumber(cell('partition'), 'partition', line, options);
    const offset = wholeNumber(cell('offset'), 'offset', line, options);
    const key = `${topic}-${partition}`;
    if ((found.get(key)?.offset ?? offset) !== offset)
      throw new Error(`line ${line} has a different offset for ${key} than an earlier line`);
    found.set(key, { topic, partition, offset });
  }
  if (found.size > 0) return [...found.values()];
  throw new Error(others > 0 ? `it has offsets for other groups, none for "${group}"` : 'it has no offsets');
}

const nonEmpty = (cells: readonly string[]): string[] => cells.filter((cell) => cell !== '');

/** True if a row fits the header only when repeated tabs count as one, as in a file that was aligned in an editor. */
const hasAligningTabs = (cells: readonly string[], header: readonly string[] | undefined): boolean =>
  !header ||
  (nonEmpty(cells).length <= nonEmpty(header).length && cells.some((cell, at) => cell !== '' && !header[at]));

/** Returns true if a CSV row is a title: a single cell that is not a valid topic name. */
const isTitle = ([first = '', ...others]: readonly string[]): boolean =>
  others.length === 0 && !/^[\w.-]+$/.test(first);

const columnsOf = (cells: readonly string[]): string[] =>
  cells.map((cell) => COLUMNS[cell.toLowerCase().replaceAll(/[ _]/g, '-')] ?? '');

/**
 * Splits CSV text into non-empty rows. It tries each supported separator, and uses the one for which the most
 * rows have enough cells for a topic, partition and offset.
 */
function rowsOf(text: string): { rows: Row[]; separator: string } {
  const lines = text.split(/\r\n|\n|\r/);
  // Each candidate costs a pass over the file, and a wrong one also an exception for each quoted line.
  const separators = SEPARATORS.filter((each) => each === ',' || text.includes(each));
  const candidates = separators.map((separator) => lines.map((line) => cellsOfLine(line, separator)));
  const filled = candidates.map(
    (rows) => rows.filter((cells) => cells.length >= WITHOUT_GROUP.length).length,
  );
  // The comma loses a tie, because it also groups digits.
  const best = filled.lastIndexOf(Math.max(...filled));
  const rows = candidates[best].map((cells, index) => ({ cells, line: index + 1 }));
  return { rows: rows.filter(({ cells }) => cells.length > 0), separator: separators[best] };
}

function wholeNumber(text: string, what: string, line: number, options: CellOptions): number {
  const counts = countsIn(text, options);
  if (counts.length === 1) return counts[0];
  const choice =
    counts.length > 1 ? `, or choose ${counts.join(' or ')} with --decimal-mark point or comma` : '';
  throw new Error(
    `line ${line}: "${text}" is not a valid ${what}; write it in plain digits, such as 1234${choice}`,
  );
}
