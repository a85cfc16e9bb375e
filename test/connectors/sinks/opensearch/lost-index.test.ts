/** The offsets of a group also advance without a write, so they alone do not show that an index has existed. */

import { expect, onTestFinished, test } from 'vitest';
import { sink } from '../../../../src/connectors/sinks/index.ts';
import { silentLogger } from '../../../../src/core/client/cluster/rpc.ts';
import { useSinks, WAIT } from '../pause-support.ts';
import { BulkServer } from './bulk-server.ts';

const sinks = useSinks();

/** Runs a sink until it has committed the values, and stops it. The index is missing afterwards. */
async function stoppedAfter(topic: string, ...values: (string | null)[]) {
  const client = sinks.client();
  const server = new BulkServer();
  const url = `http://${await server.start()}`;
  onTestFinished(() => server.stop());
  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (_: object, message: string) => void warnings.push(message) };
  const start = async () => {
    const config = { url, topics: topic, group: topic, deadLetterTopic: `${topic}-letters` };
    const running = await sink(client, { kind: 'opensearch', ...config }, { logger });
    onTestFinished(() => running.stop().catch(() => {}));
    return running;
  };
  const offset = async () => (await client.admin().fetchOffsets(topic))[0]?.offset;
  await sinks.create([topic]);
  await client.producer().sendMany(values.map((value) => ({ topic, value })));
  const first = await start();
  await expect.poll(offset, WAIT).toBe(values.length);
  await first.stop();
  server.indexStatus = 404;
  warnings.length = 0;
  return { server, start, warnings };
}

test.each([
  ['rejected', 'not JSON'],
  ['skipped', null],
])('a sink whose records were all %s restarts without an index', WAIT, async (topic, value) => {
  const { server, start, warnings } = await stoppedAfter(topic, value);
  const { done } = await start();
  await sinks.send([topic], 1);
  await Promise.race([done, expect.poll(() => server.documents.size, WAIT).toBe(1)]);
  expect(warnings).toEqual([expect.stringContaining('The index does not exist')]);
});

test.each([
  ['written', ['{}']],
  ['written-and-rejected', ['{}', 'not JSON']],
])('a sink fails at each start if the index of its %s records is gone', WAIT, async (topic, values) => {
  const { start } = await stoppedAfter(topic, ...values);
  for (let attempt = 0; attempt < 2; attempt++)
    await expect((await start()).done).rejects.toMatchObject({ code: 'STORE_REFUSES' });
});
