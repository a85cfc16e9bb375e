import * as fc from 'fast-check';
import { beforeEach, describe, expect, it } from 'vitest';
import { OFFSETS_TOPIC_ID, OFFSETS_TOPIC_NAME } from '../../../../src/core/cluster/metadata/offsets-topic.ts';
import type { MetadataRecord } from '../../../../src/core/cluster/metadata/records.ts';
import { decodeSnapshot, encodeSnapshot } from '../../../../src/core/cluster/metadata/snapshot.ts';
import { ZERO_UUID } from '../../../../src/core/protocol/bytes/uuid.ts';
import { ERROR_CODE } from '../../../../src/core/protocol/errors/errors.ts';
import { Fetch } from '../../../../src/core/protocol/messages/fetch.ts';
import { ListOffsets } from '../../../../src/core/protocol/messages/list-offsets.ts';
import { Metadata } from '../../../../src/core/protocol/messages/metadata.ts';
import { Produce } from '../../../../src/core/protocol/messages/produce.ts';
import { ATTRIBUTE, verifyBatch } from '../../../../src/core/protocol/records/record-batch.ts';
import { decodeRecords } from '../../../../src/core/protocol/records/record-decoder.ts';
import { REFRESH_MS } from '../../../../src/core/server/apis/offsets-topic/log.ts';
import { commitRecord } from '../../../../src/core/server/apis/offsets-topic/records.ts';
import { EMPTY_IMAGE } from '../../../../src/node/metadata.ts';
import { ask, batchOfMagic, resetWorld, TOPIC, world } from './support/fake-broker.ts';

/** Both group ids hash to `PARTITION` of `__consumer_offsets`. */
const GROUPS = ['', 'polygenelubricants'];
const PARTITION = 0;

beforeEach(() => {
  resetWorld();
  apply({ type: 'CatalogueLevel', level: 4 });
});

function apply(...records: MetadataRecord[]): void {
  world.image = world.image.apply(records, world.image.index + 1);
}

/** Replaces the image as a restart from a snapshot would. */
function restart(): void {
  const { image } = world;
  world.image = decodeSnapshot(
    new Uint8Array(Buffer.concat([...encodeSnapshot(image)])),
    image.index,
    EMPTY_IMAGE,
  );
  expect(world.image.offsetTombstones.toJS()).toEqual(image.offsetTombstones.toJS());
}

function commit(groupId: string, partition: number, offset: number): void {
  const committed = {
    topicId: TOPIC,
    partition,
    offset,
    leaderEpoch: 4,
    metadata: 'm',
    commitTimestampMs: offset,
  };
  apply({ type: 'GroupOffsets', groupId, commits: [committed] });
}

async function fetch(fetchOffset: number, { partition = PARTITION, maxBytes = 10_000 } = {}) {
  const position = { currentLeaderEpoch: -1, fetchOffset, lastFetchedEpoch: -1, logStartOffset: -1 };
  const partitions = [{ partition, ...position, partitionMaxBytes: maxBytes }];
  const response = await ask(Fetch, {
    replicaState: { replicaId: -1, replicaEpoch: -1 },
    maxWaitMs: 0,
    minBytes: 1,
    maxBytes,
    isolationLevel: 0,
    rackId: '',
    topics: [{ topic: OFFSETS_TOPIC_NAME, topicId: ZERO_UUID, partitions }],
  });
  const [answer] = response.responses[0]?.partitions ?? [];
  if (!answer) throw new Error('no answer');
  return answer;
}

