import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import type { LocalCluster } from '../../../src/cli/cluster/local-cluster.ts';
import type { Odradek } from '../../../src/client/node.ts';
import { nodeSince, npmPackage } from '../../compat/client-packages.ts';

/** What one client did. */
interface Measured {
  readonly produced: number;
  readonly consumed: number;
  readonly p99Ms: number;
}

interface Client {
  /** The file beside this one that speaks for it. */
  readonly program: string;
  /** Undefined where the package can't be had. */
  readonly folder: string | undefined;
  /** The Node.js that runs it, if not the one that runs this. */
  readonly node?: string | undefined;
  readonly isOurs?: boolean;
}

// Where Confluent's client cannot fetch its native part, it compiles that: with this, against the libraries of the system.
process.env.CKJS_LINKING ??= 'dynamic';

const CLIENTS: readonly Client[] = [
  { program: 'odradek', folder: resolve('.'), isOurs: true },
  { program: 'kafkajs', folder: resolve('node_modules/kafkajs') },
  {
    program: 'platformatic',
    folder: npmPackage('@platformatic/kafka', '2.15.0'),
    node: nodeSince(22),
  },
  { program: 'confluent', folder: npmPackage('@confluentinc/kafka-javascript', '1.11.1', 'with scripts') },
];

/** Lets each client of Node.js do the same with the cluster, in a process of its own; returns a line for each. */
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
  { program, folder, node = process.execPath, isOurs }: Client,
  cluster: LocalCluster,
  client: Odradek,
  records: number,
): Promise<Measured | undefined> {
  if (folder === undefined || !existsSync(folder)) return undefined;
  const topic = `client-${program}`;
  for (const each of [topic, `${topic}-paced`])
    await client.admin().createTopic({ name: each, partitions: 6, replicationFactor: 3 });
  const script = resolve('test/bench/clients/measure.mjs');
  const bootstrap = isOurs ? cluster.bootstrap : cluster.kafkaBootstrap;
  const args = [script, program, folder, bootstrap, topic, `${records}`];
  const { stdout } = await promisify(execFile)(node, args);
  return JSON.parse(stdout.trimEnd().split('\n').at(-1) ?? '');
}

function text({ produced, consumed, p99Ms }: Measured): string {
  const [written, read] = [produced, consumed].map((rate) => rate.toLocaleString('en').padStart(10));
  return `${written} produced/s ${read} consumed/s  send to poll p99 ${p99Ms.toFixed(1)} ms`;
}
