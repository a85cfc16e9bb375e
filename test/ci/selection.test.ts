import { expect, test } from 'vitest';
import { longTestFiles, readDurations, testFiles } from './long-tests.ts';
import { ALWAYS_QUICK, layerOfTest, quickFiles } from './quick-tests.ts';
import { ALWAYS_RUN, POSTGRES_18, SHARDS, splitIntoShards, TIME_BOUNDED } from './selection.ts';
import { allStages, type Stages, shardStages } from './stages.ts';

const files = [...longTestFiles(), 'test/unrecorded.long.test.ts'].sort();
const numbers = Array.from({ length: SHARDS }, (_, at) => at + 1);
const shards = numbers.map((shard) => shardStages(files, readDurations(), shard, 7));
const stagesOf = ({ tests, simulations, alone }: Stages) => [...tests, ...simulations, ...alone];
const all = stagesOf(allStages(files, readDurations(), 7));
const filesIn = (stages: Stages['tests']) =>
  stages
    .filter(({ title }) => title !== POSTGRES_18)
    .flatMap(({ command }) => command.match(/\S+\.long\.test\.ts/g) ?? [])
    .sort();
const shardsWith = (text: string) =>
  shards.filter((shard) => stagesOf(shard).some(({ command }) => command.includes(text))).length;

test('the shards together, and make test-all, run every long test', () => {
  expect(filesIn(shards.flatMap(stagesOf))).toEqual(
    [...files, ...numbers.slice(1).flatMap(() => ALWAYS_RUN)].sort(),
  );
  expect(filesIn(all)).toEqual(files);
});

test.each([
  'test test-rest',
  'stored-data/',
  'replay.long',
  'KEPT=1',
  'make chaos MINUTES=1',
  'SCENARIO=all',
])('every shard runs %s', (text) => expect(shardsWith(text)).toBe(SHARDS));

test.each(['make fuzz', 'ONLY=core', 'postgres18', ...numbers.map((shard) => `SHARD=${shard}/${SHARDS}`)])(
  'one shard, and make test-all, run %s',
  (text) => {
    expect(shardsWith(text)).toBe(1);
    expect(all.filter(({ command }) => command.includes(text))).toHaveLength(1);
  },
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

test('make test covers every layer, and its recorded durations fit three workers for two minutes', () => {
  const short = testFiles().filter((file) => !file.endsWith('.long.test.ts'));
  const durations = readDurations();
  const quick = quickFiles(short, durations);
  expect(new Set(quick.map(layerOfTest))).toEqual(new Set(short.map(layerOfTest)));
  expect(quick).toEqual(expect.arrayContaining([...ALWAYS_QUICK]));
  expect(quick.reduce((sum, file) => sum + (durations[file] ?? 0), 0)).toBeLessThan(3 * 120);
});
