/** Share consumers that work in batches, or that close when a record fails. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Kafka, logLevel, Partitioners } from 'kafkajs';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { QUICK_JVM } from '../../counterparts/java.ts';
import type { Settings } from '../../counterparts/properties.ts';
import { pythonWith } from '../client-packages.ts';
import { hasJava, kafkaClassPath } from '../kafka-jars.ts';
import { ShareMembers } from '../share/share-members.ts';
import { run } from '../support.ts';
import { type Brokers, IS_KAFKA, START_TIMEOUT_MS, startBrokers } from './brokers.ts';

const python = pythonWith('confluent-kafka', '2.16.2', 'confluent_kafka');
const LIMIT = 'share.delivery.count.limit';
const NO_BACKOFF: Settings = IS_KAFKA ? {} : { 'share.retry.backoff.ms': '0' };
const DRAIN_MS_MAX = 20_000;

describe.runIf(hasJava)('share groups', () => {
  let brokers: Brokers;
  let topics = 0;
  beforeAll(async () => {
    // Kafka assigns partitions with the second heartbeat.
    const kafka = {
      'group.share.min.heartbeat.interval.ms': '500',
      'group.share.heartbeat.interval.ms': '500',
    };
    brokers = await startBrokers({ kafka });
  }, START_TIMEOUT_MS);
  afterAll(() => brokers?.stop());

  const kafkajs = () => new Kafka({ brokers: [brokers.bootstrap], logLevel: logLevel.NOTHING });

  async function createTopic(topic: string, ...args: string[]): Promise<void> {
    await brokers.tools.run('org.apache.kafka.tools.TopicCommand', '--create', '--topic', topic, ...args);
  }

  /** Creates a topic with these record batches, and configures the share group of the same name. */
  async function prepare(batches: readonly string[][], configs: Settings): Promise<string> {
    const topic = `rows-${topics++}`;
    await createTopic(topic, '--partitions', '1');
    const pairs = Object.entries({ 'share.auto.offset.reset': 'earliest', ...configs });
    const args = ['--alter', '--group', topic, '--add-config', pairs.map((pair) => pair.join('=')).join(',')];
    await brokers.tools.run('org.apache.kafka.tools.ConfigCommand', ...args);
    const producer = kafkajs().producer({ createPartitioner: Partitioners.DefaultPartitioner });
    await producer.connect();
    for (const batch of batches) await producer.send({ topic, messages: batch.map((value) => ({ value })) });
    await producer.disconnect();
    return topic;
  }

  interface Case {
    readonly name: string;
    readonly configs?: Settings;
    readonly settings?: Settings;
    readonly bad?: readonly number[];
    readonly batches?: number;
    readonly consumers?: number;
    readonly isSkipped?: boolean;
  }

  for (const [language, isAvailable, start] of [
    ['Java', true, () => ShareMembers.java()],
    ['Python', python !== undefined, () => ShareMembers.python(python ?? '')],
  ] as const) {
    describe.runIf(isAvailable)(
      `a ${language} consumer that releases whole polls stores all good records`,
      () => {
        let members: ShareMembers;
        beforeAll(() => {
          members = start();
        });
        afterAll(() => members?.kill());

        const cases: Case[] = [
          { name: 'without a backoff' },
          { name: 'with the default backoff', configs: { [LIMIT]: '3' }, isSkipped: language !== 'Java' },
          {
            name: 'with several consumers, bad records and batches',
            consumers: 2,
            bad: [3, 4, 77],
            batches: 5,
          },
          // Kafka isolates no record if the limit is 2.
          { name: 'with two attempts', configs: { ...NO_BACKOFF, [LIMIT]: '2' }, isSkipped: IS_KAFKA },
          {
            name: 'with record_limit',
            settings: { 'share.acquire.mode': 'record_limit', 'max.poll.records': '30' },
            isSkipped: language !== 'Java',
          },
        ];
        for (const each of cases.filter(({ isSkipped }) => !isSkipped))
          test(each.name, async () => {
            const { configs = NO_BACKOFF, settings, bad = [37], batches = 1, consumers = 1 } = each;
            const values = Array.from(
              { length: 100 },
              (_, n) => `${bad.includes(n) ? 'bad' : 'good'} row ${n}`,
            );
            const good = values.filter((value) => value.startsWith('good'));
            const size = values.length / batches;
            const topic = await prepare(
              Array.from({ length: batches }, (_, i) => values.slice(i * size, (i + 1) * size)),
              configs,
            );
            const group = [];
            while (group.length < consumers)
              group.push(await members.join(brokers.bootstrap, topic, settings));
            const stored: string[] = [];
            const lastPolls: number[] = [];
            const isOver = () => stored.length >= good.length && lastPolls.length >= bad.length;
            for (const endMs = performance.now() + DRAIN_MS_MAX; !isOver() && performance.now() < endMs;)
              for (const member of group) {
                const polled = await member.poll();
                if (polled.length === 0) continue;
                const failed = polled.filter(({ value }) => value.startsWith('bad'));
                if (failed.length === 0) stored.push(...polled.map(({ value }) => value));
                if (failed.some(({ count }) => count === Number(configs[LIMIT] ?? 5)))
                  lastPolls.push(polled.length);
                expect(await member.commit(failed.length > 0 ? 'RELEASE' : 'ACCEPT')).toEqual([]);
              }
            expect(stored.sort()).toEqual(good.sort());
            expect(lastPolls).toEqual(bad.map(() => 1));
            for (const member of group) await member.close();
          });
      },
    );
  }

  /** Returns the guide's example in this language for the group and topic `name`. */
  function example(language: string, name: string): string {
    const guide = readFileSync('docs/guides/share-groups.md', 'utf8');
    const [, code = ''] = new RegExp(`\`\`\`${language}\n(.*?)\`\`\``, 's').exec(guide) ?? [];
    return code.replace(/127\.0\.0\.1:9091[^"]*/, brokers.bootstrap).replaceAll('emails', name);
  }

  /** Each program prints the values that it processes, and starts the example again when it fails. */
  const programs = {
    python: (code: string) => {
      const script = `import os
def send(value):
    print(value.decode(), flush=True)
    if value == b"bad": raise ValueError()
    if value == b"last": os._exit(0)
for start in range(7):
    try:
${code.replace(/^/gm, '        ')}
    except ValueError: pass`;
      return run(python ?? '', ['-c', script]);
    },
    java: (code: string) => {
      const directory = mkdtempSync(join(tmpdir(), 'odradek-guide-'));
      onTestFinished(() => rmSync(directory, { recursive: true }));
      const file = join(directory, 'Guide.java');
      writeFileSync(
        file,
        `import java.io.IOException; import java.time.Duration; import java.util.*;
        import org.apache.kafka.clients.consumer.*; import org.apache.kafka.common.serialization.*;
        public class Guide {
          static void send(String value) throws IOException {
            System.out.println(value);
            if (value.equals("bad")) throw new ArithmeticException();
            if (value.equals("last")) System.exit(0);
          }
          public static void main(String[] args) {
            for (int start = 0; start < 7; start++) try { ${code} } catch (ArithmeticException error) {}
          }
        }`,
      );
      return run('java', [...QUICK_JVM, '-cp', kafkaClassPath(), file]);
    },
  };

  for (const language of python ? (['java', 'python'] as const) : (['java'] as const))
    test(`the guide's ${language} loop gives up only the record on which it keeps failing`, async () => {
      const dead = `dlq.${language}`;
      if (!IS_KAFKA)
        await createTopic(dead, '--partitions', '1', '--config', 'errors.deadletterqueue.group.enable=true');
      const configs: Settings = IS_KAFKA ? {} : { 'errors.deadletterqueue.topic.name': dead };
      const topic = await prepare([['first', 'bad', 'next', 'last']], configs);
      const { stdout } = await programs[language](example(language, topic));
      expect(stdout.trim().split('\n')).toEqual(['first', ...new Array(5).fill('bad'), 'next', 'last']);
      if (IS_KAFKA) return;
      const args = `--topic ${dead} --from-beginning --isolation-level read_committed --max-messages 1`;
      const letters = await brokers.tools.run(
        'org.apache.kafka.tools.consumer.ConsoleConsumer',
        ...args.split(' '),
      );
      expect(letters).toMatch(/^bad$/m);
    });
});
