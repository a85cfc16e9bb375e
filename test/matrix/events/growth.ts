/** One node becomes three, as docs/operations/scaling.md describes, and then the first is lost. No write may fail. */
import { expect } from 'vitest';
import { addNodes } from '../../testing/added-nodes.ts';
import type { Event } from '../feature.ts';
import { odradek } from './commands.ts';

export const growth: Event = async (cell) => {
  const cluster = await cell.startCluster();
  await cell.deploy(cluster);
  const added = await cell.underLoad(async () => {
    const nodes = await addNodes(cluster, 2, 3);
    expect(await odradek(cluster, 'cluster', 'scale')).toMatchObject({ failureImpacts: [] });
    return nodes;
  });
  await cell.settle();
  // The application gets the new addresses. Its backlog must survive the loss.
  await cell.connect({ bootstrap: added.map(({ url }) => url).join(',') });
  await cell.write();
  await cluster.node(1).kill();
  await cell.startReaders();
  await cell.write();
};
