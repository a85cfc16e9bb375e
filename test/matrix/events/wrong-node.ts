/** All nodes stop while items are waiting. The last one to stop returns first, with a wrong disk and a wrong clock. */
import { cpSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { ROOT } from '../../releases/checkout.ts';
import type { Cell } from '../cell.ts';
import type { Event } from '../feature.ts';
import { IDS, processesOf } from './processes.ts';

/** More than the default retention of records and offsets. */
const SKEW_MS = 8 * 86_400_000;

/** Returns the environment of a process whose wall clock is off. */
function skewedBy(skewMs: number): Record<string, string> {
  const source = `const { now } = Date; Date.now = () => now() + ${skewMs};`;
  return { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(source)}` };
}

/** Deploys the feature on three nodes, of which node 1 will be wrong. */
async function deployed(cell: Cell) {
  const { bootstrap, startNode, statusOf, untilInSync } = await processesOf(cell);
  const nodes = IDS.map((id) => startNode(id));
  await untilInSync();
  await cell.deploy({ bootstrap });
  return {
    dataDir: join(cell.dir, '1'),
    async whileStopped(action: () => void) {
      await nodes[0].end('SIGTERM');
      action();
      nodes[0] = startNode(1);
      await untilInSync();
    },
    async returnWrong(skewMs: number, changeDisk: () => void) {
      await cell.stopReaders();
      await cell.write();
      await cell.close();
      for (const node of nodes.toReversed()) await node.end('SIGTERM');
      changeDisk();
      startNode(1, ROOT, skewedBy(skewMs));
      await expect.poll(() => statusOf(1, 'healthz')).toBe(200);
      // The wrong node is half of the first quorum.
      startNode(2);
      await expect.poll(() => statusOf(2, 'readyz')).toBe(200);
      startNode(3);
      await untilInSync();
      const brokers = async () => (await cell.operator.admin.describeHealth()).brokers;
      await expect
        .poll(async () => (await brokers()).filter(({ clockSkewMs }) => clockSkewMs))
        .toMatchObject([{ id: 1 }]);
      await cell.startReaders();
      await cell.write();
    },
  };
}

export const lostLogs: Event = async (cell) => {
  const { dataDir, returnWrong } = await deployed(cell);
  await returnWrong(SKEW_MS, () => rmSync(join(dataDir, 'log'), { recursive: true }));
};

export const olderDisk: Event = async (cell) => {
  const { dataDir, whileStopped, returnWrong } = await deployed(cell);
  const copy = join(cell.dir, 'copy');
  await whileStopped(() => cpSync(dataDir, copy, { recursive: true }));
  await cell.write();
  await cell.settle();
  await returnWrong(-SKEW_MS, () => {
    rmSync(dataDir, { recursive: true });
    renameSync(copy, dataDir);
  });
};
