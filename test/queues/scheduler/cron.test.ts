import { beforeAll, expect, test } from 'vitest';
import { loadCron, nextTick } from '../../../src/queues/scheduler/cron.ts';

beforeAll(loadCron);

// The times are in 2024 and in UTC. Each is the first tick after the one before it.
test.each([
  [
    'a skipped time fires after the gap',
    '30 2 * * *',
    'Europe/Berlin',
    '03-30T01:30 03-31T01:00 04-01T00:30',
  ],
  ['a skipped time in a list', '30 2,14 * * *', 'Europe/Berlin', '03-30T13:30 03-31T01:00 03-31T12:30'],
  ['a repeated time fires once', '30 2,14 * * *', 'Europe/Berlin', '10-26T12:30 10-27T00:30 10-27T13:30'],
  ['a start within the repeated hour', '30 1 * * *', 'America/New_York', '11-03T06:10 11-04T06:30'],
  [
    'an interval continues in the repeated hour',
    '*/30 * * * *',
    'Europe/Vienna',
    '10-27T00:30 10-27T01:00 10-27T01:30 10-27T02:00',
  ],
  [
    'every second across the change',
    '* * * * * *',
    'Europe/Vienna',
    '10-27T00:59:59 10-27T01:00 10-27T01:00:01',
  ],
  ['a skipped midnight', '0 0 * * *', 'America/Santiago', '09-07T04:00 09-08T04:00 09-09T03:00'],
  ['a change of half an hour', '45 1 * * *', 'Australia/Lord_Howe', '04-05T14:45 04-06T14:45 04-07T15:15'],
  ['the last day of a month', '0 0 L * *', 'UTC', '02-01T00:00 02-29T00:00 03-31T00:00'],
  ['either day field matches', '0 0 13 * FRI', 'UTC', '02-08T00:00 02-09T00:00 02-13T00:00'],
])('%s', (_, expression, timeZone, text) => {
  const times = text.split(' ').map((time) => Date.parse(`2024-${time}Z`));
  expect(times.slice(0, -1).map((ms) => nextTick({ expression, timeZone }, ms))).toEqual(times.slice(1));
});

test.each(['', '* * *', '*/0 * * * *', '@reboot', '2030-01-01T00:00:00'])(
  'rejects the expression "%s"',
  (expression) => {
    expect(() => nextTick({ expression, timeZone: 'UTC' }, 0)).toThrow(/cron expression .* is invalid/);
  },
);

test.each(['', 'Berlin'])('rejects the time zone "%s"', (timeZone) => {
  expect(() => nextTick({ expression: '@daily', timeZone }, 0)).toThrow(/time zone .* is unknown/);
});
