/**
 * The platform layer holds the ports (`ports.ts`) and their Node.js implementations. It is the lowest layer
 * and imports nothing else from `src/`. Only this layer, `transport/` and the top-level programs (`cli/`,
 * `testing/`) use clocks, timers, randomness, files and sockets directly.
 */

import { backgroundPbkdf2 } from './crypto/digests.ts';
import { nodeRandom } from './crypto/random.ts';
import { nodeDisk } from './disk/node-disk.ts';
import { nodeStartDisk } from './disk/start-disk.ts';
import { WindowsDisk } from './disk/windows-disk.ts';
import type { Acceptor, Disk, Logger, Network, Platform } from './ports.ts';
import { nodeCrash } from './process/crash.ts';
import { openFilesMax } from './process/environment.ts';
import { threadLoadMeter } from './process/thread-load.ts';
import { nodeClock } from './time/clock.ts';
import { nodeTimers } from './time/timers.ts';

/**
 * Returns the disk for a data directory. Unless that is `nodeDisk`, it has to know all of the directory's open files,
 * so no other disk or thread may open them.
 */
export function dataDisk(): Disk {
  return process.platform === 'win32' ? new WindowsDisk(nodeDisk, nodeTimers) : nodeDisk;
}

/**
 * Assembles the Node.js implementations of all ports. The transport layer supplies the networks (`WsNetwork`,
 * `KafkaNetwork`).
 */
export function nodePlatform({
  logger,
  network,
  kafkaNetwork,
}: {
  readonly logger: Logger;
  readonly network: Network;
  readonly kafkaNetwork?: Acceptor;
}): Platform {
  const disk = dataDisk();
  return {
    clock: nodeClock,
    timers: nodeTimers,
    random: nodeRandom,
    pbkdf2: backgroundPbkdf2,
    network,
    ...(kafkaNetwork && { kafkaNetwork }),
    disk,
    ...(disk === nodeDisk && { startDisk: nodeStartDisk }),
    threadLoad: threadLoadMeter(),
    openFilesMax: openFilesMax(),
    logger,
    crash: nodeCrash(logger),
  };
}
