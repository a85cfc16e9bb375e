/** What a migration leaves behind although every record is copied. */

import '../../src/queues/client/engine.ts';
import { describe, expect, test, vi } from 'vitest';
import { bytes } from '../../src/client/index.ts';
import { ERROR_CODE } from '../../src/core/protocol/errors/errors.ts';
import { EndTxn } from '../../src/core/protocol/messages/end-txn.ts';
import { NO_LEASE } from '../../src/mirrors/protocol/messages/mirror.ts';
import { dropOffsets } from '../../src/mirrors/runner/groups.ts';
import { describeMirrors } from '../../src/mirrors/runner/mirror.ts';
import { RecordSchemas } from '../../src/mirrors/runner/record-schemas.ts';
import { verify, verifyMigration } from '../../src/mirrors/runner/verify.ts';
import { between } from './support.ts';

type Scene = Parameters<Parameters<typeof between>[0]>[0];

const only = (...include: string[]) => ({ topics: { include, exclude: [] } });

function register({ producer }: Scene['source'], subject: string, id: number, field: string) {
  const schema = JSON.stringify({ type: 'record', name: 'R', fields: [{ name: field, type: 'int' }] });
  return producer.send({
    topic: '_schemas',
    key: JSON.stringify({ keytype: 'SCHEMA', subject, version: 1, magic: 1 }),
    value: JSON.stringify({ subject, version: 1, id, schema }),
  });
}

/** The source has the topic `t` of the first wave, and `payments` of the second. */
async function beginWaves({ source, start }: Scene) {
  for (const name of ['_schemas', 'payments']) await source.admin.createTopic({ name });
  await register(source, 't-value', 1, 'order');
  return start(only('t'));
}

describe('in a migration in two waves', () => {
  test(
    'the registry stays a copy until the last topic has moved',
    between(async (scene) => {
      const { source, target, start, promote } = scene;
      const first = await beginWaves(scene);
      expect(await promote()).toMatchObject({
        topics: [{ name: 't' }],
        warnings: [
          'no mirror copies these topics of the source: payments',
          expect.stringContaining('_schemas stays a read-only copy'),
        ],
      });
      await expect(register(target, 'parcels-value', 2, 'grams')).rejects.toThrow('read-only mirror');
      await register(source, 'payments-value', 2, 'cents');
      await first.stop();
      const second = await start(only('payments'));
      expect(await promote({ isStrict: true })).toMatchObject({
        topics: [{ name: '_schemas' }, { name: 'payments' }],
        warnings: [],
      });
      await second.ended;
      expect(await target.lines('_schemas')).toEqual(await source.lines('_schemas'));
    }),
  );

  test(
    'an id that both registries have issued is neither copied nor promoted',
    between(async (scene) => {
      const { source, target, start, promote, operator } = scene;
      const first = await beginWaves(scene);
      const { warnings } = await promote({ topics: ['t', '_schemas'] });
      expect(warnings).toEqual([expect.stringMatching(/same ids to different schemas.*: payments$/)]);
      await first.ended;
      await register(source, 'payments-value', 2, 'cents');
      await register(source, 'unrelated-value', 3, 'x');
      const second = await start(only('payments'));
      expect(await verifyMigration(operator.connect())).toMatchObject({
        warnings: [expect.stringContaining('lacks the schemas with the ids 2 (payments-value);')],
        errors: [],
      });

      await register(target, 'parcels-value', 2, 'grams');
      const conflict = 'other schemas than the source under the ids 2 (payments-value)';
      expect((await verifyMigration(operator.connect())).errors).toEqual([expect.stringContaining(conflict)]);
      await expect(promote({ isDryRun: true })).rejects.toThrow(conflict);
      await expect(promote()).rejects.toThrow(conflict);
      await second.stop();
      await expect(start(only('payments'))).rejects.toThrow(conflict);
    }),
  );

  test(
    'a forced promotion includes the registry, since the source is lost',
    between(async (scene) => {
      await beginWaves(scene);
      const { topics } = await scene.promote({ source: undefined });
      expect(topics).toMatchObject([{ name: '_schemas' }, { name: 't' }]);
    }),
  );
});

test(
  'registries that were always separate get only a warning',
  between(async ({ source, target, start, promote }) => {
    for (const { admin } of [source, target]) await admin.createTopic({ name: '_schemas' });
    await register(source, 't-value', 1, 'cents');
    await register(target, 'parcels-value', 1, 'grams');
    await start({ topics: { include: ['*'], exclude: ['_schemas'] } });
    expect((await promote()).warnings).toEqual([expect.stringContaining('would decode wrongly')]);
  }),
);

