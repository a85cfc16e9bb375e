import { installNativeCrc32c } from '../platform/crypto/crc32c.ts';
import { lockDirectory } from '../platform/disk/directory-lock.ts';
import { nodeDisk } from '../platform/disk/node-disk.ts';
import { type LogLevel, LogLevels } from '../platform/logging/log-levels.ts';
import { createLogger, prettyStream } from '../platform/logging/logger.ts';
import { measureDisk, measureProcess } from '../platform/metrics/process-metrics.ts';
import { PrometheusMeter } from '../platform/metrics/prometheus.ts';
import { nodePlatform } from '../platform/node-platform.ts';
import { startBackgroundThread } from '../platform/process/background-thread.ts';
import { nodeMemory } from '../platform/process/memory.ts';
import { packageRoot } from '../platform/process/package.ts';
import { Slabs } from '../platform/slabs.ts';
import { nodeClock } from '../platform/time/clock.ts';
import { crc32cJs, setCrc32c } from '../protocol/bytes/crc32c.ts';
import { setCodecLoader } from '../protocol/codecs/compression.ts';
import { nodeCodecs } from '../protocol/codecs/native.ts';
import { auditModeOf, type NodeConfig } from './config/config.ts';
import { memoryBudget, warnOfLowMemory } from './config/memory-budget.ts';
import { openTieredStore } from './config/tiered-storage-config.ts';
import type { NodePlatform } from './core-node.ts';
import { createNetworks } from './listeners/networks.ts';
import { SERVER_METRICS } from './metrics.ts';

const LOG_LEVELS: Readonly<Record<NodeConfig['logLevel'], LogLevel>> = {
  trace: 'TRACE',
  debug: 'DEBUG',
  info: 'INFO',
  warn: 'WARN',
  error: 'ERROR',
  silent: 'OFF',
};

/**
 * Prepares this process to run a node. Returns the platform, and the config in which the limits that are not among
 * `explicitKeys` are lowered to fit the memory.
 */
export async function realPlatform(
  written: NodeConfig,
  explicitKeys: Iterable<string>,
): Promise<{ readonly config: NodeConfig; readonly platform: NodePlatform }> {
  const memory = nodeMemory();
  const { config, lowered, shareBytes } = memoryBudget(written, memory, new Set(explicitKeys));
  const stream = config.logPretty ? await prettyStream() : undefined;
  const output = createLogger({
    level: 'debug',
    fields: { nodeId: config.nodeId },
    ...(stream && { stream }),
  });
  const logLevels = new LogLevels(output, LOG_LEVELS[config.logLevel], auditModeOf(config));
  const logger = logLevels.logger('root');
  await installNativeCrc32c({ js: crc32cJs, install: setCrc32c }, logger);
  setCodecLoader(nodeCodecs(logger));
  const meter = new PrometheusMeter(nodeClock);
  const slabs = new Slabs({ memoryBytes: memory.memoryBytes });
  const networks = createNetworks(config, { logger: logLevels.logger('network'), meter, slabs });
  const platform = nodePlatform({ logger, ...networks });
  logger.info({ ...memory, lowered, shareBytes }, 'Derived the memory budget');
  warnOfLowMemory(memory, logger);
  meter.onScrape((sample) => {
    sample(SERVER_METRICS.memoryBudget, memory.memoryBytes, 'total');
    sample(SERVER_METRICS.memoryBudget, memory.heapBytes, 'heap');
    for (const [key, bytes] of Object.entries(shareBytes)) sample(SERVER_METRICS.memoryShare, bytes, key);
  });
  measureProcess(meter);
  measureDisk(meter, config.dataDir);
  const complete = {
    ...platform,
    logLevels,
    meter,
    slabs,
    lockDirectory,
    startCompressionThread: () => startBackgroundThread(`${packageRoot}/dist/compression/thread.js`),
    objectStore: await openTieredStore(config.tieredStorage, {
      ...platform,
      logger: logLevels.logger('tiering'),
      meter,
    }),
    // The thread opens files directly, which `dataDisk` does not allow on Windows.
    ...(platform.disk === nodeDisk && {
      startCompactionThread: () => startBackgroundThread(`${packageRoot}/dist/log/compaction/thread.js`),
    }),
  };
  return { config, platform: complete };
}
