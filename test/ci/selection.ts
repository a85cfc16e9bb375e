/** Divides the long tests into the shards of CI. */

export const SHARDS = 12;
/** The number of test files that run at once on two cores. */
const WORKERS = 3;
/** The estimate for a file that `durations.json` does not list yet. */
const UNRECORDED_SECONDS = 60;

/** The names under which two further stages join the shards. */
export const FUZZING = 'make fuzz';
export const POSTGRES_18 = 'sources on PostgreSQL 18';
const FUZZING_SECONDS = 60;

export const isSourceTest = (file: string): boolean => file.startsWith('test/connectors/sources/');

/** The stored data of all older formats, and the proof that a simulation replays. */
export const ALWAYS_RUN: readonly string[] = [
  'test/stored-data/older-formats.long.test.ts',
  'test/chaos/cluster/replay.long.test.ts',
];

/** These tests assert upper bounds on real time, so nothing may run beside them. */
export const TIME_BOUNDED: readonly string[] = [
  'test/chaos/real/partial-disks-and-dns.long.test.ts',
  'test/chaos/real/partial-links.long.test.ts',
  'test/chaos/real/partial-ports.long.test.ts',
  'test/browser/client.long.test.ts',
  'test/cli/graceful-stop.long.test.ts',
  'test/mirrors/switch.long.test.ts',
  'test/connectors/postgres/connections.long.test.ts',
  'test/console/console.long.test.ts',
  // Their erasure cells keep a whole core busy.
  'test/matrix/features/pipeline.long.test.ts',
  'test/matrix/features/shop.long.test.ts',
  // A released test cannot be given more time.
  'test/releases/tests.long.test.ts',
];

/** Seconds by test file. */
export type Durations = Readonly<Record<string, number>>;

export interface Shard {
  /** Test files, `FUZZING` and `POSTGRES_18`. */
  readonly names: string[];
  /** The time for which they occupy a worker, without `ALWAYS_RUN`. */
  seconds: number;
}

/** Returns shards of nearly equal duration: the longest test goes to the shortest shard, and so on. */
export function splitIntoShards(files: readonly string[], durations: Durations): Shard[] {
  const secondsOf = (file: string): number =>
    (durations[file] ?? UNRECORDED_SECONDS) * (TIME_BOUNDED.includes(file) ? WORKERS : 1);
  const entries = [
    ...files.filter((name) => !ALWAYS_RUN.includes(name)).map((name) => ({ name, seconds: secondsOf(name) })),
    { name: FUZZING, seconds: FUZZING_SECONDS * WORKERS },
    {
      name: POSTGRES_18,
      seconds: files.filter(isSourceTest).reduce((sum, file) => sum + secondsOf(file), 0),
    },
  ];
  const shards = Array.from({ length: SHARDS }, (): Shard => ({ names: [...ALWAYS_RUN], seconds: 0 }));
  for (const { name, seconds } of entries.sort((a, b) => b.seconds - a.seconds)) {
    const shortest = shards.reduce((best, shard) => (shard.seconds < best.seconds ? shard : best));
    shortest.seconds += seconds;
    shortest.names.push(name);
  }
  return shards;
}
