/** One person's data is deleted, and the application falls idle. No file of the cluster or its standby may keep it. */
import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished } from 'vitest';
import type { TestCluster } from '../../../src/testing/index.ts';
import { scratchDirectory } from '../../scratch.ts';
import type { Event } from '../feature.ts';
import { start } from './commands.ts';

/** The simulator checks the exact time. Here, a busy machine may take longer. */
const config = { erasureDeadlineMs: 16_000 };
/** A search blocks the event loop of all four nodes, so frequent ones would delay the erasure. */
const SEARCH_PAUSE_MS = 2_000;

export const erasure: Event = async (cell) => {
  const directory = scratchDirectory('odradek-erasure-');
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  const clusters = await Promise.all([
    cell.startCluster({ config, dataDir: join(directory, 'primary'), nodes: 3 }),
    cell.startCluster({ config, dataDir: join(directory, 'standby') }),
  ]);
  const [primary, standby] = clusters;
  start([
    'mirror',
    'run',
    '--edition',
    '2027',
    '--from',
    primary.bootstrap,
    '--bootstrap',
    standby.bootstrap,
  ]);
  await cell.deploy({ bootstrap: primary.bootstrap, standbyMirror: 'default' });
  const { marker, erase } = await cell.app.addPerson(cell.operator);
  // Otherwise, a search that cannot read the files' format would pass.
  for (const cluster of clusters)
    await expect.poll(() => filesWith(cluster, marker), { interval: 500 }).not.toEqual([]);

  await erase();
  await cell.settle(async () => {
    await sleep(SEARCH_PAUSE_MS);
    return clusters.flatMap((each) => filesWith(each, marker)).map((file) => `not erased: ${file}`);
  });
  await cell.settle();
  await cell.stopReaders();
  await cell.startReaders();
  await cell.write();
};

function filesWith({ nodes }: TestCluster, marker: string): string[] {
  // The keys of a job store have the successor of each byte.
  const forms = [Buffer.from(marker), Buffer.from(Buffer.from(marker).map((byte) => byte + 1))];
  const search = (directory: string): string[] =>
    readdirSync(directory, { withFileTypes: true }).flatMap((entry) => {
      const path = join(directory, entry.name);
      if (entry.isDirectory()) return search(path);
      const bytes = entry.isFile() ? readFileSync(path) : Buffer.alloc(0);
      return forms.some((form) => bytes.includes(form)) ? path : [];
    });
  // A file that is renamed meanwhile fails the search, which is then repeated.
  return nodes.flatMap(({ dataDir }) => search(dataDir as string));
}
