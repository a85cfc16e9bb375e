import type { NewTopic } from '../client/index.ts';
import { silentLogger } from '../core/client/cluster/rpc.ts';
import { asError } from '../core/platform/as-error.ts';
import { installNativeCrc32c } from '../core/platform/crypto/crc32c.ts';
import type { EditionOption } from '../core/platform/editions.ts';
import type { Logger } from '../core/platform/ports.ts';
import { crc32cJs, setCrc32c } from '../core/protocol/bytes/crc32c.ts';
import { setCodecLoader } from '../core/protocol/codecs/compression.ts';
import { nodeCodecs } from '../core/protocol/codecs/native.ts';
import type { NodeConfig } from '../core/server/config/config.ts';
import { nodeConfig } from '../core/server/config/config-check.ts';
import { TestCluster } from './cluster.ts';
import { ClusterNode } from './cluster-node.ts';
import type { ClusterOptions } from './cluster-options.ts';
import { bind, type HeldPort, holdFreePort } from './node-sockets.ts';
import { type ClusterStorage, type NodeStorage, openStorage } from './node-storage.ts';
import { SkippedTime } from './test-clock.ts';

const HOST = '127.0.0.1';
const START_TIMEOUT_MS = 60_000;

interface NodePorts {
  readonly ws: HeldPort;
  readonly kafka: HeldPort;
}

/**
 * Starts a cluster in the current process on loopback ports. Resolves once every node is ready.
 *
 * ```ts
 * await using cluster = await startCluster({ edition: 2027, nodes: 3, topics: ['orders'] });
 * await cluster.client().producer().send({ topic: 'orders', value: 'one' });
 * ```
 *
 * @throws Error if an option is invalid or the cluster is not ready in time; all resources are then released
 * @throws ConfigError if `config` is invalid
 */
export async function startCluster<E extends number = number>(
  options: ClusterOptions & EditionOption<E> = {},
): Promise<TestCluster<E>> {
  const { nodes = 1, topics = [] } = options;
  checkNames(options);
  if (nodes !== 1 && nodes !== 3) throw new Error(`nodes must be 1 or 3, not ${nodes}`);
  await useNativeParts();
  const storage = await openStorage(options);
  let cluster: TestCluster<E> | undefined;
  try {
    const skipped = new SkippedTime();
    cluster = new TestCluster(await createNodes(options, storage, skipped), storage, skipped, options);
    await Promise.all(cluster.nodes.map((node) => node.launch()));
    await cluster.untilReady();
    if (topics.length > 0) await createTopics(cluster, topics);
    return cluster;
  } catch (error) {
    // Ignore errors from `stop`: if a node failed, the startup error already has that failure as its cause.
    await cluster?.stop().catch(() => {});
    await storage.close();
    throw error;
  }
}

/**
 * Rejects unknown options, because a misspelt option in plain JavaScript would otherwise be silently ignored.
 */
function checkNames(options: ClusterOptions): void {
  const known: Record<keyof ClusterOptions, true> = {
    nodes: true,
    storage: true,
    dataDir: true,
    port: true,
    kafkaPort: true,
    topics: true,
    config: true,
    acceptAnyToken: true,
    logger: true,
    startTimeoutMs: true,
    edition: true,
  };
  for (const name of Object.keys(options)) {
    if (!Object.hasOwn(known, name))
      throw new Error(`startCluster has no option ${name}; the options are ${Object.keys(known).join(', ')}`);
  }
}

async function createNodes(
  options: ClusterOptions,
  storage: ClusterStorage,
  advance: SkippedTime,
): Promise<ClusterNode[]> {
  const { nodes: count = 1, startTimeoutMs = START_TIMEOUT_MS } = options;
  const logger = await loggerOf(options.logger);
  const held: NodePorts[] = [];
  const bound: HeldPort[] = [];
  const hold = async (option: 'port' | 'kafkaPort', index: number) => {
    const port = await holdChosenPort(option, options[option], index);
    bound.push(port);
    return port;
  };
  try {
    for (let index = 0; index < count; index += 1)
      held.push({ ws: await hold('port', index), kafka: await hold('kafkaPort', index) });
    return held.map(({ ws, kafka }, index) => {
      const nodeStorage = storage.of(index + 1);
      const config = configOf(index + 1, held, nodeStorage, options);
      return new ClusterNode({
        config: options.acceptAnyToken ? { ...config, isDevelopment: true } : config,
        ports: [ws, kafka],
        storage: nodeStorage,
        logger,
        advance,
        startTimeoutMs,
      });
    });
  } catch (error) {
    for (const { server } of bound) server.close();
    throw error;
  }
}

async function holdChosenPort(option: string, first: number | undefined, index: number): Promise<HeldPort> {
  if (first === undefined || first === 0) return holdFreePort(HOST);
  if (!Number.isInteger(first)) throw new Error(`${option} must be an integer, not ${JSON.stringify(first)}`);
  try {
    return await bind(HOST, first + index);
  } catch (cause) {
    const problem = `node ${index + 1} cannot listen on port ${first + index} (${asError(cause).message})`;
    throw new Error(`${problem}; change the option ${option}, or omit it to get a free port`, { cause });
  }
}

function configOf(
  nodeId: number,
  held: readonly NodePorts[],
  { dir: dataDir, isOnDisk }: NodeStorage,
  { config, edition }: ClusterOptions,
): NodeConfig {
  // Disable the free disk space check for in-memory storage. Such a disk reports the machine's free memory as
  // its free space, which is often below the default minimum, so the node would reject writes.
  const limits = isOnDisk ? {} : { diskFreeBytesMin: 0 };
  return nodeConfig({
    ...config,
    edition,
    limits: { ...limits, ...config?.limits },
    topicDefaults: {
      replicationFactor: held.length,
      minInsyncReplicas: held.length === 1 ? 1 : 2,
      ...config?.topicDefaults,
    },
    nodeId,
    dataDir,
    host: HOST,
    port: held[nodeId - 1]?.ws.port,
    kafka: { port: held[nodeId - 1]?.kafka.port },
    voters: held.map(({ ws }, index) => `${index + 1}@${HOST}:${ws.port}`),
  });
}

async function createTopics(cluster: TestCluster, topics: readonly (string | NewTopic)[]): Promise<void> {
  const client = cluster.client();
  await client
    .admin()
    .createTopics(
      topics.map((each) => ({ ifNotExists: true, ...(typeof each === 'string' ? { name: each } : each) })),
    );
  await client.close();
  await cluster.untilHealthy();
}

async function loggerOf(logger: ClusterOptions['logger']): Promise<Logger> {
  if (logger === undefined) return silentLogger;
  if (logger !== 'pretty') return logger;
  const { createLogger, prettyStream } = await import('../core/platform/logging/logger.ts');
  return createLogger({ level: 'info', stream: await prettyStream() });
}

let nativeCrc32c: Promise<void> | undefined;

function useNativeParts(): Promise<void> {
  setCodecLoader(nodeCodecs(silentLogger));
  nativeCrc32c ??= installNativeCrc32c({ js: crc32cJs, install: setCrc32c }, silentLogger);
  return nativeCrc32c;
}