test(
  'members without lag or commits are named, and hold up a strict promotion',
  between(async ({ source, start, promote }) => {
    await source.admin.createTopic({ name: 'other' });
    await source.write('t', 'a');
    for (const group of ['current', 'elsewhere']) await source.commit(group, 't', 1);
    for (const [group, topic] of Object.entries({ current: 't', fresh: 't', elsewhere: 'other' })) {
      const consumer = source.client.consumer({ group, autoCommit: false });
      consumer.subscribe(topic);
      await consumer.poll(5_000);
    }
    await start();
    const members = /still have members on the source.*: current, fresh($|\.)/;
    await expect(promote({ topics: ['t'], isStrict: true })).rejects.toThrow(members);
    expect((await promote({ topics: ['t'] })).warnings).toEqual([expect.stringMatching(members)]);
  }),
);

test(
  'a group that the source has deleted is named, also by a dry run that gives up',
  between(async ({ source, start, promote }) => {
    await source.write('t', 'a');
    for (const group of ['deleted', 'kept']) await source.commit(group, 't', 1);
    const { stop } = await start();
    await source.admin.deleteGroups(['deleted']);
    const warning = 'offsets only on the target: deleted;';
    expect((await promote({ isDryRun: true })).warnings).toEqual([expect.stringContaining(warning)]);
    await stop();
    await source.write('t', 'b');
    await expect(promote({ isDryRun: true })).rejects.toThrow(new RegExp(`has a lag.*${warning}`));
  }),
);

test(
  'a topic that was excluded on purpose gets no warning',
  between(async ({ source, start, promote }) => {
    await source.admin.createTopic({ name: 'tmp' });
    await start({ topics: { include: ['*'], exclude: ['tmp'] } });
    expect(await promote({ isStrict: true })).toMatchObject({ topics: [{ name: 't' }], warnings: [] });
  }),
);

test(
  'a promotion drops the offsets that the source has deleted, unless the group has moved',
  between(
    async ({ source, target, start, promote }) => {
      await source.write('t', 'a', 'b');
      const groups = ['kept', 'deleted', 'committed', 'joined'];
      for (const group of groups) await source.commit(group, 't', 1);
      await start();
      await target.commit('committed', 't', 2);
      await target.commit('local', 't', 1);
      const consumer = target.client.consumer({ group: 'joined', autoCommit: false });
      consumer.subscribe('t');
      await consumer.poll(5_000);
      await consumer.close();
      await source.admin.deleteGroups(groups.slice(1));
      await promote({ dropDeletedOffsets: true, isDryRun: true });
      expect(await target.offsetOf('deleted')).toBe(1);
      expect((await promote({ dropDeletedOffsets: true })).warnings).toEqual([
        expect.stringContaining('only on the target: committed, joined, local;'),
      ]);
      expect(await Promise.all(groups.map(target.offsetOf))).toEqual([1, undefined, 2, 1]);
      expect(target.image().groups.has('deleted')).toBe(false);
    },
    { sourceNodes: 3 },
  ),
);

test(
  'offsets are dropped only if no broker has them or may have them',
  between(async ({ source, start, operator }) => {
    await source.write('t', 'a');
    const groupIds = ['deleted', 'live', 'loading'];
    for (const groupId of groupIds) await source.commit(groupId, 't', 1);
    await start();
    const link = { ...operator.connect(), mirror: 'default', epoch: NO_LEASE };
    const { topics } = await describeMirrors(link.target, null);
    vi.spyOn(link.source, 'nodeIds', 'get').mockReturnValue([1, 2]);
    vi.spyOn(link.source, 'send')
      .mockResolvedValueOnce({
        groups: [
          { groupId: 'deleted', errorCode: ERROR_CODE.NOT_COORDINATOR, topics: [] },
          { groupId: 'live', errorCode: 0, topics: [{ name: 't' }] },
          { groupId: 'loading', errorCode: ERROR_CODE.COORDINATOR_LOAD_IN_PROGRESS, topics: [] },
        ],
      })
      .mockResolvedValueOnce({ groups: groupIds.map((groupId) => ({ groupId, errorCode: 0, topics: [] })) });
    const stale = topics.flatMap(({ topicId }) => groupIds.map((groupId) => ({ groupId, topicId })));
    expect(await dropOffsets(link, stale, topics)).toEqual(['deleted']);
  }),
);