/** Reads like a consumer. Returns the commits and the position after them. */
async function readFrom(position: number, maxBytes?: number) {
  const { records, highWatermark } = await fetch(position, maxBytes === undefined ? {} : { maxBytes });
  const seen: { offset: number; key: string; value: string }[] = [];
  let next = position;
  for (const batch of records) {
    const header = verifyBatch(batch);
    for (const { offset, key, value } of decodeRecords(batch)) {
      seen.push({
        offset,
        key: Buffer.from(key ?? []).toString('hex'),
        value: Buffer.from(value ?? []).toString('hex'),
      });
      next = offset + 1;
    }
    expect(header.attributes & ATTRIBUTE.control).toBe(0);
    expect(header.baseOffset).toBeGreaterThanOrEqual(position);
  }
  return { seen, next, highWatermark };
}

describe('__consumer_offsets', () => {
  it('encodes commits exactly like Apache Kafka 4.3.1', () => {
    const committed = {
      offset: 42,
      leaderEpoch: 7,
      metadata: 'meta',
      commitTimestampMs: 1.7e12,
      logOffset: 0,
    };
    const record = commitRecord({
      groupId: 'group-ü',
      topic: 'topic',
      partition: 3,
      committed,
      topicId: OFFSETS_TOPIC_ID,
    });
    const hex = (bytes: Uint8Array | null) => Buffer.from(bytes ?? []).toString('hex');
    expect(hex(record.key)).toBe('0001000867726f75702dc3bc0005746f70696300000003');
    expect(hex(record.value)).toBe(
      '0004000000000000002a00000007056d6574610000018bcfe56800010010636f6e73756d65725f6f666673657473',
    );
  });

  it("encodes a group's state exactly like Apache Kafka 4.3.1 once it has committed", async () => {
    const groupId = 'polygenelubricants';
    const generation = (epoch: number): MetadataRecord => ({
      type: 'Group',
      groupId,
      groupEpoch: epoch,
      assignmentEpoch: epoch,
      assignorName: 'range',
      emptySinceMs: -1,
      classic: { protocolType: 'consumer', protocolName: 'range', leaderId: 'm-1' },
    });
    const protocols = [{ name: 'range', metadata: new Uint8Array([1, 2]) }];
    apply(generation(7), {
      type: 'GroupMember',
      groupId,
      memberId: 'm-1',
      memberEpoch: 7,
      previousMemberEpoch: -1,

      instanceId: null,
      rackId: null,
      clientId: 'c',
      clientHost: '/10.0.0.1',
      subscribedTopicNames: ['t'],
      rebalanceTimeoutMs: 60_000,
      sessionTimeoutMs: 45_000,
      serverAssignor: null,
      assignedPartitions: [],
      partitionsPendingRevocation: [],
      subscribedTopicRegex: null,
      classic: { protocols, assignment: new Uint8Array([3]) },
    });
    const key = '00020012706f6c7967656e656c7562726963616e7473';
    const value =
      '00030008636f6e73756d657200000007000572616e676500036d2d31ffffffffffffffff0000000100036d2d31ffff' +
      '00016300092f31302e302e302e310000ea600000afc80000000201020000000103';
    commit(groupId, 0, 1);
    expect((await readFrom(0)).seen).toHaveLength(1);
    commit(groupId, 0, 2);
    world.time.nowMs += REFRESH_MS;
    const { seen } = await readFrom(0);
    expect(seen).toMatchObject([{ offset: 0, key, value }, { offset: 1 }]);
  });

  it('shows a reader the newest commits in order, and each later one once', async () => {
    const step = fc.oneof(
      { weight: 4, arbitrary: fc.tuple(fc.constant('commit'), fc.nat(1), fc.nat(3)) },
      {
        weight: 2,
        arbitrary: fc.tuple(fc.constant('read'), fc.constantFrom(1, 200, 10_000), fc.constant(0)),
      },
      { weight: 1, arbitrary: fc.tuple(fc.constant('remove'), fc.nat(1), fc.nat(3)) },
    );
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), async (steps) => {
        resetWorld();
        apply({ type: 'CatalogueLevel', level: 4 });
        const view = new Map<string, string>();
        const offsets = new Set<number>();
        let position = 0;
        const read = async (maxBytes?: number) => {
          world.time.nowMs += REFRESH_MS;
          const { seen, next, highWatermark } = await readFrom(position, maxBytes);
          for (const { offset, key, value } of seen) {
            expect(offsets.has(offset)).toBe(false);
            offsets.add(offset);
            view.set(key, value);
          }
          expect(next > position || next === highWatermark).toBe(true);
          position = next;
          return highWatermark;
        };
        let committed = 0;
        for (const [kind, a, b] of steps) {
          const groupId = GROUPS[a] ?? '';
          if (kind === 'commit') commit(groupId, b, ++committed);
          else if (kind === 'read') await read(a);
          else apply({ type: 'RemoveGroupOffsets', groupId, topicId: TOPIC, partition: b });
        }
        while (position < (await read()));
        const whole = new Map((await readFrom(0)).seen.map(({ key, value }) => [key, value]));
        // The consumer's view may also contain commits that have since been deleted.
        for (const [key, value] of whole) if (value !== '') expect(view.get(key)).toBe(value);
        expect(position).toBe(committed);
      }),
      { numRuns: 200 },
    );
  });

  it('shows a reader every deletion from feature level 24 on', async () => {
    const kinds = fc.constantFrom('commit', 'commit', 'join', 'read', 'offset', 'group', 'restart');
    const steps = fc.array(fc.tuple(kinds, fc.constantFrom(...GROUPS), fc.nat(2)), {
      maxLength: 50,
      size: 'max',
    });
    await fc.assert(
      fc.property(steps, fc.boolean(), async (steps, removesTopic) => {
        resetWorld();
        apply({ type: 'CatalogueLevel', level: 24 });
        const commits = new Set<string>();
        let position = 0;
        const read = async (maxBytes?: number) => {
          world.time.nowMs += REFRESH_MS;
          const { seen, highWatermark } = await readFrom(position, maxBytes);
          for (const { offset, key, value } of seen) {
            expect(offset).toBeGreaterThanOrEqual(position);
            position = offset + 1;
            if (value === '') commits.delete(key);
            else if (key.startsWith('0001')) commits.add(key);
          }
          return position < highWatermark;
        };
        const joined = {
          groupEpoch: 1,
          assignmentEpoch: 1,
          assignorName: '',
          emptySinceMs: -1,
          classic: null,
        };
        for (const [kind, groupId, partition] of steps) {
          if (kind === 'commit') commit(groupId, partition, 1);
          else if (kind === 'join') apply({ type: 'Group', groupId, ...joined });
          else if (kind === 'read') await read(1 + 200 * partition);
          else if (kind === 'offset')
            apply({ type: 'RemoveGroupOffsets', groupId, topicId: TOPIC, partition });
          else if (kind === 'group') apply({ type: 'RemoveGroup', groupId });
          else restart();
        }
        if (removesTopic) apply({ type: 'RemoveTopic', topicId: TOPIC });
        while (await read());
        const stored = GROUPS.flatMap((id) => [...(world.image.groups.get(id)?.offsets.get(TOPIC) ?? [])]);
        expect(commits.size).toBe(stored.length);
      }),
      { numRuns: 50 },
    );
  });

  it('retains the tombstones of a large group, but not those of all time', async () => {
    apply({ type: 'CatalogueLevel', level: 24 });
    const read = async () => {
      restart();
      world.time.nowMs += REFRESH_MS;
      return (await readFrom(0, 2 ** 20)).seen;
    };
    const partitions = Array.from({ length: 3_000 }, (_, partition) => partition);
    for (const partition of partitions) commit('', partition, 1);
    for (const partition of partitions)
      apply({ type: 'RemoveGroupOffsets', groupId: '', topicId: TOPIC, partition });
    expect(await read()).toHaveLength(3_000);
    for (let i = 0; i < 1_500; i++) {
      commit('', 0, 1);
      apply({ type: 'RemoveGroup', groupId: '' });
    }
    expect((await read()).length).toBeLessThan(2_000);
  });

  it('ends with a record after a deletion below feature level 24', async () => {
    apply({ type: 'CatalogueLevel', level: 23 });
    for (const offset of [1, 2]) commit('', 0, offset);
    apply({ type: 'RemoveGroup', groupId: '' });
    expect(await readFrom(0)).toMatchObject({ seen: [{ offset: 1, value: '' }], highWatermark: 2 });
  });

  it('lists its start and end offsets, and finds a commit by timestamp', async () => {
    for (const offset of [10, 30, 20]) commit('', offset, offset);
    const at = async (timestamp: number) => {
      const partitions = [{ partitionIndex: PARTITION, currentLeaderEpoch: -1, timestamp }];
      const topics = [{ name: OFFSETS_TOPIC_NAME, partitions }];
      const listed = await ask(ListOffsets, { replicaId: -1, isolationLevel: 0, topics });
      return listed.topics[0]?.partitions[0]?.offset;
    };
    expect(await Promise.all([-1, -2, -3, 11, 31].map(at))).toEqual([3, 0, 1, 1, -1]);
  });

  it('is an internal topic of 50 partitions, and every broker leads some', async () => {
    const { topics } = await ask(Metadata, { topics: null, allowAutoTopicCreation: false });
    const [found] = topics.filter(({ isInternal }) => isInternal);
    expect(found).toMatchObject({ name: OFFSETS_TOPIC_NAME, topicId: OFFSETS_TOPIC_ID, errorCode: 0 });
    expect(found?.partitions).toHaveLength(50);
    expect(new Set(found?.partitions.map(({ leaderId }) => leaderId))).toEqual(new Set([1, 2]));
  });

  it('waits for the next commit', async () => {
    const position = { currentLeaderEpoch: -1, fetchOffset: 0, lastFetchedEpoch: -1, logStartOffset: -1 };
    const partitions = [{ partition: PARTITION, ...position, partitionMaxBytes: 1_000 }];
    const { fetch: read } = world.context.replicas;
    // The fake replicas wait for `maxWaitMs` and return no records.
    world.context.replicas.fetch = async (request) => {
      await new Promise<void>((resolve) => world.time.set(request.maxWaitMs, resolve));
      return read(request);
    };
    const answer = ask(Fetch, {
      replicaState: { replicaId: -1, replicaEpoch: -1 },
      maxWaitMs: 10 * REFRESH_MS,
      minBytes: 1,
      maxBytes: 1_000,
      isolationLevel: 0,
      rackId: '',
      topics: [{ topicId: OFFSETS_TOPIC_ID, partitions }],
    });
    await world.time.pass(2 * REFRESH_MS);
    commit('', 0, 5);
    const startMs = world.time.nowMs;
    await world.time.pass(2 * REFRESH_MS);
    const { responses } = await answer;
    expect(responses[0]?.partitions[0]?.records).toHaveLength(1);
    expect(world.time.nowMs - startMs).toBe(2 * REFRESH_MS);
  });

  it('rejects writes, negative offsets and unknown partitions', async () => {
    const partitionData = [{ index: 0, records: [batchOfMagic(2)] }];
    const topicData = [{ name: OFFSETS_TOPIC_NAME, topicId: ZERO_UUID, partitionData }];
    const { responses } = await ask(Produce, { transactionalId: null, acks: -1, timeoutMs: 1, topicData });
    const rejected = { errorCode: ERROR_CODE.INVALID_TOPIC_EXCEPTION };
    expect(responses[0]?.partitionResponses[0]).toMatchObject(rejected);
    expect(await fetch(-1)).toMatchObject({ errorCode: ERROR_CODE.OFFSET_OUT_OF_RANGE });
    const unknown = { errorCode: ERROR_CODE.UNKNOWN_TOPIC_OR_PARTITION };
    expect(await fetch(0, { partition: 50 })).toMatchObject(unknown);
  });
});
