/**
 * The ports (`ports.ts`) and their Node.js implementations, one file each. This is the lowest layer: it
 * imports nothing else of `src/`. Clocks, timers, chance, files and sockets appear only here and in
 * `transport/`, and in the programs on top (`cli/`, `testing/`).
 */

import { backgroundPbkdf2 } from './crypto/digests.ts';
import { nodeRandom } from './crypto/random.ts';
import { nodeDisk } from './disk/node-disk.ts';
import { nodeStartDisk } from './disk/start-disk.ts';
import type { Acceptor, Logger, Network, Platform } from './ports.ts';
import { nodeCrash } from './process/crash.ts';
import { openFilesMax } from './process/environment.ts';
import { nodeClock } from './time/clock.ts';
import { nodeTimers } from './time/timers.ts';

/** Everything a node asks of the world. The network comes from the transport layer (`WsNetwork`,
 * `KafkaNetwork`). */
export function nodePlatform({
  logger,
  network,
  kafkaNetwork,
}: {
  readonly logger: Logger;
  readonly network: Network;
  readonly kafkaNetwork?: Acceptor;
}): Platform {
  return {
    clock: nodeClock,
    timers: nodeTimers,
    random: nodeRandom,
    pbkdf2: backgroundPbkdf2,
    network,
    ...(kafkaNetwork && { kafkaNetwork }),
    disk: nodeDisk,
    startDisk: nodeStartDisk,
    openFilesMax: openFilesMax(),
    logger,
    crash: nodeCrash(logger),
  };
}
