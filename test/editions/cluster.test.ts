import { expect, test } from 'vitest';
import { nodeConfig } from '../../src/core/server/config/config-check.ts';
import { simulated } from '../core/client/support/simulated.ts';

const MIN_ISR = 'min.insync.replicas';

test.each([
  [2027, '2'],
  [undefined, '1'],
])('with the edition %s, a replicated topic without a minimum ISR gets %s', async (edition, expected) => {
  const { program, run, wait } = await simulated(3, 1, { edition, topicDefaults: {} });
  const admin = program('app').client.admin();
  const topics = [
    { name: 'old', configs: { [MIN_ISR]: 1 } },
    { name: 'chosen', configs: { [MIN_ISR]: 1 } },
    { name: 'pair', replicationFactor: 2 },
  ];
  await run(admin.createTopics(topics));
  await run(admin.alterConfigs({ topic: 'old' }, { [MIN_ISR]: null }));
  await wait(6_000);
  const configs = await run(Promise.all(topics.map(({ name }) => admin.describeConfigs({ topic: name }))));
  expect(configs.map((each) => each.find(({ name }) => name === MIN_ISR)?.value)).toEqual([
    expected,
    '1',
    '1',
  ]);
});

test.each([
  [{}, 255],
  [{ edition: 2027 }, 1024],
  [{ edition: 2027, limits: { groupIdBytesMax: 255 } }, 255],
])('with %j, a group id may have %i characters', (config, expected) => {
  const node = { nodeId: 1, dataDir: 'data', voters: ['1@127.0.0.1:7001'] };
  expect(nodeConfig({ ...node, ...config }).limits.groupIdBytesMax).toBe(expected);
});
