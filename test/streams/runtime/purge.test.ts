/** Processed records of repartition topics are deleted. */

import { expect, test } from 'vitest';
import { count } from '../../../src/streams/index.ts';
import { setUp } from './support.ts';

const REPARTITION = { topic: 'app-n-repartition', partition: 0 };

test.each(['runs', 'stops'])('an application that %s purges its repartition topic', async (mode) => {
  const t = await setUp({ in: 1 });
  const instance = t.launch((app) =>
    app
      .stream('in')
      .groupBy(() => 'all')
      .aggregate('n', count()),
  );
  await t.send(Array(2_000).fill('k'), 'x'.repeat(1_000));
  await instance.processed(4_000);
  await (mode === 'stops' ? instance.stop() : t.wait(31_000));
  const [start] = await t.run(t.admin.listOffsets([REPARTITION], 'earliest'));
  expect(start.offset).toBeGreaterThanOrEqual(2_000);
  await t.wait(130_000);
  const [{ topicId }] = await t.run(t.admin.describeTopics([REPARTITION.topic]));
  expect(t.cluster.controller?.node?.logs.get(topicId, 0)?.sizeBytes).toBeLessThan(10_000);
});
