/**
 * The fixture was written by the first release with mirrors. Never regenerate it. It has the files of a source and
 * of its target. The topic `promoted` is writable, and `t` is mirrored with an aborted and an open transaction.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { expect, test } from 'vitest';
import { startFrom } from '../core/storage/tiering/data-copies.ts';
import { sceneOf } from '../mirrors/support.ts';

const fixture: Record<'source' | 'target', Record<string, string>> = JSON.parse(
  gunzipSync(readFileSync(join(import.meta.dirname, 'mirror-1.json.gz'))).toString(),
);

test('a mirror resumes with its topics, epochs, offsets and open transactions', async () => {
  const scene = sceneOf({ seed: 2 });
  const { world, source, target, start, promote } = scene;
  for (const side of ['source', 'target'] as const) {
    const files = Object.entries(fixture[side]).map(
      ([name, text]) => [name, new Uint8Array(Buffer.from(text, 'base64'))] as const,
    );
    await startFrom(scene[side].cluster, scene[side].cluster.member(1), new Map(files));
  }
  const check = async () => {
    expect([...target.image().mirrorEpochs.values()].map((epochs) => epochs.get(0))).toMatchObject([
      { leaderEpoch: 0 },
    ]);
    await expect(target.write('t', 'x')).rejects.toThrow('read-only mirror');
    await target.write('promoted', 'q');
    expect(await target.lines('promoted')).toEqual(['0:p', '1:q']);
    expect(await target.lines('t')).toEqual(['0:a']);
    expect(await target.offsetOf('g')).toBe(1);
    await source.write('t', 'c');
    await source.commit('g', 't', 0);
    await start();
    expect(await target.offsetOf('g')).toBe(0);
    await promote({ source: undefined });
    expect(await target.lines('t')).toEqual(['0:a', '4:b', '5:c']);
  };
  await world.settle(check());
});
