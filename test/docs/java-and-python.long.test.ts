/** Runs the programs of java-and-python.md as written, and exchanges records between them and the Odradek client. */

import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { avro } from '../../src/schemas/serdes/index.ts';
import { pythonWith } from '../compat/client-packages.ts';
import { hasJava, kafkaClassPath, kafkaVersion } from '../compat/kafka-jars.ts';
import { QUICK_JVM } from '../counterparts/java.ts';
import { block, blocksOf, scratchDirectory, shop } from './guide-examples.ts';

const GUIDE = 'java-and-python';
const confluentKafka = pythonWith(
  'confluent-kafka[avro,json,protobuf]',
  '2.16.2',
  'confluent_kafka.schema_registry.avro',
);
const kafkaPython = pythonWith('kafka-python', '3.0.13', 'kafka');

/** Starts a cluster, and creates the topic with the guide's command. */
async function setUp() {
  const { cluster, own, shell } = await shop(0);
  await own.admin().deleteTopics(['orders']);
  await shell(block(GUIDE, 'Use Java and Python').replace('npx ', ''));
  const registry = `${cluster.node(1).url.replace('ws', 'http')}/registry`;
  const directory = scratchDirectory();

  const start = (heading: string, name: string, command: string, args: readonly string[]) => {
    const file = join(directory, name);
    const source = block(GUIDE, heading)
      .replace('127.0.0.1:9092', cluster.kafkaBootstrap)
      .replace('http://127.0.0.1:8081', registry);
    writeFileSync(file, source);
    const done = promisify(execFile)(command, [...args, file]);
    // The test awaits the result later.
    done.catch(() => {});
    onTestFinished(() => void done.child.kill('SIGKILL'));
    let output = '';
    done.child.stdout?.on('data', (chunk) => {
      output += chunk;
    });
    return { done, output: () => output, kill: (signal: NodeJS.Signals) => done.child.kill(signal) };
  };
  const java = (heading: string, name: string) =>
    start(heading, name, 'java', [...QUICK_JVM, '-cp', kafkaClassPath()]);
  const python = (heading: string, interpreter = confluentKafka) =>
    start(heading, 'example.py', String(interpreter), ['-u']);

  const order = (amount: number) =>
    own.producer().send({ topic: 'orders', key: 'ada', value: JSON.stringify({ amount }) });
  const committed = async (partition: number) =>
    (await own.admin().fetchOffsets('billing')).find((each) => each.partition === partition)?.offset;
  const members = async () => (await own.admin().describeGroups(['billing']))[0].members;
  return { own, registry, java, python, order, committed, members };
}

test('this file runs every example of the guide, with the version that the guide names', () => {
  expect(blocksOf(GUIDE)).toHaveLength(7);
  expect(kafkaVersion).toBe('4.4.0');
});

test.skipIf(!hasJava)('Java uses the same partition for a key, and commits what it has read', async () => {
  const { java, order, committed, members } = await setUp();
  const { partition } = await order(7);
  expect((await java('Produce in Java', 'Shop.java').done).stdout).toBe(`order at ${partition}:1\n`);

  const billing = java('Consume in Java', 'Billing.java');
  await expect.poll(billing.output).toBe('ada {"amount":7}\nada {"amount":40}\n');
  billing.kill('SIGTERM');
  await expect(billing.done).rejects.toMatchObject({ code: 143, stderr: '' });
  expect([await committed(partition), await members()]).toEqual([2, []]);
});

test.skipIf(!confluentKafka)(
  'Python uses the same partition for a key, and commits what it has read',
  async () => {
    const { python, order, committed, members } = await setUp();
    const { partition } = await order(7);
    expect((await python('Produce in Python').done).stdout).toBe(`order at ${partition}:1\n`);

    const billing = python('Consume in Python');
    await expect.poll(() => committed(partition)).toBe(2);
    billing.kill('SIGINT');
    expect((await billing.done).stdout).toBe('ada owes 7\nada owes 40\n');
    expect(await members()).toEqual([]);
  },
);

test.skipIf(!confluentKafka)(
  'Python and the Odradek client both read the Avro record of Python',
  async () => {
    const { own, registry, python } = await setUp();
    expect((await python('Avro in Python').done).stdout).toBe("{'to': 'Ada', 'cents': 4000}\n");
    const consumer = own.consumer({ from: 'earliest', value: avro({ registry }) });
    await consumer.assign('bills');
    expect(await consumer.poll(30_000)).toMatchObject([{ value: { to: 'Ada', cents: 4000 } }]);
  },
);

test.skipIf(!kafkaPython)('kafka-python reads the orders', async () => {
  const { python, order } = await setUp();
  await order(7);
  await expect.poll(python('kafka-python', kafkaPython).output).toBe('{"amount":7}\n');
});
