/** Decides which long tests, versions and seeds a CI run uses. */
import { layerOf } from '../tidy/layers.ts';

export const SHARDS = 11;
/** There are about 200 planted bugs, and each takes several seconds. */
const PLANTED_PARTS_PER_SHARD = 2;

/** The name under which one minute of `make fuzz` joins the shards. */
export const FUZZING = 'make fuzz';
/** The fuzzers run alone, so their minute counts as one minute for each of three workers. */
const FUZZING_SECONDS = 180;

/** Three workers share this sum of durations, which keeps a whole run within 25 minutes. */
export const LONG_SECONDS_MAX = 1600;

/** The rows of `make matrix`, and the directories of `src/` whose changes select them. */
export const MATRIX_ROWS: Readonly<Record<string, readonly string[]>> = {
  group: ['client/consumer', 'cluster/coordinator'],
  copy: ['client/producer', 'cluster/coordinator'],
  schemas: ['schemas'],
  jobs: ['client/queue', 'client/admin/queues', 'queues/share'],
  delayed: ['client/queue', 'queues/scheduler'],
  schedules: ['client/queue', 'queues/scheduler'],
  tracked: ['client/queue', 'queues/jobs'],
  'job-records': ['client/queue', 'queues/jobs'],
  'job-transaction': ['client/queue', 'queues/share'],
  requests: ['client/queue', 'queues/share'],
  windows: ['streams'],
  joins: ['streams'],
  page: ['client/live', 'server/subscriptions'],
  lookups: ['client/live', 'storage/log/keys'],
  'placed-keys': ['client/live', 'storage/log/keys'],
  http: ['server/http'],
  sink: ['connectors/sinks'],
  source: ['connectors/sources'],
  outbox: ['connectors/outbox', 'connectors/sources'],
  'wal-outbox': ['connectors/outbox', 'connectors/sources'],
  pipeline: ['connectors/sources', 'streams', 'connectors/sinks'],
  nest: ['integrations/nest'],
  bullmq: ['integrations/bullmq', 'client/queue/claims', 'queues/jobs'],
};

/** Long tests outside `test/X` that a change to `src/X` also selects, and those that test files outside `src/`. */
const ALSO_SELECTED: Readonly<Record<string, readonly string[]>> = {
  'test/properties.long.test.ts': ['src/cluster/', 'src/storage/'],
  'test/deploy/image.': ['config/docker/Dockerfile', '.dockerignore', 'package.json', 'esbuild.config.mjs'],
  'test/deploy/api-server.': ['config/kubernetes'],
  'test/platform/other-systems.': ['src/cli/cluster/'],
  'test/releases/': ['src/client/', 'src/streams/'],
  'test/releases/connectors.': ['src/connectors/', 'src/cli/'],
  'test/releases/compression.': ['src/cluster/controller/', 'src/cluster/metadata/'],
  'test/releases/placeholders.': ['src/server/config', 'src/server/placeholder-secret.ts'],
  'test/releases/sources.': ['src/connectors/sources/'],
  'test/releases/types.': ['src/connectors/', 'src/integrations/', 'src/schemas/serdes/', 'src/testing/'],
  'test/package/examples.': ['docs/examples/', 'package.json', 'esbuild.config.mjs'],
  'test/streams/views/': ['src/connectors/'],
  'test/releases/tracked-jobs.': ['src/queues/'],
  'test/integrations/bullmq/': ['src/client/queue/claims/', 'src/queues/jobs/claims/'],
  ...Object.fromEntries(
    Object.entries(MATRIX_ROWS).map(([row, directories]) => [
      `test/matrix/features/${row}.`,
      directories.map((directory) => `src/${directory}/`),
    ]),
  ),
};

/** The major version of Node.js for the quick tests, by shard. The other shards use the installed one. */
export const NODE_VERSIONS: Readonly<Record<number, number>> = { 2: 22, 4: 24 };

/** In these shards, and whenever the sources have changed, their tests also run on PostgreSQL 18. */
export const POSTGRES_18_SHARDS: readonly number[] = [1, 3, 5, 7];
export const SOURCE_TESTS = 'test/connectors/sources/';

/** The stored data, and short tests that together use every external client. `make test` covers Bun and Deno. */
export const ALWAYS_RUN: readonly string[] = [
  'test/stored-data/older-formats.long.test.ts',
  // kafkajs, @platformatic/kafka, confluent-kafka, kafka-python and kcat
  'test/compat/groups.long.test.ts',
  // The Java producer, consumer and admin client
  'test/compat/java-clients.long.test.ts',
  // The schema registry clients of Confluent and kafkajs
  'test/compat/schema-registry.long.test.ts',
  // Chromium
  'test/browser/dashboard.long.test.ts',
];

/** Seconds by test file. */
export type Durations = Readonly<Record<string, number>>;

export interface Commit {
  readonly hash: string;
  /** The hash of the commit's `src` directory. */
  readonly sourceHash: string;
  /** The number of commits on the first-parent chain. Undefined in a shallow clone, which cannot count them. */
  readonly depth: number | undefined;
}

