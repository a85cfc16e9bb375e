/** Three nodes as real processes, for the events that an in-process cluster cannot have. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { freeBasePort } from '../../../src/cli/cluster/free-ports.ts';
import type { Feature } from '../feature.ts';
import { start } from './commands.ts';

export const IDS = [1, 2, 3];

export async function processesOf(cell: {
  readonly dir: string;
  readonly feature?: Pick<Feature, 'config'>;
}) {
  const basePort = await freeBasePort(IDS.length);
  const addressOf = (id: number) => `127.0.0.1:${basePort + id}`;
  const statusOf = (id: number, probe: 'healthz' | 'readyz' | 'insyncz') =>
    fetch(`http://${addressOf(id)}/${probe}`).then(({ status }) => status, String);
  return {
    bootstrap: IDS.map((id) => `ws://${addressOf(id)}`).join(','),
    startNode(nodeId: number, root?: string, env?: Record<string, string>) {
      const file = join(cell.dir, `${nodeId}.json`);
      const voters = IDS.map((id) => `${id}@${addressOf(id)}`);
      const own = { nodeId, voters, port: basePort + nodeId, dataDir: join(cell.dir, `${nodeId}`) };
      writeFileSync(file, JSON.stringify({ ...cell.feature?.config, ...own }));
      return start(['start', '--config', file], root, env);
    },
    statusOf,
    untilInSync: () =>
      expect.poll(() => Promise.all(IDS.map((id) => statusOf(id, 'insyncz')))).toEqual(IDS.map(() => 200)),
  };
}
