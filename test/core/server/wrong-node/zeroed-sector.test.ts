import { expect, test } from 'vitest';
import { startScene } from './scene.ts';

/** Acknowledges three records, cuts the power of all nodes, and zeroes the last sectors of a file on some. */
async function loseSectors(nodes: number, zeroedIds: readonly number[], suffix: '.log' | '.journal') {
  const all = [1, 2, 3].slice(0, nodes);
  const scene = await startScene({ nodes, replicas: all });
  await scene.write(3, 'x'.repeat(suffix === '.log' ? 10_000 : 2000));
  const name = suffix === '.log' ? scene.logOf(scene.cluster.member(1))?.name : '';
  for (const id of all) scene.cluster.kill(scene.cluster.member(id), 'power');
  for (const id of zeroedIds) {
    const { disk } = scene.cluster.member(id).machine;
    const isTarget = (path: string) => path.endsWith(suffix) && path.includes(`log/${name}`);
    const path = [...disk.files().keys()].findLast(isTarget) ?? expect.fail('no file');
    const bytes = Buffer.from(disk.peek(path) ?? []);
    const start = Math.floor(bytes.lastIndexOf('xxxx') / 512 - 1) * 512;
    for (let at = start; at < start + 512; at++) disk.rot(path, at, bytes[at]);
  }
  return scene;
}

// The node that registers first leaves the ISR and ELR anyway, so each of the two has its turn.
test.each([
  ['.log', 1],
  ['.log', 2],
  ['.journal', 1],
  ['.journal', 2],
] as const)(
  'an intact replica leads although a %s file of node %i has lost an acknowledged sector',
  async (suffix, id) => {
    const scene = await loseSectors(3, [id], suffix);
    for (const first of [1, 2]) scene.cluster.start(scene.cluster.member(first));
    await scene.run(6_000);
    await scene.start(3);
    expect(scene.ranges()).toEqual(['0-3', '0-3', '0-3']);
    expect(scene.partition().isr).toHaveLength(3);
  },
);

test('a partition gets a leader although all replicas have a torn tail', async () => {
  const scene = await loseSectors(3, [1, 2, 3], '.log');
  await scene.start(1, 2, 3);
  expect(scene.ranges()).toEqual(['0-2', '0-2', '0-2']);
  expect(scene.partition().isr).toHaveLength(3);
});

test('a single node leads with a torn tail', async () => {
  const scene = await loseSectors(1, [1], '.log');
  await scene.start(1);
  expect([scene.ranges(), scene.partition().leader]).toEqual([['0-2'], 1]);
});
