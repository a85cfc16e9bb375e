/** What kafka-go and lag monitors depend on. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { CompressionTypes, Kafka, logLevel } from 'kafkajs';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { offsetsPartitionOf } from '../../../src/core/cluster/metadata/sections/groups.ts';
import { ERROR_CODE } from '../../../src/core/protocol/errors/errors.ts';
import { DescribeGroups } from '../../../src/core/protocol/messages/describe-groups.ts';
import { JoinGroup } from '../../../src/core/protocol/messages/join-group.ts';
import { OffsetDelete } from '../../../src/core/protocol/messages/offset-delete.ts';
import { OffsetFetch } from '../../../src/core/protocol/messages/offset-fetch.ts';
import { ShareGroupHeartbeat } from '../../../src/queues/protocol/messages/share-group-heartbeat.ts';
import { KafkaPeer } from '../../core/server/support/kafka-peer.ts';
import { BUILD_TIMEOUT_MS, hasGo, kafkaGo, readWithKafkaGo } from '../kafka-go/program.ts';
import { hasJava } from '../kafka-jars.ts';
import { hasKcat, run } from '../support.ts';
import { type Brokers, IS_KAFKA, START_TIMEOUT_MS, startBrokers } from './brokers.ts';

const POLL = { timeout: 40_000, interval: 200 };
const OFFSETS = '__consumer_offsets';

describe.skipIf(!hasJava || !hasGo || !hasKcat)(
  'readers (need java, go and kcat)',
  { timeout: 120_000 },
  () => {
    let brokers: Brokers;
    let kafka: Kafka;
    let admin: ReturnType<Kafka['admin']>;
    let peer: KafkaPeer;

    beforeAll(async () => {
      kafkaGo();
      brokers = await startBrokers({
        odradek: { limits: { compactionCheckMs: 100, groupInitialRebalanceDelayMs: 0 } },
        kafka: {
          'log.cleaner.backoff.ms': '100',
          'group.initial.rebalance.delay.ms': '0',
          'offsets.topic.num.partitions': '50',
        },
      });
      const retry = { retries: 20, maxRetryTime: 1_000 };
      kafka = new Kafka({ brokers: [brokers.bootstrap], logLevel: logLevel.NOTHING, retry });
      admin = kafka.admin();
      peer = new KafkaPeer(brokers.bootstrap);
      await admin.createTopics({
        topics: ['old', 'new', 'gone'].map((topic) => ({ topic, numPartitions: 1 })),
      });
      for (const topic of ['old', 'new', 'gone']) await produce(topic, ['k']);
    }, BUILD_TIMEOUT_MS + START_TIMEOUT_MS);

    afterAll(async () => {
      peer?.close();
      await admin?.disconnect();
      await brokers?.stop();
    });

    /** Sends one batch per key. */
    async function produce(topic: string, keys: string[]): Promise<void> {
      const producer = kafka.producer({ idempotent: true });
      await producer.connect();
      for (const key of keys) await producer.send({ topic, messages: [{ key, value: 'v' }] });
      await producer.disconnect();
    }

    const kcat = async (...args: string[]) =>
      (await run('kcat', ['-b', brokers.bootstrap, '-e', '-q', ...args])).stdout;
    const consume = (groupId: string, ...topics: string[]) =>
      kcat('-X', 'auto.offset.reset=earliest', '-G', groupId, ...topics);

    async function deleteOffset(groupId: string, name: string): Promise<number | undefined> {
      const topics = [{ name, partitions: [{ partitionIndex: 0 }] }];
      const response = await peer.call(OffsetDelete, 0, { groupId, topics });
      return response.errorCode || response.topics[0]?.partitions[0]?.errorCode;
    }

    async function createTable(topic: string): Promise<void> {
      const configs = { 'cleanup.policy': 'compact', 'segment.ms': '1', 'min.cleanable.dirty.ratio': '0' };
      const configEntries = Object.entries(configs).map(([name, value]) => ({ name, value }));
      await admin.createTopics({ topics: [{ topic, numPartitions: 1, configEntries }] });
    }

    async function untilCompacted(topic: string, keys: RegExp): Promise<void> {
      let later = 0;
      await expect
        .poll(async () => {
          // Only a later record closes a segment.
          await produce(topic, [`later-${later++}`]);
          return kcat('-C', '-t', topic, '-f', '%k');
        }, POLL)
        .toMatch(keys);
    }

    test('kafka-go reads what compaction leaves of an idempotent producer', async () => {
      await createTable('table');
      await produce('table', [...'abbbbbbbb']);
      await untilCompacted('table', /^ablater/);
      const read = await readWithKafkaGo(brokers.bootstrap, 'table');
      expect(read.slice(0, 3)).toEqual(['0 a', '8 b', '9 later-0']);
    });

    test('kafka-go passes a compressed batch whose last records were compacted', async () => {
      const topic = 'tail';
      await createTable(topic);
      const producer = kafka.producer({ idempotent: true });
      await producer.connect();
      for (const keys of ['abxx', 'x', 'x']) {
        const messages = [...keys].map((key) => ({ key, value: 'v'.repeat(200) }));
        await producer.send({ topic, messages, compression: CompressionTypes.GZIP });
      }
      await producer.disconnect();
      await untilCompacted(topic, /^abxlater/);
      const read = (bytesMax?: number) => readWithKafkaGo(brokers.bootstrap, topic, bytesMax);
      expect((await read()).slice(0, 4)).toEqual(['0 a', '1 b', '5 x', '6 later-0']);
      // On Kafka, it stalls if the next batch does not fit into the response.
      if (!IS_KAFKA) expect(await read(1)).toEqual(await read());
    });

    test('the offsets of a topic that a running kafka-go group has left can be deleted', async () => {
      await consume('moved', 'old');
      const member = spawn(kafkaGo(), ['consume', brokers.bootstrap, 'new', 'moved']);
      onTestFinished(() => void member.kill());
      await once(member.stdout, 'data');
      expect(await deleteOffset('moved', 'new')).toBe(ERROR_CODE.GROUP_SUBSCRIBED_TO_TOPIC);
      expect(await deleteOffset('moved', 'old')).toBe(ERROR_CODE.NONE);
      expect(await admin.fetchOffsets({ groupId: 'moved' })).toMatchObject([{ topic: 'new' }]);
    });

    test.each([
      ['no topics', '0000 00000000 ffffffff', 'NONE'],
      ['a version that it does not fill', '0003 00000001 000161 ffffffff', 'NONE'],
      ['an unknown version and more bytes', '0063 00000001 000161 00000000 7f7f7f', 'NONE'],
      ['a topic that is not UTF-8', '0000 00000001 0001ff ffffffff', 'NONE'],
      ['another negative length for null', '0000 00000001 000161 fffffffe', 'NONE'],
      ['no user data', '0000 00000001 000161', 'GROUP_SUBSCRIBED_TO_TOPIC'],
    ] as const)('OffsetDelete for another topic if a subscription has %s', async (groupId, hex, expected) => {
      const join = {
        groupId,
        sessionTimeoutMs: 120_000,
        rebalanceTimeoutMs: 120_000,
        memberId: '',
        groupInstanceId: null,
        protocolType: 'consumer',
        protocols: [{ name: 'range', metadata: Buffer.from(hex.replaceAll(' ', ''), 'hex') }],
      };
      await expect.poll(() => peer.call(JoinGroup, 3, join), POLL).toMatchObject({ errorCode: 0 });
      expect(await deleteOffset(groupId, 'old')).toBe(ERROR_CODE[expected]);
    });

    test('a monitor sees deleted offsets, topics and groups, and a record at the last offset', async () => {
      const partition = offsetsPartitionOf('watched');
      const read = async () => {
        const text = await kcat('-C', '-t', OFFSETS, '-p', `${partition}`, '-f', '%o,%S,%k;');
        return text
          .split(';')
          .slice(0, -1)
          .map((line) => line.split(','));
      };
      const tombstones = async () =>
        (await read()).flatMap(([, size, key]) => (size === '-1' ? key?.match(/\w+/g)?.join(' ') : []));
      await consume('watched', 'old', 'new', 'gone');
      await expect.poll(() => deleteOffset('watched', 'old'), POLL).toBe(ERROR_CODE.NONE);
      await admin.deleteTopics({ topics: ['gone'] });
      await expect.poll(tombstones, POLL).toEqual(['watched old', 'watched gone']);
      await admin.deleteGroups(['watched']);
      await expect.poll(tombstones, POLL).toEqual(['watched old', 'watched gone', 'watched new', 'watched']);
      const end = (await admin.fetchTopicOffsets(OFFSETS)).find((each) => each.partition === partition);
      expect(Number((await read()).at(-1)?.[0]) + 1).toBe(Number(end?.high));
    });

    test('a share group is listed, but is not a group that kminion can describe', async () => {
      const groupId = 'queue';
      const join = { groupId, memberId: 'm', memberEpoch: 0, rackId: null, subscribedTopicNames: ['old'] };
      await expect.poll(() => peer.call(ShareGroupHeartbeat, 1, join), POLL).toMatchObject({ errorCode: 0 });
      expect((await admin.listGroups()).groups).toContainEqual({ groupId, protocolType: 'share' });
      const described = async (version: number) =>
        (await peer.call(DescribeGroups, version, { groups: [groupId] })).groups;
      expect(await described(5)).toMatchObject([{ errorCode: 0, groupState: 'Dead' }]);
      expect(await described(6)).toMatchObject([{ errorCode: ERROR_CODE.GROUP_ID_NOT_FOUND }]);
      const groups = [{ groupId, memberId: null, memberEpoch: -1, topics: null }];
      const fetched = await peer.call(OffsetFetch, 9, { groups, requireStable: false });
      expect(fetched.groups).toMatchObject([{ errorCode: 0, topics: [] }]);
    });
  },
);
