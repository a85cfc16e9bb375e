import { appendFile, mkdtemp, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { nodeConfig } from '../../../src/core/server/config/config-check.ts';
import { DEFAULT_LOG_CONFIG } from '../../../src/core/storage/log/log-config.ts';
import { createNode } from '../../../src/node/main.ts';
import { OdradekNode } from '../../../src/node/odradek-node.ts';
import { batch, TOPIC } from '../storage/log/support.ts';

test('starting a node twice does not truncate the log that the first process is writing', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'odradek-'));
  const dataDir = join(dir, 'new/data');
  // Use another port, as an operator would after an "address in use" error.
  const started = (port: number) =>
    createNode(nodeConfig({ nodeId: 1, dataDir, port, voters: [`1@127.0.0.1:${port}`], logLevel: 'error' }));
  const { logs } = await started(7001);
  const log = await logs.create(TOPIC, 0, DEFAULT_LOG_CONFIG);
  const synced = new Promise<unknown>((resolve) => {
    log.onSynced = resolve;
  });
  log.appendAsLeader(batch(['a']), 1, 0);
  await synced;
  const segment = join(dataDir, `log/${TOPIC}-0/00000000000000000000.log`);
  // Simulate a partly completed write.
  await appendFile(segment, batch(['b']).subarray(0, 30));
  const { size } = await stat(segment);
  await expect(started(7002)).rejects.toThrow(/is in use by another process/);
  expect((await stat(segment)).size).toBe(size);
  await logs.close();
  await rm(dir, { recursive: true });
});

test('a node started twice on a new directory has the identity stored there', async () => {
  for (let seed = 1; seed <= 10; seed++) {
    const world = new SimWorld({ seed });
    const { platform } = world.node('n1');
    let isLocked = false;
    const lockDirectory = async () => {
      if (isLocked) throw new Error('in use');
      isLocked = true;
    };
    const config = nodeConfig({ nodeId: 1, dataDir: 'data', voters: ['1@n1:7001'] });
    const start = () => OdradekNode.open(config, { ...platform, lockDirectory });
    const starts = await world.settle(Promise.allSettled([start(), start()]));
    const [node] = starts.flatMap((each) => (each.status === 'fulfilled' ? each.value : []));
    const bytes = world.node('n1').disk.peek('data/node.json');
    expect(JSON.parse(new TextDecoder().decode(bytes)).directoryId).toBe(node?.directoryId);
  }
});

test('retention waits for a node whose start is slow after the recovery of its logs', async () => {
  const world = new SimWorld({ seed: 1 });
  const machine = world.node('n1');
  const limits = { retentionCheckMs: 1_000 };
  const config = nodeConfig({ nodeId: 1, dataDir: 'data', voters: ['1@n1:7001'], limits });
  const { logs } = await world.settle(OdradekNode.open(config, machine.platform));
  await world.settle(logs.create(TOPIC, 0, DEFAULT_LOG_CONFIG));
  await world.settle(logs.close());
  machine.processCrash();
  const platform = machine.restart();
  world.onLogLine.push(({ message }) => {
    if (message === 'Logs are open') machine.disk.latency.readMs = 2 * limits.retentionCheckMs;
  });
  const opening = OdradekNode.open(config, platform).then(() => 'open');
  await world.run(10 * limits.retentionCheckMs);
  expect(machine.crashes).toEqual([]);
  expect(await world.settle(opening)).toBe('open');
});
