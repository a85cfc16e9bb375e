/** The options of a stream processing application, and their defaults. */

import { ClientError } from '../../core/client/errors.ts';
import { withLimits } from '../../core/client/limits.ts';
import {
  check,
  checkedLater,
  keyOf,
  object,
  ofType,
  oneOf,
  type Rule,
  type Rules,
  rule,
  withMethods,
} from '../../core/client/option-rules.ts';
import { withEdition } from '../../core/platform/editions.ts';
import { COMPRESSION, type CompressionName } from '../../core/protocol/codecs/compression.ts';
import type { Semantics } from '../admin/streams-semantics.ts';
import { SEMANTICS_RULE, VIEW_RULES, type ViewOptions } from '../dsl/options.ts';
import type { QueryTransport } from '../queries/transport.ts';
import type { StateStorage } from './storage.ts';

/** The numeric options of `streams()`. */
export type StreamsLimits = {
  /** The topology epoch (KIP-1071). Add 1 to roll out new topics or stores while old instances run. Default 0. */
  version: number;
  /**
   * The time between two transactions, in milliseconds (Kafka: `commit.interval.ms`). Default 100. If it is not set, an
   * application with `views` also commits as soon as it has nothing more to do.
   */
  commitIntervalMs: number;
  /**
   * The longest transaction in milliseconds, including its `mapAsync` calls (Kafka: `transaction.timeout.ms`).
   * Default 10,000, or twice `commitIntervalMs` if that is more.
   */
  transactionTimeoutMs: number;
  /**
   * The time in milliseconds for which an input partition without new records holds back the watermark. A record is on
   * time if it is written at most this long after newer records in other partitions. Default 5,000.
   */
  idleTimeoutMs: number;
  /**
   * How far an event time may be ahead of the wall clock and of its record's timestamp, in milliseconds. A record
   * beyond that follows `onError` and moves no clock. Default one hour, and no limit with `semantics` 1.
   */
  timestampAheadMsMax: number;
  /** The number of other instances that keep a copy of each task's state (Kafka: `num.standby.replicas`). Default 0. */
  standbyReplicas: number;
  /** The estimated size of the state in memory at which the instance stops, in bytes. Default 512 MiB. */
  stateBytesMax: number;
  /** The maximum number of rows that a query returns. Default 10,000. */
  queryRowsMax: number;
  /** The time for which a query waits for a task that is moving or restoring, in milliseconds. Default 10,000. */
  queryTimeoutMs: number;
};

/** The options of `streams()`, in addition to the numeric options in `StreamsLimits`. */
export interface StreamsOptions extends Partial<StreamsLimits>, ViewOptions {
  /** The group id, and the prefix of internal topics and transactional ids (Kafka: `application.id`). */
  readonly applicationId: string;
  /** Where a stream without committed offsets starts. Tables always start at the beginning. Default `earliest`. */
  readonly from?: 'earliest' | 'latest';
  /** The handling of a record that cannot be decoded or makes an operator throw. Default `stop`. */
  readonly onError?:
    | 'stop'
    | 'skip'
    | {
        /** The topic that receives such records, exactly once. It is created if necessary. */
        readonly deadLetterTopic: string;
      };
  /**
   * The stores that may continue from the committed offsets although they are new or their inputs have changed, and the
   * removed repartition topics whose records may be discarded, and the output topics in which a change of `semantics`
   * may move the keys of windows. Set it for one deployment only.
   */
  readonly acceptChanges?: readonly string[];
  /**
   * The rules for table joins, `toTable` and the partitions of windows. By default, an application keeps those that
   * it has, also after a reset, and a new one gets 2. Stop all instances to change them.
   */
  readonly semantics?: Semantics | undefined;
  /**
   * Once the application has started, it logs a warning and keeps trying, instead of stopping, while the nodes reject
   * its credentials, or while a new cluster lacks its topics. It also waits for a schema registry that is down at
   * its start. Default false, or true with an edition.
   */
  readonly autoRecover?: boolean;
  /** The compression of output, repartition and changelog records. Default `none`. If it is not set, the changelogs of `onDisk()` have gzip. */
  readonly compression?: CompressionName;
  /** Where the instance keeps its state. Default `inMemory()`, or `onDisk()` with an edition. */
  readonly storage?: StateStorage | undefined;
  /**
   * Identifies the functions of the tables and everything that they read, such as a hash of the build and its settings.
   * A start with the same value does not evaluate the stored rows again. With an edition, the default is a digest of the functions.
   */
  readonly codeVersion?: string | undefined;
  /** Lets instances query each other, as in `httpQueries({ host, secret })`. By default, no port is opened. */
  readonly queries?: QueryTransport | undefined;
}

