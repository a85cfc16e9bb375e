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
