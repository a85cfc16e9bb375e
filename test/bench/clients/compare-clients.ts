import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import type { LocalCluster } from '../../../src/cli/cluster/local-cluster.ts';
import type { Odradek } from '../../../src/client/node.ts';
import { nodeSince, npmPackage } from '../../compat/client-packages.ts';

/** The results of one client. */
interface Measured {
  readonly produced: number;
  readonly consumed: number;
  readonly p99Ms: number;
}

interface Client {
  /** The name of the client's adapter file in this directory. */
  readonly program: string;
  /** Undefined if the package cannot be installed. */
  readonly directory: string | undefined;
  /** The Node.js executable for this client, or null if none is new enough. Defaults to the current one. */
  readonly node?: string | null;
  readonly isOurs?: boolean;
}

// Confluent's client compiles its native addon if it cannot download it. This links it to the system
// libraries.
process.env.CKJS_LINKING ??= 'dynamic';

const CLIENTS: readonly Client[] = [
  { program: 'odradek', directory: resolve('.'), isOurs: true },
  { program: 'kafkajs', directory: resolve('node_modules/kafkajs') },
  {
    program: 'platformatic',
    directory: npmPackage('@platformatic/kafka', '2.15.0'),
    node: nodeSince(22) ?? null,
  },
  { program: 'confluent', directory: npmPackage('@confluentinc/kafka-javascript', '1.11.1', 'with scripts') },
];

/** Runs the same workload with each Node.js client in a separate process. Returns one result line per client. */
export async function compareClients(
  cluster: LocalCluster,
  client: Odradek,
  records: number,
): Promise<string[]> {
  const lines: string[] = [];
  for (const each of CLIENTS) {
    const measured = await measure(each, cluster, client, records);
    lines.push(`${each.program.padEnd(12)} ${measured ? text(measured) : 'could not be installed'}`);
  }
  return lines;
}

async function measure(
  { program, directory, node = process.execPath, isOurs }: Client,
  cluster: LocalCluster,
  client: Odradek,
  records: number,
): Promise<Measured | undefined> {
  if (node === null || directory === undefined || !existsSync(directory)) return undefined;
  const topic = `client-${program}`;
  for (const each of [topic, `${topic}-paced`])
    await client.admin().createTopic({ name: each, partitions: 6, replicationFactor: 3 });
  const script = resolve('test/bench/clients/measure.mjs');
  const bootstrap = isOurs ? cluster.bootstrap : cluster.kafkaBootstrap;
  const args = [script, program, directory, bootstrap, topic, `${records}`];
  const { stdout } = await promisify(execFile)(node, args);
  return JSON.parse(stdout.trimEnd().split('\n').at(-1) ?? '');
}

function text({ produced, consumed, p99Ms }: Measured): string {
  const [written, read] = [produced, consumed].map((rate) => rate.toLocaleString('en').padStart(10));
  return `${written} produced/s ${read} consumed/s  send to poll p99 ${p99Ms.toFixed(1)} ms`;
}
