import { expect, test } from 'vitest';
import { startScene } from './scene.ts';

test.each([25, 24])(
  'a node that has lost log/ does not lead at feature level %i',
  async (catalogueVersion) => {
    const scene = await startScene({ config: { catalogueVersion } });
    await scene.write(6);
    await scene.stop(2, 3, 1);
    await scene.restore(scene.cluster.member(1), 'data/log');
    // The node must remember the loss, although it has recreated the directory.
    await scene.start(1);
    scene.cluster.kill(scene.cluster.member(1), 'process');
    await scene.start(1, 2);
    expect(scene.partition().leader).toBe(-1);
    await scene.start(3);
    expect(scene.ranges()).toEqual(['0-6', '0-6', '0-6']);
    expect(scene.partition().isr).toHaveLength(3);
  },
);