test(
  'a producer can repeat its last commit, but only if the copy has that transaction',
  between(async ({ source, target, start, promote, operator, sleep }) => {
    await source.admin.createTopic({ name: 'other' });
    await target.admin.createTopic({ name: 'local' });
    const endOnSource = async (topic: string, transactionalId: string, end: 'commit' | 'abort') => {
      const producer = await source.begin(topic, transactionalId);
      const { producerId = -1, producerEpoch = -1 } = source.image().transactions.get(transactionalId) ?? {};
      await producer[end]();
      return { transactionalId, producerId, producerEpoch, committed: true };
    };
    const [committed, aborted, reused] = [
      await endOnSource('t', 'committed', 'commit'),
      await endOnSource('t', 'aborted', 'abort'),
      await endOnSource('t', 'reused', 'commit'),
    ];
    const local = await target.begin('local', 'reused');
    await start();
    await promote();
    const late = await endOnSource('other', 'late', 'commit');
    await sleep(500);
    const isAccepted = async (request: typeof late) =>
      (await operator.connect().target.sendAny(EndTxn, request)).errorCode === 0;
    expect(await isAccepted(committed)).toBe(false);

    expect((await promote({ copyTransactions: true })).notCopied).toEqual([
      'the transactions in other: the source has records that the copy lacks',
    ]);
    expect(await isAccepted(committed)).toBe(true);
    const next = { ...committed, producerEpoch: committed.producerEpoch + 1 };
    for (const request of [aborted, reused, late, next, { ...committed, committed: false }])
      expect(await isAccepted(request), JSON.stringify(request)).toBe(false);
    await local.commit();
    await (await target.begin('t', 'committed')).commit();
    expect(await target.lines('t')).toEqual(['0:committed', '4:reused', '6:committed']);
  }),
);