export type Settings = Required<StreamsOptions> & {
  /** False if `timestampAheadMsMax` is the default, which does not apply with semantics 1. */
  readonly limitsTimestamps: boolean;
  /** True with `views`, unless the application has chosen its `commitIntervalMs`. */
  readonly commitsEarly: boolean;
  /** True if the default of `storage` is `onDisk()`. */
  readonly prefersDisk?: boolean;
  /** True if the default of `codeVersion` is a digest of the functions. */
  readonly inspectsCode?: boolean;
  /** False if the application has chosen its `compression`. */
  readonly compressesChangelogs: boolean;
  /** False if `views` is a default. */
  readonly hasChosenViews: boolean;
  /** That of the client. With one, a start fails where it would otherwise only warn of an unsafe state. */
  readonly edition: number | undefined;
};

const LIMITS: StreamsLimits = {
  version: 0,
  commitIntervalMs: 100,
  transactionTimeoutMs: 10_000,
  idleTimeoutMs: 5_000,
  timestampAheadMsMax: 3_600_000,
  standbyReplicas: 0,
  stateBytesMax: 536_870_912,
  queryRowsMax: 10_000,
  queryTimeoutMs: 10_000,
};

export function checkOption(isValid: boolean, problem: string): void {
  if (!isValid) throw new ClientError('INVALID_CONFIG', `streams: ${problem}`);
}

const isName = (name: unknown): boolean =>
  typeof name === 'string' && /^[\w.-]{1,249}$/.test(name) && !/^\.+$/.test(name);

const unlessAbsent =
  (expected: Rule): Rule =>
  (value, path) =>
    value ? expected(value, path) : undefined;

const RULES: Rules<Omit<StreamsOptions, keyof StreamsLimits>> = {
  applicationId: rule('a name of letters, digits, ".", "_" and "-"', isName),
  from: oneOf('earliest', 'latest'),
  onError: rule(
    "'stop', 'skip' or { deadLetterTopic: 'name' }",
    (value) => value === 'stop' || value === 'skip' || isName(Object(value).deadLetterTopic),
  ),
  acceptChanges: rule('a list of names', (value) => Array.isArray(value) && value.every(isName)),
  semantics: SEMANTICS_RULE,
  ...VIEW_RULES,
  autoRecover: ofType('boolean'),
  compression: keyOf(COMPRESSION),
  storage: unlessAbsent(withMethods('onDisk(), inMemory() or lmdb({ directory })', 'open')),
  codeVersion: rule('a non-empty string', (value) => typeof value === 'string' && value !== ''),
  queries: unlessAbsent(withMethods('httpQueries({ host, secret })', 'listen')),
};
const OPTIONS = object(
  { ...RULES, ...Object.fromEntries(Object.keys(LIMITS).map((name) => [name, checkedLater])) },
  { required: ['applicationId'], namesIn: Object.keys },
);

/** Checks the options and fills in the defaults. */
export function settingsOf(given: StreamsOptions, edition?: number): Settings {
  check('streams', OPTIONS, given);
  const options = withEdition(edition, 'streams', withEdition(edition, 'readers', given));
  const {
    applicationId,
    from = 'earliest',
    onError = 'stop',
    acceptChanges = [],
    autoRecover = false,
    compression = 'none',
    semantics,
    storage,
    queries,
    consistent = false,
    views = consistent,
  } = options;
  checkOption(views || !consistent, 'consistent requires views; remove views: false');
  const timeoutMsMin = 2 * (options.commitIntervalMs ?? LIMITS.commitIntervalMs);
  const defaults = { ...LIMITS, transactionTimeoutMs: Math.max(LIMITS.transactionTimeoutMs, timeoutMsMin) };
  const limits = withLimits('streams', defaults, options, {
    version: { min: 0, max: 0x7fff_ffff },
    standbyReplicas: { min: 0 },
    idleTimeoutMs: { min: 0 },
    timestampAheadMsMax: { min: 0 },
    transactionTimeoutMs: { min: timeoutMsMin, max: 0x7fff_ffff },
  });
  return {
    ...limits,
    applicationId,
    from,
    onError,
    acceptChanges,
    semantics,
    autoRecover,
    compression,
    storage,
    queries,
    views,
    consistent,
    limitsTimestamps: options.timestampAheadMsMax !== undefined,
    hasChosenViews: given.views !== undefined || consistent,
    edition,
    codeVersion: options.codeVersion,
    compressesChangelogs: options.compression === undefined,
    ...withEdition(edition, 'state', {}),
    commitsEarly: views && options.commitIntervalMs === undefined,
  };
}
