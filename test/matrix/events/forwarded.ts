/** Only the bootstrap address reaches the node, as with a port forward or a port mapping of Docker. */
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { freeBasePort } from '../../../src/cli/cluster/free-ports.ts';
import type { Event } from '../feature.ts';
import { start } from './commands.ts';

export const forwardedPort: Event = async (cell) => {
  // Holding the advertised port keeps the nodes of other tests off it.
  const deadEnd = createServer((socket) => socket.resetAndDestroy()).listen(0, '127.0.0.1');
  onTestFinished(() => void deadEnd.close());
  await once(deadEnd, 'listening');
  const advertisedPort = (deadEnd.address() as AddressInfo).port;
  const port = (await freeBasePort(1)) + 1;
  const file = join(cell.dir, 'node.json');
  const config = {
    ...cell.feature.config,
    edition: 2027,
    nodeId: 1,
    port,
    advertisedPort,
    voters: [`1@127.0.0.1:${advertisedPort}`],
    dataDir: join(cell.dir, 'data'),
    topicDefaults: { replicationFactor: 1 },
  };
  writeFileSync(file, JSON.stringify(config));
  start(['start', '--config', file]);
  await expect
    .poll(() => fetch(`http://127.0.0.1:${port}/readyz`).then(({ status }) => status, String))
    .toBe(200);
  await cell.deploy({ bootstrap: `ws://127.0.0.1:${port}` });
};
