/** A `for await` loop skips most of its steps while only pushed records arrive. Anything else must still reach it. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { Fetcher } from '../../src/core/client/consumer/fetcher.ts';
import { string } from '../../src/core/client/serde.ts';
import { simulated } from '../core/client/support/simulated.ts';

const topic = 'events';
const partition = { topic, partition: 0 };

async function caughtUp() {
  const { program, run, wait, follow } = await simulated(1);
  const { client } = program('reader');
  const writer = program('writer').client;
  const create = () => run(writer.admin().createTopic({ name: topic, partitions: 1, replicationFactor: 1 }));
  await create();
  const consumer = client.consumer({ value: string, maxPartitionFetchBytes: 2000 });
  await run(consumer.assign(topic));
  const values = follow(consumer);
  const producer = writer.producer();
  const send = async (...sent: string[]) => {
    for (const value of sent) {
      await run(producer.send({ topic, value }));
      await wait(100);
    }
  };
  await wait(2000);
  return { consumer, writer, values, create, send, run, wait };
}

test('pushed records cause no search for requests, until credit is due', async () => {
  const { send, values } = await caughtUp();
  const pump = vi.spyOn(Fetcher.prototype, 'pump');
  onTestFinished(() => pump.mockRestore());
  const sent = Array.from({ length: 100 }, (_, index) => `${index}`);
  await send(...sent.slice(0, 5));
  expect(values).toHaveLength(5);
  expect(pump).not.toHaveBeenCalled();
  await send(...sent.slice(5));
  expect(values).toEqual(sent);
});

test('a waiting loop follows pause, resume and seek', async () => {
  const { consumer, send, values, wait } = await caughtUp();
  await send('a');
  consumer.pause([partition]);
  await send('b');
  expect(values).toEqual(['a']);
  consumer.resume([partition]);
  await wait(1000);
  consumer.seek({ ...partition, offset: 1 });
  await send('c');
  expect(values).toEqual(['a', 'b', 'b', 'c']);
});

test('a waiting loop follows a recreated topic', async () => {
  const { writer, create, send, values, run, wait } = await caughtUp();
  await send('old');
  await run(writer.admin().deleteTopics([topic]));
  await create();
  await wait(3000);
  await send('new');
  await wait(3000);
  expect(values).toEqual(['old', 'new']);
});
