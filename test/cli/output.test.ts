import { expect, test } from 'vitest';
import { table } from '../../src/cli/output.ts';

test('columns are aligned, numbers are right-aligned, and empty cells show a dash', () => {
  expect(
    table(
      ['topic', 'lag', 'mean'],
      [
        ['a', 5, '1.5'],
        ['longer', 1000, null],
      ],
    ),
  ).toBe(['topic    lag  mean', 'a          5   1.5', 'longer  1000     -'].join('\n'));
});

test('an empty table shows only its header', () => {
  expect(table(['a', 'b'], [])).toBe('a  b');
});
