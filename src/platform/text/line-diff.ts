export interface DiffLine {
  readonly kind: 'same' | 'removed' | 'added';
  readonly text: string;
}

/** The lines that two texts differ in, each behind `-` or `+`. */
export function lineDiff(before: string, after: string): string[] {
  return diffLines(before, after)
    .filter(({ kind }) => kind !== 'same')
    .map(({ kind, text }) => `${kind === 'added' ? '+' : '-'} ${text}`);
}

/** All lines of two texts in their order, by their longest common subsequence; those that both have stand there once. */
export function diffLines(before: string, after: string): DiffLine[] {
  const [old, next] = [before.split('\n'), after.split('\n')];
  // The length of what the rests of both have in common.
  const common = Array.from({ length: old.length + 1 }, () => new Array<number>(next.length + 1).fill(0));
  const at = (i: number, j: number) => common[i]?.[j] ?? 0;
  for (let i = old.length - 1; i >= 0; i--)
    for (let j = next.length - 1; j >= 0; j--) {
      const row = common[i] as number[];
      row[j] = old[i] === next[j] ? at(i + 1, j + 1) + 1 : Math.max(at(i + 1, j), at(i, j + 1));
    }
  const lines: DiffLine[] = [];
  for (let i = 0, j = 0; i < old.length || j < next.length; ) {
    if (i < old.length && j < next.length && old[i] === next[j]) {
      lines.push({ kind: 'same', text: old[i++] as string });
      j++;
    } else if (j >= next.length || (i < old.length && at(i + 1, j) >= at(i, j + 1)))
      lines.push({ kind: 'removed', text: old[i++] as string });
    else lines.push({ kind: 'added', text: next[j++] as string });
  }
  return lines;
}
