/** The commits of the releases whose programs must keep working, newest first. 124c267d is version 1.0.0. */
export const RELEASES = ['124c267d', 'f02b889a', 'b49bbf1d', '3e067593'];

/** A test of a release that expects a wrong result. It must fail today. */
interface Correction {
  readonly release: string;
  readonly file: string;
  /** Matches the test's name. */
  readonly name: RegExp;
  readonly reason: string;
}

export const CORRECTIONS: readonly Correction[] = [
  {
    release: 'f02b889a',
    file: 'test/integrations/bullmq/ticket-bridge.test.ts',
    name: /^the worker's limiter applies to them/,
    reason:
      'a job that a rate limit holds back stays waiting, as on Redis, instead of being counted as delayed',
  },
  {
    release: 'f02b889a',
    file: 'test/cli/topics.test.ts',
    name: /^alter warns when it adds partitions to a compacted topic/,
    reason: 'the cluster now sets keep.tombstones itself, so the warning no longer tells the user to set it',
  },
  {
    release: 'b49bbf1d',
    file: 'test/client/serde.test.ts',
    name: /^json rejects a nested ({}|Iterator|Error|1|NaN|Infinity|Invalid Date)/,
    reason: 'earlier programs send these values, so they are written with a warning unless onLoss is throw',
  },
  {
    release: 'b49bbf1d',
    file: 'test/client/serde.test.ts',
    name: /^json rejects a bare fraction/,
    reason: 'earlier programs read such fractions, so they are rounded with a warning unless onLoss is throw',
  },
];

/** A step of a released test that races with a running node. Its replacement leaves the test's expectations as they are. */
interface Race {
  readonly file: string;
  readonly step: string;
  readonly replacement: string;
}

/** The releases that have these steps. */
export const RACING_RELEASES = ['124c267d', 'f02b889a', 'b49bbf1d', '3e067593'];

export const RACES: readonly Race[] = [
  {
    // The node creates files while the directory is being removed.
    file: 'test/testing/faults.test.ts',
    step: "await rm(dataDir, { recursive: true });\n  await writeFile(dataDir, 'in the way');",
    replacement: `const fs = process.getBuiltinModule('node:fs');
  fs.renameSync(dataDir, dataDir + '-moved');
  fs.writeFileSync(dataDir, 'in the way');`,
  },
  {
    // The node may already have failed on a file of its own, which leaves two nodes for the topic.
    file: 'test/testing/faults.test.ts',
    step: "createTopic({ name: 'more', partitions: 6 })",
    replacement: "createTopic({ name: 'more', partitions: 6, replicationFactor: 2 })",
  },
];

/** A default of a connector that differs from that of a release, although its configs behave as they did. */
interface ChangedDefault {
  readonly release: string;
  readonly key: string;
  readonly reason: string;
}

export const CHANGED_DEFAULTS: readonly ChangedDefault[] = [
  {
    release: 'b49bbf1d',
    key: 'onRejectedRow',
    reason: 'a source whose state that release has written takes its default from the state',
  },
  {
    release: '3e067593',
    key: 'forcePathStyle',
    reason: 'without the key, a sink tries path-style URLs and then the virtual-hosted ones of that release',
  },
];
