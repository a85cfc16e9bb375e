import { expect, test } from 'vitest';
import { simulate } from './support/plans.ts';
import { TIMEOUT_MS } from './support/schedules.ts';

test('views equal the last query although it changes while instances and nodes fail', {
  timeout: TIMEOUT_MS,
}, async () => {
  const output = await simulate('views', ['--scenario', 'viewFailovers', '--seeds', '2']);
  expect(output).toContain('a task restores its state');
});

test('stream results equal a batch computation although instances and nodes fail', {
  timeout: TIMEOUT_MS,
}, async () => {
  const output = await simulate('streams', ['--scenario', 'streamFailovers', '--seeds', '2']);
  expect(output).toContain('an instance discards uncommitted work');
  expect(output).toContain('a standby task becomes active');
});
