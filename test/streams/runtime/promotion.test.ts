/** A mirror without a cut copies offsets and internal topics independently, so they may not fit after a promotion. */

import { expect, test } from 'vitest';
import { count, streams } from '../../../src/streams/index.ts';
import type { Scene, Side } from '../../mirrors/links.ts';
import { between } from '../../mirrors/support.ts';

type Shape = 'groupByKey' | 'groupBy';

/** Adds records, runs the application until it has processed them, and returns its count or its error code. */
async function countAfter({ sleep }: Scene, side: Side, shape: Shape, records: number): Promise<unknown> {
  await side.write('t', ...Array<string>(records).fill('1'));
  const app = streams(side.machine.client(), { applicationId: 'app' });
  const input = app.stream('t');
  (shape === 'groupBy' ? input.groupBy(() => '1') : input.groupByKey()).aggregate('n', count());
  const failure = await Promise.race([app.run().catch(({ code }) => code), sleep(3_000)]);
  const result = failure ?? (await app.store('n').get('1'));
  await app.close();
  await sleep(3_000);
  return result;
}

const SHAPES: Shape[] = ['groupByKey', 'groupBy'];

test.each(SHAPES)('%s continues in a complete copy', (shape) =>
  between(async (scene) => {
    await countAfter(scene, scene.source, shape, 100);
    await (await scene.start()).stop();
    await scene.promote({ source: undefined });
    expect(await countAfter(scene, scene.target, shape, 1)).toBe(101);
    expect(await countAfter(scene, scene.target, shape, 1)).toBe(102);
  })(),
);

test.each(SHAPES)('%s stops if the copy has state from before a reset, and a reset repairs it', (shape) =>
  between(async (scene) => {
    const { source, target } = scene;
    await countAfter(scene, source, shape, 100);
    const mirror = await scene.start();
    await source.admin.resetStreamsGroup('app');
    await countAfter(scene, source, shape, 400);
    await mirror.stop();
    await scene.promote({ source: undefined });
    expect(await countAfter(scene, target, shape, 1)).toBe('STATE_LOST');
    await target.admin.resetStreamsGroup('app');
    expect(await countAfter(scene, target, shape, 1)).toBe(502);
  })(),
);

test.each(SHAPES)('%s stops if the offsets are older than the internal topics', (shape) =>
  between(async (scene) => {
    const { source, target } = scene;
    await countAfter(scene, source, shape, 100);
    const older = (await source.admin.fetchOffsets('app')).filter(({ topic }) => topic === 't');
    await countAfter(scene, source, shape, 10);
    await source.admin.alterOffsets('app', older);
    await (await scene.start()).stop();
    await scene.promote({ source: undefined });
    expect(await countAfter(scene, target, shape, 1)).toBe('STATE_LOST');
  })(),
);

test.each(SHAPES)('%s stops if the offsets are newer than the internal topics', (shape) =>
  between(async (scene) => {
    const { source, target } = scene;
    await countAfter(scene, source, shape, 100);
    await source.write('t', '1');
    await (await scene.start()).stop();
    await countAfter(scene, source, shape, 0);
    await scene.promote({ source: undefined });
    const newer = (await source.admin.fetchOffsets('app')).filter(({ topic }) => topic === 't');
    await target.admin.alterOffsets('app', newer);
    expect(await countAfter(scene, target, shape, 1)).toBe('STATE_LOST');
  })(),
);

test('a complete copy continues although an offset move has erased what a task had sent', () =>
  between(async (scene) => {
    const { source, target } = scene;
    await countAfter(scene, source, 'groupBy', 100);
    const offsets = (await source.admin.fetchOffsets('app')).filter(({ topic }) => topic === 't');
    await source.admin.alterOffsets(
      'app',
      offsets.map((each) => ({ ...each, metadata: '' })),
    );
    await countAfter(scene, source, 'groupBy', 0);
    await (await scene.start()).stop();
    await scene.promote({ source: undefined });
    expect(await countAfter(scene, target, 'groupBy', 1)).toBe(101);
  })());
