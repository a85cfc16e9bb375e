import { expect, test } from 'vitest';
import { longTestFiles, readDurations } from './long-tests.ts';
import { ALWAYS_RUN, POSTGRES_18, splitIntoShards, TIME_BOUNDED } from './selection.ts';
import { allStages, type Stages, shardStages } from './stages.ts';

const files = [...longTestFiles(), 'test/unrecorded.long.test.ts'].sort();
const shards = [1, 2, 3].map((shard) => shardStages(files, readDurations(), shard, 7));
const stagesOf = ({ tests, simulations, alone }: Stages) => [...tests, ...simulations, ...alone];
const filesIn = (stages: Stages['tests']) =>
  stages
    .filter(({ title }) => title !== POSTGRES_18)
    .flatMap(({ command }) => command.match(/\S+\.long\.test\.ts/g) ?? [])
    .sort();
const shardsWith = (text: string) =>
  shards.filter((shard) => stagesOf(shard).some(({ command }) => command.includes(text))).length;

test('the three shards together, and make test-all, run every long test', () => {
  expect(filesIn(shards.flatMap(stagesOf))).toEqual([...files, ...ALWAYS_RUN, ...ALWAYS_RUN].sort());
  expect(filesIn(stagesOf(allStages(files, 7)))).toEqual(files);
});

test.each(['make test', 'stored-data/', 'replay.long', 'KEPT=1', 'make chaos MINUTES=1', 'SCENARIO=all'])(
  'every shard runs %s',
  (text) => expect(shardsWith(text)).toBe(3),
);

test.each(['make fuzz', 'postgres18', 'NODE=22', 'NODE=24', 'SHARD=1/3', 'SHARD=2/3', 'SHARD=3/3'])(
  'one shard runs %s',
  (text) => expect(shardsWith(text)).toBe(1),
);

test('each test with time bounds has the machine to itself', () => {
  const stages = shards.flatMap(({ alone }) => alone);
  expect(filesIn(stages)).toEqual(TIME_BOUNDED.toSorted());
  expect(stages).toHaveLength(TIME_BOUNDED.length);
});

test('the shards differ in duration by less than 5 %', () => {
  const seconds = splitIntoShards(files, readDurations()).map((shard) => shard.seconds);
  expect(Math.max(...seconds) / Math.min(...seconds)).toBeLessThan(1.05);
});
