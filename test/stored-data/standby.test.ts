/**
 * The fixture was written by the first release with feature level 19. Never regenerate it. It has the files of a primary
 * and of its standby, after a cancelled switch, a forced promotion that lost the record `lost`, a reversal, a planned switch
 * back and another reversal. The primary has since added a partition to `wide`, and deleted two topics and two queues, of
 * which the standby has recovered `shown`, and `again` exists again. The standby has the record `beyond`, but no cut with it.
 */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { expect, test } from 'vitest';
import { METADATA_FORMAT } from '../../src/node/metadata.ts';
// Modules load in real time, which a simulated world does not wait for.
import '../../src/core/client/security.ts';
import { decodeFrame } from '../../src/core/cluster/raft/wal-format.ts';
import { FEATURE_LEVEL } from '../../src/core/protocol/feature-levels.ts';
import { startFrom } from '../core/storage/tiering/data-copies.ts';
import { linkOf, savedIn, valuesIn } from '../mirrors/links.ts';
import { sceneOf } from '../mirrors/support.ts';

const fixture: { writtenAtMs: number } & Record<'source' | 'target', Record<string, string>> = JSON.parse(
  gunzipSync(readFileSync(join(import.meta.dirname, 'standby-1.json.gz'))).toString(),
);

test('the fixture has every record type of its feature level', () => {
  const stored = new Set<string>();
  for (const files of [fixture.source, fixture.target]) {
    const wal = Buffer.from(files['/data/raft/0000000001.wal'], 'base64');
    for (let frame = decodeFrame(wal, 1, 0); frame; frame = decodeFrame(wal, 1, frame.end))
      for (const record of frame.records)
        if (record.kind === 'entry' && record.entry.payload.length > 0)
          for (const { type } of METADATA_FORMAT.decode(record.entry.payload)) stored.add(type);
  }
  const types = Object.keys(METADATA_FORMAT.records).filter(
    (type) => METADATA_FORMAT.records[type].since === FEATURE_LEVEL.standbys,
  );
  expect(types).toContain('StandbyCut');
  expect(types.filter((type) => !stored.has(type))).toEqual([]);
});

test('a primary and its standby keep their cut, hold, rewinds, gaps, floor, freeze and deleted topics', async () => {
  const scene = sceneOf({ seed: 2 });
  const { world } = scene;
  await world.run(fixture.writtenAtMs);
  for (const side of ['source', 'target'] as const) {
    const files = Object.entries(fixture[side]).map(
      ([name, text]) => [name, new Uint8Array(Buffer.from(text, 'base64'))] as const,
    );
    await startFrom(scene[side].cluster, scene[side].cluster.member(1), new Map(files));
  }
  const [primary, standby] = [scene.source, scene.target].map((side) => ({ ...side, ...side.toolOf() }));
  const check = async () => {
    expect(primary.image().standbys.get('default')?.topics.size).toBeGreaterThan(0);
    expect([primary.image().rewinds.size, standby.image().freezes.size]).toEqual([2, 1]);
    expect(await primary.lines('t')).toEqual(['0:a', '2000000000:b', '2000000001:c', '2000000002:beyond']);
    const diverged = (await primary.admin.listTopics()).find(({ name }) => name.startsWith('__diverged.'));
    expect(await savedIn(primary, diverged?.name)).toEqual(['t@1:lost']);
    const offsetOfJob = async (queue: string) =>
      Number((await primary.client.queue(queue).add('newer')).id.split('-').at(-1));
    const offsets = await Promise.all(['fresh', 'retired', 'again'].map(offsetOfJob));
    expect(offsets).toEqual([3e9, 4e9, 4e9 + 1]);
    expect(primary.image().topicByName('wide')?.addedFirstOffsets).toEqual([
      { fromPartition: 1, offset: 3e9 },
    ]);
    const sent = await primary.producer.send({ topic: 'wide', partition: 1, key: 'k', value: 'first' });
    expect(sent.offset).toBe(3e9);

    const mirrors = await standby.admin.describeMirrors();
    expect(mirrors.flatMap(({ deletedTopics = [] }) => deletedTopics)).toMatchObject([{ name: 'hidden' }]);
    expect(await valuesIn(standby, 'shown.recovered')).toEqual(['shown']);
    const { failover } = await linkOf(scene, primary, standby).force();
    expect(await savedIn(standby, failover?.saved.topic)).toEqual(['t@2000000002:beyond']);
    expect(await valuesIn(standby, 't')).toEqual(['a', 'b', 'c']);
    expect(await standby.offsetOf('g')).toBe(1);
    expect(await standby.admin.listUsers()).toMatchObject([{ user: 'ada' }]);
  };
  await world.settle(check());
});
