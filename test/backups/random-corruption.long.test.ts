/** For more seeds, set DRILL_SEEDS. The scenario `corruptionDrills` runs the same drill. */
import '../../src/client/admin/operations.ts';
import { expect, test } from 'vitest';
import { SimWorld } from '../../chaos/sim/world.ts';
import { CorruptionDrill } from '../../chaos/workloads/core/drills/corruption-drill.ts';

const seeds = Array.from({ length: Number(process.env.DRILL_SEEDS ?? 30) }, (_, index) => index + 1);

test.each(seeds)('one corrupt byte costs only the named gap (seed %i)', async (seed) => {
  const world = new SimWorld({ seed });
  await world.settle(new CorruptionDrill(world, world.random.fork('drill')).run(), 300_000);
  expect([...world.nodes].flatMap(({ crashes }) => crashes)).toEqual([]);
});
