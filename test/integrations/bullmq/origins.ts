/** The ways in which a job can enter a queue, and a queue with one job from each of some of them. */

import { Queue as BullQueue } from 'bullmq';
import { Kafka, logLevel, Partitioners } from 'kafkajs';
import { expect, onTestFinished, vi } from 'vitest';
import yargs from 'yargs';
import { odradekCommandLine } from '../../../src/cli/command-line.ts';
import { UnrecoverableError } from '../../../src/client/node.ts';
import { parseMessage } from '../../../src/connectors/outbox/message.ts';
import { OutboxQueue } from '../../../src/connectors/sources/outbox-queue.ts';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { odradekBackend } from '../../../src/integrations/bullmq/index.ts';
import { DELAY_HEADER } from '../../../src/queues/protocol/delay-headers.ts';
import type { TestCluster } from '../../../src/testing/index.ts';
import { gate, HOUR_MS, OPTIONS } from './support.ts';

export type Scene = ReturnType<typeof sceneOn>;
export type Value = { readonly origin: string };
type Add = (scene: Scene, value: Value, delay: { delayMs?: number }) => Promise<unknown>;

/** Delivers a message as a source does, without its database. */
async function fromOutbox({ client, name }: Scene, message: object) {
  const parsed = parseMessage(Buffer.from(JSON.stringify({ queue: name, ...message })));
  const add = await new OutboxQueue(client, name).prepare(parsed as never);
  await client.producer({ transactionalId: name }).transaction(add as never);
}

const ADDS = {
  plain: ({ ours }, value, delay) => ours.add(value, delay),
  deduplicated: ({ ours }, value, delay) =>
    ours.add(value, { ...delay, priority: 'high', deduplication: { id: 'd' } }),
  tracked: ({ ours }, value, delay) => ours.add(value, { ...delay, jobId: 't' }),
  bullmq: ({ theirs }, value, { delayMs: delay = 0 }) => theirs.add('job', value, { delay }),
  outbox: (scene, value, delay) => fromOutbox(scene, { value, ...delay }),
  'outbox-bullmq': (scene, value, { delayMs: delay }) =>
    fromOutbox(scene, { value, bullmq: { name: 'job', opts: { delay } } }),
  async http({ url, name }, value, delay) {
    const request = {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ value, ...delay }),
    };
    expect(await fetch(`${url}/v1/queues/${name}/jobs`, request)).toMatchObject({ ok: true });
  },
  async kafka({ cluster, name }, value, { delayMs }) {
    const kafka = new Kafka({
      brokers: cluster.nodes.map((node) => node.kafkaAddress),
      logLevel: logLevel.NOTHING,
    });
    const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
    const headers = delayMs ? { [DELAY_HEADER.target]: name, [DELAY_HEADER.ms]: `${delayMs}` } : {};
    await producer.connect();
    await producer.send({
      topic: delayMs ? `${name}.delayed` : name,
      messages: [{ key: 'k', value: JSON.stringify(value), headers }],
    });
    await producer.disconnect();
  },
} satisfies Record<string, Add>;

export type Origin = keyof typeof ADDS;
export const ORIGINS = (Object.keys(ADDS) as Origin[]).sort();
export type State = 'waiting' | 'delayed' | 'running' | 'failed';

let queues = 0;

export function sceneOn(
  cluster: TestCluster,
  options: { edition?: 2027; allJobs?: boolean } = { edition: 2027 },
  name = `jobs${++queues}`,
) {
  const client = cluster.client({ ...options, logger: silentLogger });
  const theirs = new BullQueue(name, OPTIONS, odradekBackend(client));
  const url = cluster.nodes[0]?.url ?? '';
  onTestFinished(async () => {
    await theirs.close();
    await client.close();
  });
  /** Runs `odradek queues` in this process, and returns its JSON. */
  async function cli(command: string, ...args: string[]) {
    const write = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
    vi.stubEnv('ODRADEK_EDITION', '2027');
    try {
      await odradekCommandLine(
        yargs(['queues', command, name, ...args, '--json', '--bootstrap', url]),
      ).parseAsync();
      return JSON.parse(write.mock.calls.map(([text]) => text).join(''));
    } finally {
      write.mockRestore();
      vi.unstubAllEnvs();
    }
  }
  return {
    cluster,
    client,
    name,
    theirs,
    ours: client.queue<Value>(name),
    admin: client.admin(),
    url: url.replace('ws', 'http'),
    cli,
  };
}

export const soon: typeof expect.poll = (read) => expect.poll(read, { interval: 20 });

/** Adds a job from each origin, and brings them all into a state. */
export async function fill(scene: Scene, state: State, origins: readonly Origin[] = ORIGINS): Promise<void> {
  const { ours } = scene;
  await ours.configure();
  for (const origin of origins)
    await ADDS[origin](scene, { origin }, state === 'delayed' ? { delayMs: HOUR_MS } : {});
  if (state === 'running') {
    const { opened, open } = gate();
    ours.work(() => opened, { concurrency: 20 });
    onTestFinished(() => open());
  }
  const failing =
    state === 'failed' &&
    ours.work(() => Promise.reject(new UnrecoverableError('broken')), { concurrency: 20 });
  await soon(async () => {
    const { dead, claimable, ...counts } = await ours.describe();
    const hidden = scene.client.internalCluster().runtime.allJobs ? 0 : (claimable?.failed ?? 0);
    return { ...counts, failed: dead + hidden };
  }).toMatchObject({ waiting: 0, delayed: 0, running: 0, retrying: 0, [state]: origins.length });
  if (failing) await failing.close();
  if (origins.includes('tracked')) await soon(() => ours.getJob('t')).toMatchObject({ state });
}
