import { expect, test } from 'vitest';
import { type CalendarOptions, calendar, count, TestDriver } from '../../../src/streams/dsl/index.ts';

test.each<[CalendarOptions['unit'], string, string, string]>([
  ['day', 'America/New_York', '2024-03-10T00:00-05:00', '2024-03-11T00:00-04:00'],
  ['day', 'America/New_York', '2024-11-03T00:00-04:00', '2024-11-04T00:00-05:00'],
  // Midnight is skipped, repeated, and followed by the day before. Then a whole day is skipped.
  ['day', 'America/Sao_Paulo', '2018-11-04T01:00-02:00', '2018-11-05T00:00-02:00'],
  ['day', 'America/Sao_Paulo', '2018-02-17T00:00-02:00', '2018-02-18T00:00-03:00'],
  ['day', 'America/Havana', '2023-11-05T00:00-04:00', '2023-11-06T00:00-05:00'],
  ['day', 'America/St_Johns', '2006-10-29T00:00-02:30', '2006-10-30T00:00-03:30'],
  ['day', 'Pacific/Apia', '2011-12-29T00:00-10:00', '2011-12-31T00:00+14:00'],
  ['week', 'Asia/Kathmandu', '2024-12-30T00:00+05:45', '2025-01-06T00:00+05:45'],
  ['month', 'UTC', '2024-02-01T00:00Z', '2024-03-01T00:00Z'],
  ['quarter', 'Europe/Berlin', '2024-10-01T00:00+02:00', '2025-01-01T00:00+01:00'],
  ['year', 'Asia/Tokyo', '1970-01-01T00:00Z', '1971-01-01T00:00+09:00'],
])('a %s in %s lasts from %s to %s', (unit, timeZone, from, to) => {
  const [start, end] = [Date.parse(from), Date.parse(to)];
  for (const time of [start, start + 1_800_000, end - 1])
    expect(calendar({ unit, timeZone }).boundsOf?.(time)).toEqual([start, end]);
  expect(calendar({ unit, timeZone }).boundsOf?.(end)[0]).toBe(end);
});

test('a calendar window closes at local midnight', () => {
  const driver = new TestDriver({ now: Date.parse('2025-01-01') });
  const days = calendar({ unit: 'day', timeZone: 'Europe/Berlin' });
  driver.stream('in').groupByKey().window(days).aggregate('s', count()).final().to('out');
  const send = (time: string) => driver.send('in', { key: 'a', value: 1, timestamp: Date.parse(time) });
  send('2024-03-31T00:00+01:00');
  driver.restart();
  send('2024-03-31T23:59+02:00');
  expect(driver.read('out')).toEqual([]);
  send('2024-04-01T00:00+02:00');
  expect(driver.read('out')).toMatchObject([
    { value: { end: Date.parse('2024-04-01T00:00+02:00'), value: 2 } },
  ]);
});

test('a calendar window requires a unit and a time zone', () => {
  for (const timeZone of ['Mars/Olympus', undefined as never])
    expect(() => calendar({ unit: 'day', timeZone })).toThrow(/IANA time zone/);
  expect(() => calendar({ unit: 'days' as never, timeZone: 'UTC' })).toThrow(/one of day, week/);
});
