/** Decides which long tests and seeds a CI run uses. */

export const SHARDS = 4;
/** Hunting a planted bug takes about 20 s, and there are about 200. */
const PLANTED_PARTS_PER_SHARD = 3;

/** The name under which one minute of `make fuzz` joins the shards. */
export const FUZZING = 'make fuzz';
/** The fuzzers run alone, so their minute counts as one minute for each of three workers. */
const FUZZING_SECONDS = 180;

/** Short tests that together use every external client. `make test` covers Bun and Deno. */
export const CLIENT_TESTS: readonly string[] = [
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

/** Returns the part of the planted bugs that a run hunts, such as `7/12`: a third of its shard's, chosen by the seed. */
export function plantedPart(shard: number, seed: number): string {
  return `${shard + SHARDS * (seed % PLANTED_PARTS_PER_SHARD)}/${SHARDS * PLANTED_PARTS_PER_SHARD}`;
}

/** Splits the tests into shards of nearly equal duration: the longest test goes to the shortest shard, and so on. */
export function splitIntoShards(durations: Durations): string[][] {
  const shards = Array.from({ length: SHARDS }, () => ({ seconds: 0, names: [] as string[] }));
  const entries = Object.entries({ ...durations, [FUZZING]: FUZZING_SECONDS })
    .filter(([name]) => !CLIENT_TESTS.includes(name))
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

/**
 * Selects the client tests, the shard's tests and the changed tests. A file without a recorded duration runs
 * every time, so adding a test does not move the others to different shards.
 */
export function selectLongTests(
  files: readonly string[],
  durations: Durations,
  shard: number,
  changed: readonly string[],
): string[] {
  const due = new Set([...CLIENT_TESTS, ...splitIntoShards(durations)[shard - 1], ...changed]);
  const isUnrecorded = (name: string): boolean => name !== FUZZING && durations[name] === undefined;
  return [...files, FUZZING].filter((name) => due.has(name) || isUnrecorded(name));
}
