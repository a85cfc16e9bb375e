/** The main job of a Node.js team: Odradek's client on Odradek, against each client for Kafka on Kafka. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { type ClientName, clientCommand } from '../clients/clients.ts';
import type { Contender } from './contender.ts';
import { PARTITIONS, withTopic } from './topics.ts';

type Peer = Exclude<ClientName, 'odradek'>;

const TIMEOUT_MS = 120_000;
const PROMPT_CONSUMER = { 'fetch.queue.backoff.ms': 10, 'js.consumer.max.batch.size': -1 };
const confluent = (producer: object) => ({
  producer: { ...producer, 'socket.nagle.disable': true },
  consumer: PROMPT_CONSUMER,
});
/** Each peer runs with each of its settings, and its best result counts. Only Confluent's client batches sends. */
const SETTINGS: Readonly<Record<ClientName, readonly { readonly producer?: object }[]>> = {
  odradek: [{}],
  kafkajs: [{}],
  platformatic: [{}],
  // Kafka handles one request of a connection at a time. With a short linger and no limit on the requests in flight,
  // each released caller gets a request of its own, so the last two settings make larger batches.
  confluent: [
    confluent({ 'linger.ms': 0 }),
    confluent({ 'linger.ms': 1 }),
    confluent({ 'linger.ms': 5 }),
    confluent({ 'linger.ms': 0, 'max.in.flight': 1 }),
  ],
};

export function runningMainJob(callers: number) {
  return async (contender: Contender): Promise<Record<Peer, number>> => {
    const best = async (name: ClientName, bootstrap = contender.bootstrap): Promise<number> => {
      const command = clientCommand(name, 'main-job.mjs');
      if (!command) {
        console.warn(`${name} cannot be installed, so its rows have no result`);
        return Number.NaN;
      }
      const [node, ...args] = command;
      let rate = 0;
      for (const settings of SETTINGS[name])
        await withTopic(contender, PARTITIONS, async (topic) => {
          const all = [...args, bootstrap, topic, `${callers}`, JSON.stringify(settings)];
          const { stdout } = await promisify(execFile)(node, all, { timeout: TIMEOUT_MS });
          const result = Number(stdout.trimEnd().split('\n').at(-1));
          if (settings.producer)
            console.log(`        ${name} ${JSON.stringify(settings.producer)}: ${result.toFixed(0)}`);
          rate = Math.max(rate, result);
        });
      return rate;
    };
    const ours = contender.webSocketBootstrap && (await best('odradek', contender.webSocketBootstrap));
    return {
      kafkajs: ours || (await best('kafkajs')),
      platformatic: ours || (await best('platformatic')),
      confluent: ours || (await best('confluent')),
    };
  };
}
