/** Three nodes restart one at a time under load, as docs/operations/upgrade.md describes. No write may fail. */
import { builtRelease } from '../../releases/checkout.ts';
import { RELEASES } from '../../releases/releases.ts';
import type { Event } from '../feature.ts';
import { IDS, processesOf } from './processes.ts';

export const rollingRestart: Event = async (cell) => {
  const cluster = await cell.startCluster({ nodes: 3 });
  await cell.deploy(cluster);
  await cell.underLoad(async () => {
    for (const node of cluster.nodes) {
      await cluster.untilHealthy();
      await node.restart();
    }
  });
  await cell.write();
};

/** Two releases cannot share a process, so the nodes are real processes. */
export const rollingUpgrade: Event = async (cell) => {
  const previous = await builtRelease(RELEASES[0]);
  const { bootstrap, startNode, untilInSync } = await processesOf(cell);
  const nodes = IDS.map((id) => startNode(id, previous));
  await untilInSync();
  await cell.deploy({ bootstrap });
  await cell.underLoad(async () => {
    for (const id of IDS) {
      await untilInSync();
      await nodes[id - 1].end('SIGTERM');
      startNode(id);
    }
    await untilInSync();
  });
  await cell.write();
};
