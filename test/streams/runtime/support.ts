/** Runs instances of a stream processing application against real nodes in virtual time. */

import { expect } from 'vitest';
import { string } from '../../../src/client/index.ts';
import type { NodeConfigInput } from '../../../src/core/server/config/config.ts';
import {
  count,
  type QueryHandler,
  type QueryTransport,
  type StreamsApp,
  type StreamsOptions,
  streams,
} from '../../../src/streams/index.ts';
import { simulated } from '../../core/client/support/simulated.ts';

export const counting = (app: StreamsApp): void => {
  app.stream('in').groupByKey().aggregate('counts', count()).to('out');
};

export const KEYS = [...'abcdefgh'];
export const each = (value: unknown): Record<string, unknown> =>
  Object.fromEntries(KEYS.map((key) => [key, value]));

export async function setUp(
  topics: Record<string, number> = { in: 2, out: 1 },
  nodes: 1 | 3 = 1,
  config: Partial<NodeConfigInput> = {},
) {
  const sim = await simulated(nodes, 1, {
    topicDefaults: { replicationFactor: nodes, minInsyncReplicas: 1 },
    ...config,
  });
  const { world, program, run } = sim;
  const { client } = program('test');
  const admin = client.admin();
  const producer = client.producer();
  await run(
    admin.createTopics(
      Object.entries(topics).map(([name, partitions]) => ({
        name,
        partitions,
        configs: name === 'out' ? { 'retention.ms': -1 } : {},
      })),
    ),
  );
  const until = async (condition: () => boolean, withinMs = 30_000) =>
    expect(await world.runUntil(condition, withinMs)).toBe(true);

  const handlers: QueryHandler[] = [];
  const queries: QueryTransport = {
    listen: async (handler) => ({
      endpoint: { host: 'instance', port: handlers.push(handler) },
      send: async ({ port }, request) => handlers[port - 1].respond(request),
      close: async () => {},
    }),
  };

  let instances = 0;
  const launch = (build = counting, options: Partial<StreamsOptions> = {}, edition?: number) => {
    const process = program(`instance-${instances++}`, undefined, edition);
    const app = streams(process.client, { applicationId: 'app', queries, ...options });
    build(app);
    const ended = app.run().catch((error: unknown) => error);
    const running = () => app.metrics().tasks.filter(({ lag }) => lag !== undefined).length;
    /** Waits for a condition, and throws the application's error if it stops first. */
    const reaches = async (condition: () => boolean, withinMs?: number) => {
      await until(() => condition() || app.closed, withinMs);
      if (app.closed) throw await ended;
    };
    return {
      ...process,
      app,
      reaches,
      runs: (tasks: number) => reaches(() => running() === tasks),
      processed: (records: number, withinMs?: number) =>
        reaches(() => app.metrics().recordsProcessed >= records, withinMs),
      failure: () => world.settle(ended, 60_000),
      stop: async () => expect(await run(app.close().then(() => ended))).toBeUndefined(),
    };
  };

  const send = (keys = KEYS, value: unknown = 1, topic = 'in') =>
    run(producer.sendMany(keys.map((key) => ({ topic, key, value: JSON.stringify(value) }))));
  const read = async (topic = 'out') => {
    await sim.wait(50);
    const consumer = client.consumer({
      from: 'earliest',
      key: string,
      value: string,
      isolationLevel: 'read_committed',
    });
    const collect = async () => {
      await consumer.assign(topic);
      const records = [];
      for await (const record of consumer.untilEnd()) records.push(record);
      await consumer.close();
      return records;
    };
    return run(collect());
  };
  const table = async () =>
    Object.fromEntries((await read()).map(({ key, value }) => [key, JSON.parse(value ?? 'null')]));
  return { ...sim, client, admin, producer, handlers, until, launch, send, read, table };
}
