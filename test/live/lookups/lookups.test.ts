import { describe, expect, test } from 'vitest';
import { ERROR_CODE } from '../../../src/core/protocol/errors/errors.ts';
import { bytesOf, simulated, TOPIC, valuesIn } from './support.ts';

const at = (offset: number, leaderEpoch = -1) => [
  { partition: 0, currentLeaderEpoch: -1, offset, leaderEpoch },
];

describe.each(['false', 'true'])('with key.index.enable=%s', (isEnabled) => {
  const topicConfig = { 'key.index.enable': isEnabled };

  test(
    'any node finds the newest record of a key in whichever partition holds it',
    simulated({ topicConfig, nodes: 3, partitions: 6 }, async ({ send, get, last, requests }) => {
      await send('a', 'old', 4, 1000);
      await send('a', 'late clock', 1, 3000);
      await send('a', 'new', 1, 2000);
      await send('b', 'deleted', 5, 1000);
      await send('b', null, 2, 2000);
      await send('tie', 'low', 0, 1000);
      await send('tie', 'high', 3, 1000);
      for (const nodeId of [1, 2, 3])
        expect(await get(['a', 'b', 'c', 'tie', 'a'], nodeId)).toEqual([
          'new',
          null,
          undefined,
          'high',
          'new',
        ]);
      expect(requests).toHaveLength(3);
      expect(await last('a', 2)).toEqual(['late clock', 'new']);
      expect(await last('a', 5)).toEqual(['old', 'late clock', 'new']);
    }),
  );

  test(
    'pages continue where the previous one ended, in both directions',
    simulated({ topicConfig }, async ({ send, page }) => {
      for (const value of ['a/1', 'b/1', 'a/2', 'c', 'a/1']) await send(value, value);
      const keyPrefixes = bytesOf('a/');
      const first = await page({ keyPrefixes, maxRecords: 2 });
      expect([valuesIn(first), first.isComplete, first.endOffset]).toEqual([['a/1', 'a/2'], false, 5]);
      const second = await page({ keyPrefixes, partitions: at(first.nextOffset, first.leaderEpoch) });
      expect([valuesIn(second), second.isComplete, second.nextOffset]).toEqual([['a/1'], true, 5]);
      expect(valuesIn(await page({ keyPrefixes, keys: bytesOf('c'), newestOnly: true }))).toEqual([
        'a/2',
        'c',
        'a/1',
      ]);
      const newest = await page({ isBackward: true, maxBytes: 100 });
      expect(valuesIn(newest)).toEqual(['a/1', 'c']);
      const older = await page({ isBackward: true, partitions: at(newest.nextOffset) });
      expect([valuesIn(older), older.isComplete]).toEqual([['a/2', 'b/1', 'a/1'], true]);
      expect((await page({ partitions: at(6) })).errorCode).toBe(ERROR_CODE.OFFSET_OUT_OF_RANGE);
      expect((await page({ partitions: at(3, 7) })).divergingEpoch).toEqual({ epoch: 0, endOffset: 5 });
    }),
  );

  test(
    'a lookup sees committed records behind an open transaction, and no others',
    simulated({ topicConfig, nodes: 3 }, async ({ client, send, get, page }) => {
      const writer = client.producer({ transactionalId: 'writer' });
      await send('a', 'before');
      for (const isCommitted of [false, true]) {
        const outcome = writer.transaction(async (transaction) => {
          await transaction.send({ topic: TOPIC, key: 'a', value: 'written' });
          await send('b', `behind ${isCommitted}`);
          expect(await get(['a', 'b'])).toEqual(['before', `behind ${isCommitted}`]);
          expect(await get(['a'], 1, 0)).toEqual(['written']);
          expect(valuesIn(await page({ keys: bytesOf('b') }))).not.toContain(`behind ${isCommitted}`);
          if (!isCommitted) throw new Error('abort');
        });
        await (isCommitted ? outcome : expect(outcome).rejects.toThrow('abort'));
        expect(await get(['a'])).toEqual([isCommitted ? 'written' : 'before']);
      }
    }),
  );
});

test(
  'invalid requests are rejected',
  simulated({}, async ({ page }) => {
    const invalid = [
      { maxRecords: 0 },
      { maxRecords: 10_001 },
      { maxBytes: 0 },
      { isolationLevel: 2 },
      { partitions: at(-2) },
      { partitions: [...at(0), ...at(0)] },
      { keyPrefixes: bytesOf('x'.repeat(257)) },
    ];
    for (const request of invalid)
      await expect(page(request)).rejects.toMatchObject({ code: 'INVALID_REQUEST' });
    await expect(page({ topic: 'other' })).rejects.toMatchObject({ code: 'UNKNOWN_TOPIC_OR_PARTITION' });
  }),
);

test(
  'existing records are indexed on every replica, so that a new leader does not scan',
  simulated({ nodes: 3 }, async ({ admin, cluster, send, get, page, sleep }) => {
    await send('a', 'value');
    await admin.alterConfigs({ topic: TOPIC }, { 'key.index.enable': 'true' });
    // The followers of an idle partition learn its high watermark with their next fetch.
    await sleep(31_000);
    const logs = cluster.nodes.flatMap(({ node }) => [...(node?.logs.all() ?? [])]);
    expect(logs.map(({ keys }) => [keys.lagBytes, keys.sizeBytes > 0])).toEqual(Array(3).fill([0, true]));
    expect(await get(['a'])).toEqual(['value']);
    expect(valuesIn(await page({ keys: bytesOf('a') }))).toEqual(['value']);
  }),
);
