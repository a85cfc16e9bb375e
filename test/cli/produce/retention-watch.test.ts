import { expect, test } from 'vitest';
import { checkAll } from '../../../src/cli/produce/produce-lines.ts';
import { RetentionWatch } from '../../../src/cli/produce/retention-watch.ts';
import { recordsOf, sourceOf } from '../support/input.ts';

const DAY_MS = 86_400_000;
const NOW_MS = 100 * DAY_MS;

async function warning(days: readonly (number | null)[], ...configs: [string, string][]) {
  const described = configs.map(([name, value]) => ({ name, value }));
  const watch = new RetentionWatch('flights', described, NOW_MS);
  const lines = days.map((day) => `{"value":"","timestamp":${day === null ? null : day * DAY_MS}}\n`);
  await checkAll(watch.watching(recordsOf(sourceOf(lines), { input: 'json' })));
  return watch.warning;
}

test('records past the retention period cause a warning with advice', async () => {
  const week = ['retention.ms', String(7 * DAY_MS)] as [string, string];
  expect(await warning([3, 2, 93, 99, null], week)).toBe(
    '2 of 5 records are older than the retention of topic flights (retention.ms=604800000, 7 days; the oldest is from ' +
      '1970-01-03T00:00:00.000Z) and will soon be deleted; to keep them: odradek topics alter flights --config retention.ms=-1',
  );
  expect(await warning([93, null], week)).toBeUndefined();
  expect(await warning([2], ['retention.ms', '-1'])).toBeUndefined();
  expect(await warning([2], week, ['message.timestamp.type', 'LogAppendTime'])).toBeUndefined();
  expect(await warning([2], week, ['cleanup.policy', 'compact,delete'])).toBeUndefined();
  expect(await warning([2])).toBeUndefined();
});
