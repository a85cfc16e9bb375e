/**
 * The ports (`ports.ts`) and their Node.js implementations, one file each. This is the lowest layer: it
 * imports nothing else of `src/`. Clocks, timers, chance, files and sockets appear only here and in
 * `transport/`, and in the programs on top (`cli/`, `testing/`).
 */
import { nodeClock } from './clock.ts';
import { nodeCrash } from './crash.ts';
import { backgroundPbkdf2 } from './digests.ts';
import { nodeDisk } from './disk.ts';
import { openFilesMax } from './open-files.ts';
import type { Acceptor, Logger, Network, Platform } from './ports.ts';
import { nodeRandom } from './random.ts';
import { nodeStartDisk } from './start-disk.ts';
import { nodeTimers } from './timers.ts';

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
