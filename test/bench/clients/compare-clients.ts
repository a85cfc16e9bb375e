import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import type { LocalCluster } from '../../../src/cli/cluster/local-cluster.ts';
import type { Odradek } from '../../../src/client/node.ts';
import { CLIENT_NAMES, type ClientName, clientCommand } from './clients.ts';

/** The results of one client. */
interface Measured {
  readonly produced: number;
  readonly consumed: number;
  readonly p99Ms: number;
}

/** Runs the same workload with each Node.js client in a separate process. Returns one result line per client. */
export async function compareClients(
  cluster: LocalCluster,
  client: Odradek,
  records: number,
): Promise<string[]> {
  const lines: string[] = [];
  for (const each of CLIENT_NAMES) {
    const measured = await measure(each, cluster, client, records);
    lines.push(`${each.padEnd(12)} ${measured ? text(measured) : 'could not be installed'}`);
  }
  return lines;
}

async function measure(
  name: ClientName,
  cluster: LocalCluster,
  client: Odradek,
  records: number,
): Promise<Measured | undefined> {
  const command = clientCommand(name, 'measure.mjs');
  if (!command) return undefined;
  const topic = `client-${name}`;
  for (const each of [topic, `${topic}-paced`])
    await client.admin().createTopic({ name: each, partitions: 6, replicationFactor: 3 });
  const [node, ...args] = command;
  const bootstrap = name === 'odradek' ? cluster.bootstrap : cluster.kafkaBootstrap;
  const { stdout } = await promisify(execFile)(node, [...args, bootstrap, topic, `${records}`]);
  return JSON.parse(stdout.trimEnd().split('\n').at(-1) ?? '');
}

function text({ produced, consumed, p99Ms }: Measured): string {
  const [written, read] = [produced, consumed].map((rate) => rate.toLocaleString('en').padStart(10));
  return `${written} produced/s ${read} consumed/s  send to poll p99 ${p99Ms.toFixed(1)} ms`;
}