describe('the schema ids in the records', () => {
  const hex = (number: number, length: number) => number.toString(16).padStart(2 * length, '0');
  const framed = (id: number, length = 6) => Buffer.from(`00${hex(id, 4)}${'02'.repeat(length)}`, 'hex');
  const producerOf = ({ client }: Scene['source']) => client.producer({ key: bytes, value: bytes });
  const strict = { requireSchemas: true };

  test(
    'hold up a promotion until their schemas are copied from a registry without _schemas',
    between(async ({ source, target, start, promote, operator }) => {
      await producerOf(source).sendMany([
        { topic: 't', key: framed(1), value: framed(100_002) },
        { topic: 't', value: framed(9), headers: [{ key: '__value_schema_id', value: framed(3, 0) }] },
      ]);
      await start();
      const all = '1 in the keys of t, 3 in the values of t, 100002 in the values of t;';
      expect(await verifyMigration(operator.connect())).toMatchObject({
        warnings: [expect.stringContaining(all)],
        errors: [],
      });
      await expect(promote(strict)).rejects.toThrow(all);
      expect((await promote({ ...strict, ignoreSchemaIds: ['t*'], isDryRun: true })).warnings).toEqual([]);
      const readRegistry = () => Promise.reject(new Error('down'));
      await expect(promote({ ...strict, readRegistry })).rejects.toThrow('cannot check the schemas');

      await target.admin.createTopic({ name: '_schemas' });
      await register(target, 't-key', 1, 'account');
      await register(target, 't-value', 100_002, 'cents');
      await register(target, 'parcels-value', 3, 'grams');
      await expect(promote(strict)).rejects.toThrow(': 3 in the values of t;');
      await register(target, ':.team:t-value', 3, 'cents');
      expect((await promote({ isDryRun: true })).warnings).toEqual([]);
      // These schemas may just as well have been registered independently.
      expect(await promote(strict)).toMatchObject({
        topics: [{ name: 't' }],
        warnings: [expect.stringContaining('--source-registry')],
      });
    }),
  );

  test(
    'cause only a warning if the named registry lacks them, even as GUIDs',
    between(async ({ source, start, operator }) => {
      const headers = [{ key: '__value_schema_id', value: Buffer.alloc(17, 1) }];
      await producerOf(source).send({ topic: 't', value: Buffer.from('a'), headers });
      await start();
      const sides = { ...operator.connect(), ...strict };
      const guid = '01010101-0101-0101-0101-010101010101';
      const lacking = await verifyMigration({ ...sides, readRegistry: async () => [] });
      expect(lacking).toMatchObject({ errors: [], warnings: [expect.stringContaining(guid)] });
      const readRegistry = async () => [{ subject: 't-value', version: 1, id: 1, guid, schema: '"int"' }];
      const { errors } = await verifyMigration({ ...sides, readRegistry });
      expect(errors).toEqual([expect.stringContaining(guid)]);
      expect([...errors, ...lacking.warnings].join()).not.toContain('--source-registry');
    }),
  );

  test(
    'are reported by a forced promotion, which they never hold up',
    between(async ({ source, start, promote, operator }) => {
      await source.admin.createTopic({ name: '_schemas' });
      await register(source, 'forwarded-value', 1, 'cents');
      await producerOf(source).sendMany([1, 2].map((id) => ({ topic: 't', value: framed(id) })));
      await start();
      const forced = { ...strict, source: undefined };
      const { target } = operator.connect();
      vi.spyOn(target, 'fetchOne').mockReturnValue(new Promise(() => {}));
      expect((await promote({ ...forced, target, isDryRun: true })).warnings).toEqual([
        expect.stringContaining('cannot check the schema ids'),
      ]);
      expect(await promote(forced)).toMatchObject({
        topics: { length: 2 },
        warnings: [expect.stringContaining(': 2 in the values of t;')],
      });
    }),
  );

  test(
    'are sampled once while a strict promotion waits for an unchanged source',
    between(async ({ source, start, promote, operator }) => {
      await producerOf(source).send({ topic: 't', value: framed(1) });
      await start();
      const { target } = operator.connect();
      const fetchOne = vi.spyOn(target, 'fetchOne');
      await expect(promote({ target, isStrict: true })).rejects.toThrow('1 in the values of t');
      expect(fetchOne).toHaveBeenCalledTimes(1);
    }),
  );

  test(
    'do not hide a conflict between the registries if a topic cannot be read',
    between(async ({ source, target, start, promote, operator }) => {
      await source.write('t', 'a');
      await start();
      await target.admin.createTopic({ name: '_schemas' });
      await register(target, 't-value', 1, 'grams');
      const sides = operator.connect();
      vi.spyOn(sides.target, 'fetchOne').mockRejectedValueOnce(new Error('not authorized'));
      const readRegistry = async () => [{ subject: 't-value', version: 1, id: 1, schema: '"int"' }];
      await expect(promote({ ...sides, readRegistry })).rejects.toThrow('other schemas than the source');
    }),
  );

  test(
    'are found by verify and at the end of a long log, and may belong to the subject of another topic',
    between(async ({ source, start, operator }) => {
      await source.admin.createTopic({ name: '_schemas' });
      await register(source, 'forwarded-value', 1, 'cents');
      const producer = producerOf(source);
      for (let index = 0; index < 40; index++)
        await producer.send({ topic: 't', value: framed(index < 39 ? 1 : 2, 70_000) });
      await start();
      const recordSchemas = new RecordSchemas();
      await verify({ ...operator.connect(), recordSchemas });
      for (const options of [strict, { ...strict, recordSchemas }])
        expect((await verifyMigration({ ...operator.connect(), ...options })).errors).toEqual([
          expect.stringContaining(': 2 in the values of t;'),
        ]);
    }),
  );

  test(
    'are not confused with other binary data that starts with a zero byte',
    between(async ({ source, start, promote }) => {
      const timestamp = 1_600_000_000_000;
      const kinds: Record<string, (index: number) => string> = {
        int: (index) => hex(index, 4),
        long: (index) => hex(index, 8),
        counter: (index) => `${hex(index + 1, 4)}616263`,
        text: () => '0061006200630064006500',
        large: (index) => hex(20_000_000 + index, 8),
        sized: () => '00000003616263',
        timed: (index) => `${hex(timestamp + index, 8)}616263`,
        hashes: (index) => `${hex(index, 1)}00a1b2c3d4e5`,
      };
      for (const [topic, hexOf] of Object.entries(kinds)) {
        await source.admin.createTopic({ name: topic, configs: { 'retention.ms': '-1' } });
        await producerOf(source).sendMany(
          Array.from({ length: 30 }, (_, index) => ({
            topic,
            timestamp,
            value: Buffer.from(hexOf(index), 'hex'),
          })),
        );
      }
      await start();
      expect((await promote({ ...strict, isDryRun: true, readRegistry: async () => [] })).warnings).toEqual(
        [],
      );
      const { warnings = [] } = await promote(strict);
      expect(warnings.join().match(/(?<=values of )\w+/g)).toEqual(['hashes', 'large', 'sized', 'timed']);
    }),
  );
});

test(
  'the copied default retention of an auto-created topic deletes no unfinished jobs',
  between(
    async ({ source, target, start, promote, sleep }) => {
      for (const { admin } of [source, target])
        await admin.alterConfigs({ broker: 'all' }, { 'log.retention.ms': 60_000, 'log.roll.ms': 1_000 });
      await source.admin.createTopic({ name: 'chosen', configs: { 'retention.ms': 50_000 } });
      for (const topic of ['t', 'chosen']) await source.write(topic, '1');
      await start();
      await promote();
      for (const name of ['t', 'chosen']) await target.client.queue(name).configure();
      await sleep(90_000);
      expect([await target.lines('t'), await target.lines('chosen')]).toEqual([['0:1'], []]);
    },
    { target: { limits: { retentionCheckMs: 1_000 } } },
  ),
);
