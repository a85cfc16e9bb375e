export interface DiffLine {
  readonly kind: 'same' | 'removed' | 'added';
  readonly text: string;
}

/** Returns the lines that differ between two texts, prefixed with `-` or `+`. */
export function lineDiff(before: string, after: string): string[] {
  return diffLines(before, after)
    .filter(({ kind }) => kind !== 'same')
    .map(({ kind, text }) => `${kind === 'added' ? '+' : '-'} ${text}`);
}

/** Computes a line diff, including unchanged lines, from the longest common subsequence. */
export function diffLines(before: string, after: string): DiffLine[] {
  const [old, next] = [before.split('\n'), after.split('\n')];
  // `common[i][j]` is the length of the longest common subsequence of `old[i..]` and `next[j..]`.
  const common = Array.from({ length: old.length + 1 }, () => new Array<number>(next.length + 1).fill(0));
  const at = (i: number, j: number) => common[i]?.[j] ?? 0;
  for (let i = old.length - 1; i >= 0; i--)
    for (let j = next.length - 1; j >= 0; j--) {
      const row = common[i] as number[];
      row[j] = old[i] === next[j] ? at(i + 1, j + 1) + 1 : Math.max(at(i + 1, j), at(i, j + 1));
    }
  const lines: DiffLine[] = [];
  for (let i = 0, j = 0; i < old.length || j < next.length;) {
    if (i < old.length && j < next.length && old[i] === next[j]) {
      lines.push({ kind: 'same', text: old[i++] as string });
      j++;
    } else if (j >= next.length || (i < old.length && at(i + 1, j) >= at(i, j + 1)))
      lines.push({ kind: 'removed', text: old[i++] as string });
    else lines.push({ kind: 'added', text: next[j++] as string });
  }
  return lines;
}
