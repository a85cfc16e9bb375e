/** A simulated cluster with the topics `in` and `out`, and an application that reads `in`. */

import { vi } from 'vitest';
import type { ConsumerOptions } from '../../../../src/core/client/consumer/options.ts';
import { string } from '../../../../src/core/client/serde.ts';
import { sleep } from '../../../../src/core/platform/time/retry.ts';
import { simulated } from '../support/simulated.ts';

export const IN = { topic: 'in', partition: 0 };
export const range = (end: number, start = 0) => Array.from({ length: end - start }, (_, i) => start + i);
export const NEVER = new Promise<never>(() => {});

/** Record `i` has the value `i`, and is in partition `i % partitions`. */
export async function scene(
  count: number,
  { partitions = 1, keyOf = (i: number) => `k${i}`, nodes = 1 as 1 | 3 } = {},
) {
  const sim = await simulated(nodes, 1, { topicDefaults: { replicationFactor: nodes } });
  const { run, wait } = sim;
  const setup = sim.program('setup').client;
  const admin = setup.admin();
  await run(
    admin.createTopics(['in', 'out'].map((name) => ({ name, partitions: name === 'in' ? partitions : 1 }))),
  );
  const writer = setup.producer();
  const write = (values: number[]) =>
    run(
      writer.sendMany(
        values.map((i) => ({ topic: 'in', partition: i % partitions, key: keyOf(i), value: `${i}` })),
      ),
    );
  await write(range(count));

  const app = (name: string, options: Omit<ConsumerOptions, 'key' | 'value'> = {}) => {
    const { client, machine, warnings, page } = sim.program(name, undefined, 2027);
    const consumer = client.consumer({ group: 'g', key: string, value: string, ...options });
    return {
      client,
      machine,
      page,
      consumer,
      messages: () => warnings.map(({ message }) => message),
      sleep: (delayMs: number) => sleep(machine.platform.timers, delayMs),
    };
  };
  /** Lets a call of `run` work, and returns an object that gets its outcome. */
  const start = async (running: Promise<void>, durationMs = 3_000) => {
    const result: { outcome?: unknown } = {};
    running.then(
      () => (result.outcome = 'resolved'),
      (error) => (result.outcome = error),
    );
    await vi.dynamicImportSettled();
    await wait(durationMs);
    return result;
  };
  const read = async (topic: string) => {
    const reader = setup.consumer({
      key: string,
      value: string,
      from: 'earliest',
      isolationLevel: 'read_committed',
    });
    const all = async () => {
      const records = [];
      await reader.assign(topic);
      for await (const record of reader.untilEnd()) records.push(record);
      await reader.close();
      return records;
    };
    await wait(500);
    return run(all());
  };
  const output = async (topic = 'out') => (await read(topic)).map(({ value }) => Number(value));
  const committed = async (partition = 0) =>
    (await run(admin.fetchOffsets('g'))).find((each) => each.partition === partition)?.offset;
  return { ...sim, setup, admin, writer, write, app, start, read, output, committed };
}

export const sorted = (values: readonly number[]) => values.toSorted((a, b) => a - b);
