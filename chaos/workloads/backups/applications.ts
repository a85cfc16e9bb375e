/**
 * Three consumers whose results are topics: a group, the workers of a queue and a streams application. They run in
 * the original cluster, and again in each restored one.
 */

// A module that loads on demand would race virtual time.
import '../../../src/queues/client/admin/queues.ts';
import '../../../src/queues/client/engine.ts';
import { json, type OdradekClient, type Queue, string } from '../../../src/client/index.ts';
import { streams } from '../../../src/streams/app.ts';
import { count } from '../../../src/streams/dsl/index.ts';
import type { ClientMachine } from '../client-machine.ts';
import { persist, tolerate } from '../queues/queue-run.ts';

export const TOPICS = { input: 'payouts', group: 'receipts', queue: 'sent', streams: 'balances' } as const;
export const QUEUE = 'mails';
export const PARTITIONS = 2;
/** Each job of the first kind adds one with this suffix to its own queue. */
export const FOLLOW_UP = '/follow-up';

export const queueOf = (client: OdradekClient): Queue<string> =>
  client.queue(QUEUE, { value: string, partitions: PARTITIONS });

/** Starts the consumers, whose results take `workMs`, and returns a function that stops them. */
export function startApplications(
  machine: ClientMachine,
  workMs: number,
  onError: (error: Error) => void,
): () => Promise<void> {
  const client = machine.client();
  const producer = client.producer();
  const write = async (topic: string, values: readonly string[]) => {
    await machine.sleep(workMs);
    await persist(machine, () => producer.sendMany(values.map((value) => ({ topic, value }))));
  };
  let isStopped = false;

  const consumer = client.consumer({
    group: 'receipts',
    value: string,
    autoOffsetReset: 'earliest',
    isolationLevel: 'read_committed',
    autoCommit: false,
  });
  consumer.subscribe(TOPICS.input);
  const consuming = (async () => {
    while (!isStopped) {
      const records = (await consumer.poll(200).catch(tolerate)) ?? [];
      if (records.length === 0) continue;
      await write(
        TOPICS.group,
        records.map(({ value }) => String(value)),
      );
      await consumer.commitSync().catch(tolerate);
    }
  })().catch(onError);

  const queue = queueOf(client);
  const worker = queue.work(
    async ({ value }) => {
      if (!value.endsWith(FOLLOW_UP)) await persist(machine, () => queue.add(value + FOLLOW_UP));
      await write(TOPICS.queue, [value]);
    },
    { concurrency: 16, attempts: 1000 },
  );

  const app = streams(machine.client(), { applicationId: 'ledger', commitIntervalMs: 200 });
  app
    .stream(TOPICS.input, { value: string })
    .keyBy((_, key) => `account ${key}`)
    .repartition('by-account')
    .groupByKey()
    .aggregate('counts', count())
    .toStream()
    .to(TOPICS.streams, { value: json<number>() });
  app.run().catch(onError);

  return async () => {
    isStopped = true;
    await Promise.all([consuming.then(() => consumer.close()), worker.close(), app.close()]);
  };
}
