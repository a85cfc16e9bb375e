import { afterEach, expect, test, vi } from 'vitest';
import { startCluster } from '../../src/testing/index.ts';

afterEach(() => {
  vi.useRealTimers();
});

test('a cluster under fake timers accepts a burst larger than its buffers', async () => {
  vi.useFakeTimers();
  await using cluster = await startCluster({ topics: ['bulk'] });
  const records = Array.from({ length: 3000 }, () => ({ topic: 'bulk', value: 'x'.repeat(2000) }));
  expect(await cluster.client().producer().sendMany(records)).toHaveLength(3000);
});
