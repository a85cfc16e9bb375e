import { test } from 'vitest';
import { simulate } from './support/plans.ts';
import { TIMEOUT_MS } from './support/schedules.ts';

test('a mirror equals its source across failovers, and the run replays identically', {
  timeout: TIMEOUT_MS,
}, async () => {
  await simulate('mirrors', ['--scenario', 'mirrorFailovers', '--seeds', '1', '--twice']);
});

test('an application survives a forced and a planned promotion', { timeout: TIMEOUT_MS }, async () => {
  await simulate('standbys', ['--scenario', 'standbyFailovers', '--seeds', '1']);
});
