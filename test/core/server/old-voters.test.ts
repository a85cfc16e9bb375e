import { expect, test } from 'vitest';
import { checkOldVoters, type VoterProbe } from '../../../src/core/server/quorum-recovery/old-voters.ts';

/** Checks the voters 2, 3 and so on, as seen from voter 1. */
const checking =
  (states: readonly VoterProbe['state'][], fenced: readonly number[] = []) =>
  () =>
    checkOldVoters(
      states.map((state, index) => ({ id: index + 2, address: `n${index + 2}:7001`, state })),
      states.length + 1,
      fenced,
    );

test('a recovery is rejected while unreachable voters could form a majority', () => {
  expect(checking(['silent', 'silent'])).toThrow(/2 at n2:7001, 3 at n3:7001.*--fenced 2,3/);
  expect(checking(['silent', 'silent', 'silent', 'silent'], [2])).toThrow('--fenced 3,4,5');
  expect(checking(['silent', 'silent'], [2, 3])).not.toThrow();
  expect(checking(['silent', 'stopped'])).not.toThrow();
});

test('only a voter that does not run can be declared fenced', () => {
  expect(checking(['running', 'silent'], [2, 3])).toThrow('voter 2 accepts connections');
  expect(checking(['silent', 'silent'], [1, 2])).toThrow('node 1 is not one of the other voters');
});
