/** Runs the ordinary users against three nodes, first alone and then beside the misbehaving users. */
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type { LocalCluster } from '../../../src/cli/cluster/local-cluster.ts';
import { bytes, Odradek } from '../../../src/client/node.ts';
import { cpuSeconds, memoryBytes } from '../node-costs.ts';
import { temporaryCluster } from '../temporary-cluster.ts';
import {
  CONNECTIONS_PER_ADDRESS_MAX,
  type Deployment,
  PARTITIONS,
  PROXY_ADDRESS,
  TOPIC,
  tokenOf,
  WIDE_TOPIC,
} from './deployment.ts';
import { type Duration, MisbehavingProcess, type MisbehaviourResult } from './misbehaving-process.ts';
import { type Delays, OrdinaryUsers } from './ordinary-users.ts';

const HEAP_MIB = 1024;
/** Code that has not been compiled yet would make the baseline slow, and the ratio look good. */
const WARM_UP_MS_MAX = 60_000;

export interface SoakOptions extends Duration {
  readonly users: number;
  readonly baselineMs: number;
}

export interface Phase {
  readonly delays: Delays;
  readonly seconds: number;
  /** The CPU time per second of the ordinary users, of the misbehaving users, and of each node. */
  readonly cores: readonly number[];
}

export interface SoakResult {
  readonly baseline: Phase;
  readonly disturbed: Phase;
  /** `peakBytes` is undefined if the node has exited. The log is that of the whole run. */
  readonly nodes: readonly { peakBytes: number | undefined; log: string }[];
  readonly acknowledged: number;
  /** Undefined if the topic could not be read. */
  readonly missing: number | undefined;
  readonly errors: ReadonlyMap<string, number>;
  readonly reconnects: number;
  readonly misbehaviours: readonly MisbehaviourResult[];
}

export async function soak({ users: count, baselineMs, ...duration }: SoakOptions): Promise<SoakResult> {
  const secret = randomBytes(32).toString('hex');
  const misbehaving = new MisbehavingProcess();
  const cluster = await startNodes(secret);
  const pids = cluster.nodes.map(({ pid }) => pid ?? 0);
  const backend = new Odradek({
    bootstrap: cluster.bootstrap,
    sasl: { token: () => tokenOf(secret, 'backend') },
  });
  const deployment = await deploy(cluster, backend, secret);
  const users = new OrdinaryUsers(deployment, backend, count);
  await Promise.all([misbehaving.prepare(deployment), users.start()]);
  await sleep(Math.min(baselineMs, WARM_UP_MS_MAX));

  const phase = async (run: () => Promise<unknown>): Promise<Phase> => {
    const cpu = () => [process.pid, misbehaving.pid, ...pids].map((pid) => cpuSeconds([pid]));
    const [before, startMs, delays] = [cpu(), performance.now(), users.measure()];
    await run();
    const seconds = (performance.now() - startMs) / 1000;
    return { delays, seconds, cores: cpu().map((after, index) => (after - (before[index] ?? 0)) / seconds) };
  };
  const baseline = await phase(() => sleep(baselineMs));
  let misbehaviours: MisbehaviourResult[] = [];
  const disturbed = await phase(async () => {
    misbehaviours = await misbehaving.run(duration);
  });
  await Promise.all([misbehaving.stop(), users.stop()]);

  const { acknowledged, errors, reconnects } = users;
  const isUp = cluster.nodes.every(({ pid }) => pid !== null);
  const missing = isUp ? await countMissing(backend, acknowledged) : undefined;
  const nodes = cluster.nodes.map((node) => ({
    peakBytes: node.pid === null ? undefined : memoryBytes(node.pid, 'VmHWM'),
    log: readFileSync(node.logFile, 'utf8'),
  }));
  return {
    baseline,
    disturbed,
    nodes,
    acknowledged: acknowledged.size,
    missing,
    errors,
    reconnects,
    misbehaviours,
  };
}

async function startNodes(secret: string): Promise<LocalCluster> {
  // The nodes inherit the environment. All limits for end users keep their defaults.
  Object.assign(process.env, {
    NODE_OPTIONS: `--max-old-space-size=${HEAP_MIB}`,
    ODRADEK_SECURITY_ACLS: 'true',
    ODRADEK_SECURITY_SUPER_USERS: 'User@oauth:backend',
    ODRADEK_SECURITY_CLUSTER_SECRET: randomBytes(32).toString('hex'),
    ODRADEK_SECURITY_OAUTH_BEARER_SECRET: secret,
    ODRADEK_SECURITY_OAUTH_BEARER_EXPECTED_AUDIENCE: 'odradek',
    ODRADEK_SECURITY_TRUSTED_PROXIES: PROXY_ADDRESS,
    ODRADEK_LIMITS_CONNECTIONS_PER_ADDRESS_MAX: `${CONNECTIONS_PER_ADDRESS_MAX}`,
  });
  const { cluster } = await temporaryCluster();
  await cluster.up();
  return cluster;
}

async function deploy(cluster: LocalCluster, backend: Odradek, secret: string): Promise<Deployment> {
  const admin = backend.admin();
  // Compaction must not remove overwritten records before they are counted.
  const configs = {
    'key.index.enable': true,
    'cleanup.policy': 'compact',
    'min.compaction.lag.ms': 86_400_000,
  };
  await admin.createTopics([
    { name: TOPIC, partitions: PARTITIONS, configs },
    { ...WIDE_TOPIC, replicationFactor: 1, configs: { 'min.insync.replicas': 1 } },
  ]);
  const rule = { permission: 'allow', principal: 'User:*', resource: 'topic', keys: '{sub}/*' } as const;
  await admin.createAcls(
    [TOPIC, WIDE_TOPIC.name].flatMap((name) =>
      (['read', 'write'] as const).map((operation) => ({ ...rule, name, operation })),
    ),
  );
  const [{ topicId = '', partitions = [] } = {}] = await admin.describeTopics([TOPIC]);
  return {
    secret,
    nodes: cluster.nodes.map(({ port, kafkaPort }) => ({ port, kafkaPort })),
    topicId,
    leaders: partitions.map(({ leader }) => (leader ?? 0) - 1),
  };
}

/** Reads the topic up to a marker in each partition, and counts the acknowledged values that it lacks. */
async function countMissing(backend: Odradek, acknowledged: ReadonlySet<string>): Promise<number> {
  const missing = new Set(acknowledged);
  const markers = Array.from({ length: PARTITIONS }, (_, partition) => ({
    topic: TOPIC,
    partition,
    key: 'end',
    value: '',
  }));
  await backend.producer().sendMany(markers);
  let unfinished = PARTITIONS;
  for await (const { key, value } of backend.subscribe(TOPIC, { from: 'earliest', value: bytes })) {
    if (key === 'end' && --unfinished === 0) break;
    if (value && key?.startsWith('user-')) missing.delete(Buffer.from(value).toString());
  }
  return missing.size;
}
