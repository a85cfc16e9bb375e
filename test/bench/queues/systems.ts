/** Starts the servers and the Node.js client process of each queue system. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { resolve } from 'node:path';
import type { LocalCluster } from '../../../src/cli/cluster/local-cluster.ts';
import { npmProject } from '../../compat/client-packages.ts';
import { kafkaVersion } from '../../compat/kafka-jars.ts';
import { NATS_VERSION, Nats, natsClientProject } from '../../counterparts/nats.ts';
import { VALKEY_VERSION, Valkey } from '../../counterparts/valkey.ts';
import { temporaryCluster } from '../temporary-cluster.ts';

const BULLMQ_VERSION = '6.9.0';
const WORKLOAD_MS_MAX = 300_000;

export const ODRADEK = 'Odradek';
export const BULLMQ: string = `BullMQ ${BULLMQ_VERSION}, Valkey ${VALKEY_VERSION}`;
export const JETSTREAM: string = `NATS JetStream ${NATS_VERSION}`;
export const KAFKA: string = `Apache Kafka ${kafkaVersion}`;

/** The running nodes of one system. */
export interface Cluster {
  readonly pids: readonly number[];
  readonly local?: LocalCluster;
  /** Kills the first node, and resolves once it is ready again. */
  restart?(): Promise<void>;
  /** Returns the number of entries committed to the metadata log so far. Only Odradek reports it. */
  metadataEntries?(): Promise<number>;
  stop(): Promise<void>;
}

/** A cluster with one queue, and a client process that adds and handles its jobs. */
export interface QueueSystem extends AsyncDisposable {
  readonly name: string;
  readonly cluster: Cluster;
  readonly clientPid: number;
  /** Runs a workload of driver.mjs and returns its results. */
  run(
    workload:
      | 'application'
      | 'idle'
      | 'add'
      | 'finish'
      | 'latency'
      | 'delay'
      | 'lateness'
      | 'backlog'
      | 'waiting',
    ...args: (number | string)[]
  ): Promise<number[]>;
}

export async function odradekCluster(nodes: number): Promise<Cluster & { readonly local: LocalCluster }> {
  const { cluster: local } = await temporaryCluster([], nodes);
  await local.up();
  return {
    local,
    pids: local.nodes.flatMap(({ pid }) => pid ?? []),
    metadataEntries: async () => {
      const metrics = await (await fetch(`${local.consoleUrl}metrics`)).text();
      return Number(/^odradek_raft_commit_index (\S+)/m.exec(metrics)?.[1]);
    },
    restart: () =>
      local
        .node(1)
        .end('kill')
        .then(() => local.start(1)),
    stop: async () => void (await local.down()),
  };
}

export async function startOdradek(nodes: number): Promise<QueueSystem> {
  const cluster = await odradekCluster(nodes);
  return withClient(ODRADEK, cluster, ['odradek', resolve('.'), cluster.local.bootstrap]);
}

export function bullMqProject(): string {
  const packages = npmProject(`bullmq@${BULLMQ_VERSION}`, 'ioredis@6.2.0');
  if (packages === undefined) throw new Error('npm could not install BullMQ');
  return packages;
}

export async function startBullMqOnOdradek(nodes: number): Promise<QueueSystem> {
  const packages = bullMqProject();
  const cluster = await odradekCluster(nodes);
  return withClient(`BullMQ ${BULLMQ_VERSION}, ${ODRADEK}`, cluster, [
    'bullmq',
    packages,
    cluster.local.bootstrap,
  ]);
}

export async function startBullMq(nodes: number): Promise<QueueSystem> {
  const packages = bullMqProject();
  const valkey = await Valkey.start(nodes);
  return withClient(BULLMQ, valkey, ['bullmq', packages, `${valkey.port}`]);
}

export async function startJetStream(nodes: number): Promise<QueueSystem> {
  const packages = natsClientProject();
  const nats = await Nats.start(nodes);
  return withClient(JETSTREAM, nats, ['jetstream', packages, nats.urls.join(','), `${nodes}`]);
}

async function withClient(name: string, cluster: Cluster, args: readonly string[]): Promise<QueueSystem> {
  const child = fork('test/bench/queues/driver.mjs', args);
  const exited = once(child, 'exit');
  const response = async (): Promise<number[]> => {
    const signal = AbortSignal.timeout(WORKLOAD_MS_MAX);
    const [durations] = await Promise.race([once(child, 'message', { signal }), exited]);
    if (!Array.isArray(durations)) throw new Error(`the client of ${name} exited`);
    return durations;
  };
  await response();
  return {
    name,
    cluster,
    clientPid: child.pid ?? 0,
    run: (...request) => {
      child.send(request);
      return response();
    },
    [Symbol.asyncDispose]: async () => {
      if (child.connected) child.disconnect();
      await exited;
      await cluster.stop();
    },
  };
}
