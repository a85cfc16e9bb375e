import { describe, expect, test } from 'vitest';
import { judgeTest, type TestRun } from '../../chaos/planted/directed.ts';
import { hunt, type Search } from '../../chaos/planted/hunt.ts';
import type { DirectedTest, PlantedBug } from '../../chaos/planted/planted-bug.ts';

const BUG: PlantedBug = {
  name: 'a bug',
  row: '',
  file: 'src/a.ts',
  replace: 'a',
  by: 'b',
  scenario: 'votes',
  seedsMax: 5,
};

describe('a hunt', () => {
  /** The failure messages by seed. */
  type Failures = Record<number, string>;

  async function huntWith(planted: Failures, real: Failures, search: Partial<Search> = {}, bug = BUG) {
    const ran: number[] = [];
    const result = await hunt(
      bug,
      { knownSeed: undefined, first: 1, count: 5, ...search },
      {
        withBug: async (first, last) => {
          for (let seed = first; seed <= last; seed++) {
            ran.push(seed);
            if (seed in planted) return { seed, message: planted[seed] };
          }
          return undefined;
        },
        withoutBug: async (seed) => (seed in real ? { seed, message: real[seed] } : undefined),
      },
    );
    return { ...result, ran };
  }

  test('catches a bug with a seed that fails only with the bug, and tries the known seed first', async () => {
    const planted = { 2: 'two leaders', 9: 'lost write' };
    expect(await huntWith(planted, {})).toMatchObject({ isCaught: true, caught: { seed: 2 }, ran: [1, 2] });
    expect(await huntWith(planted, {}, { knownSeed: 9 })).toMatchObject({ caught: { seed: 9 }, ran: [9] });
    expect(await huntWith(planted, {}, { knownSeed: 7 })).toMatchObject({ isCaught: true, ran: [7, 1, 2] });
  });

  test('fails if no seed catches the bug', async () => {
    const { isCaught, text, ran } = await huntWith({ 6: 'too late' }, {}, { knownSeed: 1 });
    expect([isCaught, ran]).toEqual([false, [1, 2, 3, 4, 5]]);
    expect(text).toBe('NOT CAUGHT in 5 seeds; search with: make planted RECORD=1 ONLY="a bug"');
  });

  test.each([{}, { trips: 'two leaders' }])(
    'fails if a seed fails without the bug, although a later seed would catch it (%j)',
    async (expected) => {
      const real = { 2: 'lost write' };
      const { isCaught, text } = await huntWith(
        { ...real, 3: 'two leaders' },
        real,
        {},
        { ...BUG, ...expected },
      );
      expect(isCaught).toBe(false);
      expect(text).toBe(
        'seed 2 FAILS WITHOUT THE BUG: lost write\n  reproduce it with: make sim SEED=2 SCENARIO=votes',
      );
    },
  );

  test('continues if the bug fails another check than the expected one', async () => {
    const bug = { ...BUG, trips: 'two leaders' };
    const other = { 1: 'lost write' };
    expect(await huntWith({ ...other, 3: 'two leaders' }, {}, {}, bug)).toMatchObject({
      caught: { seed: 3 },
    });
    expect(await huntWith(other, {}, {}, bug)).toMatchObject({
      isCaught: false,
      text: expect.stringContaining('another check failed: lost write'),
    });
  });
});

describe('a directed test', () => {
  const TEST: DirectedTest = { file: 'test/a.test.ts', title: 'votes once' };
  const FAILED = 'AssertionError: expected 2 to be 1';
  const run = (error?: string, changes: Partial<TestRun> = {}): TestRun => ({
    isPlanted: true,
    fileErrors: [],
    tests: [{ file: TEST.file, name: 'a node > votes once per epoch', error }],
    ...changes,
  });
  const unimportable = run(undefined, { tests: [], fileErrors: ['Unexpected token'] });

  test('catches its bug with a failed expectation, or with the error that the bug names', () => {
    expect(judgeTest(TEST, run(), run(FAILED)).isCaught).toBe(true);
    const withTrips = { ...TEST, trips: 'two leaders' };
    expect(judgeTest(withTrips, run(), run('Error: two leaders')).isCaught).toBe(true);
    expect(judgeTest(withTrips, run(), run(FAILED)).isCaught).toBe(false);
  });

  test('is not affected by the tests of other bugs', () => {
    const others = [
      { file: TEST.file, name: 'resigns', error: FAILED },
      { file: 'test/b.test.ts', name: TEST.title, error: FAILED },
    ];
    const real = run(undefined, { tests: [...run().tests, ...others], fileErrors: ['Unexpected token'] });
    expect(judgeTest(TEST, real, run(FAILED)).isCaught).toBe(true);
  });

  test.each([
    ['it passes with the bug', run(), run(), 'NOT CAUGHT;'],
    ['it fails without the bug', run(FAILED), run(FAILED), 'FAILS WITHOUT THE BUG'],
    ['it cannot be imported without the bug', unimportable, run(FAILED), 'FAILS WITHOUT THE BUG'],
    ['no test has its title', run(undefined, { tests: [] }), run(FAILED), 'NO TEST'],
    ['the bug breaks the import', run(), unimportable, 'NOT RUN'],
    ['the bug was not applied', run(), run(FAILED, { isPlanted: false }), 'NOT PLANTED'],
    ['the bug causes a type error', run(), run('TypeError: a is undefined'), 'by the expected check'],
    ['it times out', run(), run('Error: Test timed out'), 'by the expected check'],
  ])('does not catch its bug if %s', (_, real, planted, reason) => {
    const { isCaught, text } = judgeTest(TEST, real, planted);
    expect(isCaught).toBe(false);
    expect(text).toContain(reason);
    expect(text).toContain("npx vitest run test/a.test.ts -t 'votes once'");
  });
});
