import { expect, test } from 'vitest';
import { PartitionLogAggregator } from '../../../../src/core/platform/logging/partition-log-aggregator.ts';
import type { Logger } from '../../../../src/core/platform/ports.ts';

test("an event on many partitions is logged once, with the first partition's fields and the count", () => {
  const lines: unknown[] = [];
  const write = (level: string) => (fields: object, message: string) => lines.push([level, message, fields]);
  const logger = { info: write('info'), warn: write('warn'), debug: () => {} } as unknown as Logger;
  const shared = new PartitionLogAggregator(logger);
  for (const partition of [4, 5, 6]) shared.add('info', { partition }, 'Elected a leader');
  shared.add('warn', { partition: 7 }, 'A partition lost its leader');
  expect(lines).toEqual([]);
  shared.end();
  expect(lines).toEqual([
    ['info', 'Elected a leader', { partition: 4, partitions: 3 }],
    ['warn', 'A partition lost its leader', { partition: 7 }],
  ]);
});
