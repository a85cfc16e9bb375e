import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { runs } from '../../../../runs.ts';
import { TransactionWorld } from './transaction-world.ts';

const PRODUCERS = ['old a', 'old b', 'new a', 'new b'];
const TRANSACTIONS = 12;

/** Runs the producers through repeated coordinator failovers, then waits for all timeouts to expire. */
async function run(seed: number): Promise<TransactionWorld> {
  const world = new TransactionWorld(randomFrom(seed));
  world.loss = 0.1;
  const producers = PRODUCERS.map((id) => world.produce(id, id.startsWith('new'), TRANSACTIONS));
  for (let i = 0; i < 15; i++) {
    await world.time.pass(200);
    world.failOver();
  }
  world.loss = 0;
  await world.time.pass(30_000);
  await Promise.all(producers);
  return world;
}

/** Returns a seeded xorshift32 random number generator. */
function randomFrom(seed: number): () => number {
  let state = seed | 1;
  return () => {
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    return (state >>> 0) / 2 ** 32;
  };
}

it('each transaction has the same outcome in all of its partitions and offsets, and none stays open', async () => {
  await fc.assert(
    fc.property(fc.integer(), async (seed) => {
      const { problems, partitions, attempts, committedInputs } = await run(seed);
      expect(problems).toEqual([]);
      expect(partitions.flatMap(({ open }) => open)).toEqual([]);
      for (const { name, partitions: written, offset, committed } of attempts) {
        const outcomes = new Set([...written].map((partition) => partitions[partition]?.outcomes.get(name)));
        if (offset !== undefined) outcomes.add(committedInputs.has(offset));
        if (committed !== undefined) outcomes.add(committed);
        expect(outcomes.size, name).toBeLessThanOrEqual(1);
      }
    }),
    { numRuns: runs(30) },
  );
});