/** Leaves room below 2^31 for the consecutive seeds of a run. */
const numberOf = (hash: string): number => 1 + Number.parseInt(hash.slice(0, 7), 16);

/** Only a change to the source selects new seeds, so a local run predicts CI's even if the commit is reworded. */
export function commitSeed({ sourceHash }: Commit): number {
  return numberOf(sourceHash);
}

/** Returns a shard from 1 to `SHARDS`. Consecutive commits use the shards in turn. */
export function commitShard(commit: Commit): number {
  return 1 + ((commit.depth ?? numberOf(commit.hash)) % SHARDS);
}

/** Returns the part of the planted bugs that a run hunts, such as `7/18`: half of its shard's, chosen by the seed. */
export function plantedPart(shard: number, seed: number): string {
  return `${shard + SHARDS * (seed % PLANTED_PARTS_PER_SHARD)}/${SHARDS * PLANTED_PARTS_PER_SHARD}`;
}

/** Splits the tests into shards of nearly equal duration: the longest test goes to the shortest shard, and so on. */
export function splitIntoShards(durations: Durations): string[][] {
  const shards = Array.from({ length: SHARDS }, () => ({ seconds: 0, names: [] as string[] }));
  const entries = Object.entries({ ...durations, [FUZZING]: FUZZING_SECONDS })
    .filter(([name]) => !ALWAYS_RUN.includes(name))
    .sort(
      ([name, seconds], [otherName, otherSeconds]) => otherSeconds - seconds || (name < otherName ? -1 : 1),
    );
  for (const [name, seconds] of entries) {
    const shortest = shards.reduce((best, shard) => (shard.seconds < best.seconds ? shard : best));
    shortest.seconds += seconds;
    shortest.names.push(name);
  }
  return shards.map(({ names }) => names);
}

/** Returns the layers in which a file of `src/` has changed, those with the most changes first. */
function changedLayers(changed: readonly string[]): string[] {
  const layers = changed.filter((path) => path.startsWith('src/')).map(layerOf);
  const changesIn = (layer: string): number => layers.filter((each) => each === layer).length;
  return [...new Set(layers)].sort((a, b) => changesIn(b) - changesIn(a));
}

/** Returns the long tests of the changed layers, in their order. */
function testsOfChanges(files: readonly string[], changed: readonly string[]): string[] {
  const prefixes = [
    ...changedLayers(changed).map((layer) => `test/${layer}/`),
    ...Object.keys(ALSO_SELECTED).filter((tests) =>
      ALSO_SELECTED[tests].some((directory) => changed.some((path) => path.startsWith(directory))),
    ),
  ];
  return prefixes.flatMap((prefix) => files.filter((file) => file.startsWith(prefix)));
}

/** Returns the tests that a change makes a run repeat on PostgreSQL 18. */
export const repeatedTests = (files: readonly string[], changed: readonly string[]): string[] => [
  ...new Set(testsOfChanges(files, changed).filter((file) => file.startsWith(SOURCE_TESTS))),
];

export interface Selection {
  readonly selected: readonly string[];
  /** The tests that were due, but for which the run has no time. */
  readonly deferred: readonly string[];
}

/**
 * Always selects `ALWAYS_RUN`, and files without a recorded duration, so that adding a test does not move the others
 * to different shards. The tests of changed layers, changed tests, and then the shard's fill the remaining time. The
 * seed rotates the last two, so that large changes do not defer the same tests every time.
 */
export function selectLongTests(
  files: readonly string[],
  durations: Durations,
  { shard, seed, changed }: { shard: number; seed: number; changed: readonly string[] },
): Selection {
  const secondsOf = (name: string): number => (name === FUZZING ? FUZZING_SECONDS : (durations[name] ?? 0));
  const rotated = (names: readonly string[]): string[] =>
    names.map((_, index) => names[(index + seed) % names.length]);
  const unrecorded = files.filter((name) => durations[name] === undefined);
  const selected = new Set([...ALWAYS_RUN, ...unrecorded]);
  let seconds = [...selected].reduce((sum, name) => sum + secondsOf(name), 0);
  const deferred: string[] = [];
  // The stage for PostgreSQL 18 takes its time from all tests but those of the most changed layer.
  const reserved = repeatedTests(files, changed).reduce((sum, name) => sum + secondsOf(name), 0);
  const first = testsOfChanges(
    files,
    changed.filter((path) => path.startsWith(`src/${changedLayers(changed)[0]}/`)),
  );
  const changedTests = files.filter((name) => changed.includes(name));
  for (const name of new Set([
    ...testsOfChanges(files, changed),
    ...rotated(changedTests),
    ...rotated(splitIntoShards(durations)[shard - 1]),
  ])) {
    if (selected.has(name)) continue;
    if (seconds + secondsOf(name) > LONG_SECONDS_MAX - (first.includes(name) ? 0 : reserved))
      deferred.push(name);
    else {
      selected.add(name);
      seconds += secondsOf(name);
    }
  }
  return { selected: [...files, FUZZING].filter((name) => selected.has(name)), deferred };
}
