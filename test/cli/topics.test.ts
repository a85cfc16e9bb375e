/** `odradek topics`, as a process. */

import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test, vi } from 'vitest';
import { RpcClient } from '../../src/core/transport/rpc/rpc-client.ts';
import { startCluster } from '../../src/testing/index.ts';
import { STEADY_LIMITS } from '../core/server/support/steady-cluster.ts';
import { runBin } from './support/bin.ts';

test('alter warns when it adds partitions to a compacted topic', async () => {
  await using cluster = await startCluster({
    topics: [{ name: 't', partitions: 1, configs: { 'cleanup.policy': 'compact' } }],
  });
  expect(
    await runBin('odradek', ['topics', 'alter', 't', '--partitions', '2', '--bootstrap', cluster.bootstrap]),
  ).toEqual({
    status: 0,
    stdout: 'Altered topic t.\n',
    stderr: expect.stringMatching(/warning: .*the topic gets keep.tombstones=true/),
  });
});

test('with the edition, a harmful alter requires --yes, and a dry run changes nothing', async () => {
  await using cluster = await startCluster({
    topics: [{ name: 't', partitions: 1, configs: { 'cleanup.policy': 'compact' } }],
  });
  const command = `topics alter t --partitions 2 --edition 2027 --bootstrap ${cluster.bootstrap}`.split(' ');
  const alter = (...flags: string[]) => runBin('odradek', [...command, ...flags]);
  expect(await alter()).toMatchObject({ status: 2, stderr: expect.stringMatching(/table t: .*--yes/s) });
  expect(JSON.parse((await alter('--dry-run', '--json')).stdout)).toMatchObject({
    harms: [{ kind: 'table', name: 't' }],
  });
  expect(await alter('--yes')).toMatchObject({ status: 0, stdout: 'Altered topic t.\n' });
});

test('create succeeds through a node that learns of the topic late', async () => {
  await using cluster = await startCluster({ nodes: 3, config: { limits: STEADY_LIMITS } });
  const { url } = cluster.node((cluster.controller.id % 3) + 1);
  const { call } = RpcClient.prototype;
  vi.spyOn(RpcClient.prototype, 'call').mockImplementation(async function (this: RpcClient, api, ...rest) {
    if (api.name === 'AppendEntries' && this.url === url) await sleep(500);
    return call.call(this, api, ...rest);
  });
  expect(await runBin('odradek', ['topics', 'create', 't', '--partitions', '2', '--bootstrap', url])).toEqual(
    {
      status: 0,
      stdout: 'Created topic t: 2 partitions, replication factor 3.\n',
      stderr: '',
    },
  );
});
