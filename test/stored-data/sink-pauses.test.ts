/** The first offset metadata that shows a paused partition of a sink. A later release must read it. */
import { expect, test } from 'vitest';
import { isSinkCommit, pauseOf, withoutPause, withPause } from '../../src/core/client/sink-commits.ts';

const COMMIT = 'sink failed: paused by STORE_REFUSES since 1800000000000\ndead letters since 7';

test('a pause keeps the metadata behind it', () => {
  expect(isSinkCommit(COMMIT)).toBe(true);
  expect(pauseOf(COMMIT)).toEqual({ code: 'STORE_REFUSES', sinceMs: 1_800_000_000_000 });
  expect(withoutPause(COMMIT)).toBe('dead letters since 7');
  expect(withPause(withoutPause(COMMIT), pauseOf(COMMIT))).toBe(COMMIT);
});
