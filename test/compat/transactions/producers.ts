/** Drives the transactional producers of third-party clients step by step. */
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { Kafka, logLevel, type Transaction } from 'kafkajs';
import { COMPILED_JAVA, QUICK_JVM } from '../../counterparts/java.ts';
import { kafkaClassPath } from '../kafka-jars.ts';

/**
 * `step` runs one command, such as `send TOPIC PARTITION VALUE` (see TransactionalProducer.java), and rejects
 * if it fails.
 */
export interface StepwiseProducer {
  step(...words: (string | number)[]): Promise<void>;
  close(): Promise<void>;
}

export type StartProducer = (bootstrap: string, transactionalId: string) => StepwiseProducer;

export const javaProducer: StartProducer = (...args) =>
  producerProcess(
    COMPILED_JAVA,
    ...QUICK_JVM,
    '-cp',
    kafkaClassPath(),
    'test/compat/TransactionalProducer.java',
    ...args,
  );

export const pythonProducer =
  (python: string): StartProducer =>
  (...args) =>
    producerProcess(python, 'test/compat/members/confluent_kafka_transactions.py', ...args);

/** Wraps a child process that responds to each command line with one line. */
function producerProcess(command: string, ...args: string[]): StepwiseProducer {
  const child = spawn(command, args, { stdio: ['pipe', 'pipe', 'pipe'] });
  const ended = new Promise<void>((resolve) => child.on('close', () => resolve()));
  const waiting: ((response: string) => void)[] = [];
  let errors = '';
  child.stderr.on('data', (chunk) => {
    errors = `${errors}${chunk}`.slice(-10_000);
  });
  createInterface(child.stdout).on('line', (line) => waiting.shift()?.(line));
  void ended.then(() => {
    for (const response of waiting.splice(0)) response(`the producer has ended: ${errors}`);
  });
  return {
    async step(...words) {
      const response = await new Promise<string>((resolve) => {
        waiting.push(resolve);
        child.stdin.write(`${words.join(' ')}\n`);
      });
      if (response !== 'ok') throw new Error(`${words.join(' ')}: ${response}`);
    },
    async close() {
      child.stdin.end();
      await ended;
    },
  };
}

export const kafkajsProducer: StartProducer = (bootstrap, transactionalId) => {
  const kafka = new Kafka({
    brokers: bootstrap.split(','),
    logLevel: logLevel.NOTHING,
    retry: { retries: 20 },
  });
  const producer = kafka.producer({ transactionalId, idempotent: true, maxInFlightRequests: 1 });
  let transaction: Transaction | undefined;
  return {
    async step(name, ...words) {
      const [first = '', second = '', third = '', fourth = ''] = words.map(String);
      if (name === 'init') await producer.connect();
      else if (name === 'begin') transaction = await producer.transaction();
      else if (name === 'commit') await transaction?.commit();
      else if (name === 'abort') await transaction?.abort();
      else if (name === 'send')
        await transaction?.send({ topic: first, messages: [{ partition: Number(second), value: third }] });
      else
        await transaction?.sendOffsets({
          consumerGroupId: first,
          topics: [{ topic: second, partitions: [{ partition: Number(third), offset: fourth }] }],
        });
    },
    close: () => producer.disconnect(),
  };
};
