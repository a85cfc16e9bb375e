import { expect, test } from 'vitest';
import { assert, InvariantError } from '../../../src/core/platform/assert.ts';

test('a failed assertion names the invariant and its values', () => {
  assert(true, 'nothing is thrown');
  expect(() => assert(undefined, 'a leader exists')).toThrow(InvariantError);
  expect(() => assert(false, 'start <= end', { start: 2, end: 1 })).toThrow(
    'invariant violated: start <= end {"start":2,"end":1}',
  );
});
