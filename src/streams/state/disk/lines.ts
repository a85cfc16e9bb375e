/**
 * An entry on disk is a line of text: its key, NUL and its value. Lines sort as their keys do, and a block is lines
 * between separators, so sorting and searching are native string operations.
 */
// biome-ignore-all lint/suspicious/noControlCharactersInRegex: they are the separators

const KEY_END = '\0';
const LINE_END = '\x01';
const TOMBSTONE = '\0';
const ESCAPE = '\x02';
const SHIFT = 3;

/** Removes the separators from a text, and keeps its order. */
const escaped = (text: string): string =>
  /[\0-\x02]/.test(text)
    ? text.replace(/[\0-\x02]/g, (unit) => ESCAPE + String.fromCharCode(unit.charCodeAt(0) + SHIFT))
    : text;

const unescaped = (text: string): string =>
  text.includes(ESCAPE)
    ? text.replace(/\x02./g, (pair) => String.fromCharCode(pair.charCodeAt(1) - SHIFT))
    : text;

/** Returns the start of a key's line. It sorts after the lines of all smaller keys, and not after its own. */
export const headFor = (key: string): string => escaped(key) + KEY_END;

export const lineFor = (key: string, value: string | undefined): string =>
  headFor(key) + (value === undefined ? TOMBSTONE : escaped(value));

export const headOf = (line: string): string => line.slice(0, line.indexOf(KEY_END) + 1);

/** A slice would keep its whole block in memory, so this copies the text. */
export const detached = (text: string): string => JSON.parse(JSON.stringify(text));

export const keyIn = (line: string): string => detached(unescaped(line.slice(0, line.indexOf(KEY_END))));

export const isTombstone = (line: string): boolean =>
  line.charCodeAt(line.length - 1) === 0 && line.charCodeAt(line.length - 2) === 0;

export const valueIn = (line: string): string | undefined =>
  isTombstone(line) ? undefined : unescaped(line.slice(line.indexOf(KEY_END) + 1));

export const blockOf = (lines: readonly string[]): string => LINE_END + lines.join(LINE_END) + LINE_END;

export const linesOf = (block: string): string[] => block.slice(1, -1).split(LINE_END);

export function findLine(block: string, head: string): string | undefined {
  const at = block.indexOf(LINE_END + head) + 1;
  return at === 0 ? undefined : block.slice(at, block.indexOf(LINE_END, at));
}

/** Returns the next line of a sorted sequence, or undefined at its end. */
export type Cursor = () => string | undefined;

export function cursorOver(lines: readonly string[]): Cursor {
  let at = 0;
  return () => (at < lines.length ? lines[at++] : undefined);
}

/** Merges cursors, of which the first is the oldest. Of the lines of one key, the newest wins. */
export function merged(cursors: readonly Cursor[]): Cursor {
  if (cursors.length <= 1) return cursors[0] ?? cursorOver([]);
  const half = cursors.length >> 1;
  const [older, newer] = [merged(cursors.slice(0, half)), merged(cursors.slice(half))];
  let [a, b] = [older(), newer()];
  return () => {
    const order = a === undefined ? 1 : b === undefined ? -1 : compareKeys(a, b);
    const line = order < 0 ? a : b;
    if (order <= 0) a = older();
    if (order >= 0) b = newer();
    return line;
  };
}

function compareKeys(a: string, b: string): number {
  for (let i = 0; ; i++) {
    const unit = a.charCodeAt(i);
    const difference = unit - b.charCodeAt(i);
    if (difference !== 0 || unit === 0) return difference;
  }
}
