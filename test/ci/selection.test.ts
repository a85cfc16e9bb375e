import { expect, test } from 'vitest';
import { PLANTED_BUGS } from '../../chaos/planted/bugs/index.ts';
import { selectBugs } from '../../chaos/planted/selection.ts';
import { MAY_IMPORT } from '../tidy/layers.ts';
import { longTestFiles, readDurations } from './long-tests.ts';
import {
  ALWAYS_RUN,
  commitSeed,
  commitShard,
  FUZZING,
  LONG_SECONDS_MAX,
  plantedPart,
  SHARDS,
  selectLongTests,
  splitIntoShards,
} from './selection.ts';

const files = longTestFiles();
const durations = { ...Object.fromEntries(files.map((file) => [file, 1])), ...readDurations() };
const select = (shard: number, changed: string[] = [], seed = 1, all = files) =>
  selectLongTests(all, durations, { shard, seed, changed });
const secondsOf = (names: readonly string[]) => names.reduce((sum, name) => sum + (durations[name] ?? 0), 0);
const hash = '3e0675930a';

test.each([1, 1706, 1707])(
  'ten consecutive commits from number %i run every long test, and with two seeds every planted bug',
  (first) => {
    const shards = [...Array(SHARDS).keys()].map((later) =>
      commitShard({ hash, sourceHash: hash, depth: first + later }),
    );
    const runs = shards.map((shard) => select(shard).selected);
    expect(new Set(runs.flat())).toEqual(new Set([...files, FUZZING]));
    for (const run of runs) expect(run).toEqual(expect.arrayContaining([...ALWAYS_RUN]));
    const parts = shards.flatMap((shard) => [7, 8].map((seed) => plantedPart(shard, seed).split('/')));
    const bugs = parts.flatMap(([number, count]) =>
      selectBugs(PLANTED_BUGS, { number: Number(number), count: Number(count) }, []),
    );
    expect(bugs.map(({ name }) => name).sort()).toEqual(PLANTED_BUGS.map(({ name }) => name).sort());
  },
);

test('the shards differ in duration by less than 5 %', () => {
  const seconds = splitIntoShards(durations)
    .filter((names) => !names.includes(FUZZING))
    .map((names) => names.reduce((sum, name) => sum + durations[name], 0));
  expect(Math.max(...seconds) / Math.min(...seconds)).toBeLessThan(1.05);
});

test('a new or changed test runs with every shard, and moves no other test', () => {
  const [changed] = splitIntoShards(durations)[0].slice(-1);
  const before = select(2).selected;
  const after = select(2, [changed, 'README.md'], 1, [...files, 'test/new.long.test.ts']).selected;
  expect(after.toSorted()).toEqual([...before, changed, 'test/new.long.test.ts'].sort());
});

test.each([
  ['src/connectors/sources/postgres/slot.ts', 'test/connectors/sources/'],
  ['src/cli/commands/dev.ts', 'test/cli/'],
  ['src/console/main.tsx', 'test/console/'],
  ['src/cluster/raft/core.ts', 'test/properties.'],
  ['src/integrations/nest/server.ts', 'test/matrix/features/nest.'],
])('a change to %s runs %s in every shard, within the time limit', (source, tests) => {
  const expected = files.filter((file) => file.startsWith(tests));
  expect(expected).not.toEqual([]);
  for (let shard = 1; shard <= SHARDS; shard++) {
    const { selected } = select(shard, [source]);
    expect(selected).toEqual(expect.arrayContaining(expected));
    expect(secondsOf(selected)).toBeLessThanOrEqual(LONG_SECONDS_MAX);
  }
});

test('a change to any one layer runs all of its long tests', () => {
  for (const layer of Object.keys(MAY_IMPORT)) {
    const own = files.filter((file) => file.startsWith(`test/${layer}/`));
    expect(select(1, [`src/${layer}/file.ts`]).selected).toEqual(expect.arrayContaining(own));
  }
});

test('a change to every layer stays within the time limit, and the most changed layer comes first', () => {
  const everywhere = Object.keys(MAY_IMPORT).map((layer) => `src/${layer}/file.ts`);
  const { selected } = select(1, [...everywhere, 'src/storage/log/other.ts']);
  expect(secondsOf(selected)).toBeLessThanOrEqual(LONG_SECONDS_MAX);
  expect(selected).toEqual(
    expect.arrayContaining(files.filter((file) => file.startsWith('test/storage/log/'))),
  );
});

test('tests for which a run has no time are reported, and depend on the seed', () => {
  const [first, second] = [1, 40].map((seed) => select(1, files, seed));
  expect(secondsOf(first.selected)).toBeLessThanOrEqual(LONG_SECONDS_MAX);
  expect([...first.selected, ...first.deferred]).toEqual(expect.arrayContaining(files));
  expect(second.selected).not.toEqual(first.selected);
});

test('all bugs in a changed file run with every shard', () => {
  const file = 'src/cluster/raft/election.ts';
  const inFile = PLANTED_BUGS.filter((bug) => bug.file === file);
  expect(inFile.length).toBeGreaterThan(1);
  for (let number = 1; number <= SHARDS; number++)
    expect(selectBugs(PLANTED_BUGS, { number, count: SHARDS }, [file])).toEqual(
      expect.arrayContaining(inFile),
    );
});

test('seeds follow the source, and the shards of a shallow clone follow the commit', () => {
  const commit = { hash: 'abcdef0', sourceHash: 'abcdef0', depth: undefined };
  const hashes = ['0000000', '0000001', '0000002', 'fffffff'];
  expect(hashes.map((sourceHash) => commitSeed({ ...commit, sourceHash }))).toEqual([1, 2, 3, 2 ** 28]);
  expect(hashes.map((hash) => commitShard({ ...commit, hash }))).toEqual([2, 3, 4, 4]);
});

test.each([
  ['config/docker/Dockerfile', 'test/deploy/image.long.test.ts'],
  ['package.json', 'test/deploy/image.long.test.ts'],
  ['config/kubernetes-backup/cronjob.yaml', 'test/deploy/api-server.long.test.ts'],
])('a change to %s selects %s in every shard', (path, file) => {
  for (let shard = 1; shard <= SHARDS; shard++) expect(select(shard, [path]).selected).toContain(file);
});
