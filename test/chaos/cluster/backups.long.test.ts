import { expect, test } from 'vitest';
import { simulate } from './support/plans.ts';
import { TIMEOUT_MS } from './support/schedules.ts';

test('backups end inside transactions', {
  timeout: TIMEOUT_MS,
}, async () => {
  const output = await simulate('backups', ['--scenario', 'backupRaces', '--seeds', '2']);
  expect(output).toContain('a backup ends inside a committed transaction');
});

test('no work is skipped after restores to random points in time', {
  timeout: TIMEOUT_MS,
}, async () => {
  const output = await simulate('backups', ['--scenario', 'restoreTimes', '--seeds', '2']);
  expect(output).toContain('a restore to a time between two backups');
});
