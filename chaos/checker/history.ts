/**
 * A history lists client operations in order of completion. Partitions are named like `topic-0`. All times
 * are milliseconds on one clock. If one operation ends when another starts, the two count as concurrent.
 *
 * Operations that are checked for linearizability (topic changes, offset commits and fetches) must be one
 * request each, because a retry after a lost response can take effect twice.
 *
 * An hour on real processes produces millions of records, so the checker accepts any `Iterable`. The recorder
 * uses `compact-history.ts`, which needs 16 bytes per observed record and stores each value once. Values must
 * be unique but can be short (`p0-17`).
 */

export interface SeenRecord {
  readonly partition: string;
  readonly offset: number;
  readonly value: string;
}

/** `failed` means that the operation definitely had no effect. `unknown` means that the response was lost. */
export type Outcome = 'ok' | 'failed' | 'unknown';

export interface Send {
  readonly type: 'send';
  readonly process: string;
  /** Numbers the sends of one process in call order. */
  readonly sequence: number;
  readonly partition: string;
  /** Unique in the history. */
  readonly value: string;
  readonly outcome: Outcome;
  /** Set only if the outcome is `ok`. */
  readonly offset?: number;
}

/** A send was pending during a quorum recovery. Its producer resends it with a new id, which can duplicate it once. */
interface Resend {
  readonly type: 'resend';
  readonly value: string;
}

/**
 * A transaction. Once its outcome is known, its records are also recorded as sends: `ok` if it committed and
 * `failed` if it aborted. All readers in such a history must use `read_committed`.
 */
export interface Transaction {
  readonly type: 'transaction';
  readonly process: string;
  readonly outcome: Outcome;
  readonly writes: readonly Pick<SeenRecord, 'partition' | 'value'>[];
  /** The values that the transaction read before it committed. */
  readonly reads: readonly string[];
  /**
   * True if no other producer writes to these partitions during the transaction, for example because a group
   * assigns them exclusively. Otherwise Kafka lets the writes of two transactions interleave.
   */
  readonly isAlone?: boolean;
}

/** The records that one `poll` returned. A final reader reads the whole log after all faults are healed. */
export interface Poll {
  readonly type: 'poll';
  readonly reader: string;
  readonly isFinal?: boolean;
  readonly records: readonly SeenRecord[];
}

/** An assignment, seek or rebalance set a reader's position, so its next record need not follow its last. */
interface Reposition {
  readonly type: 'reposition';
  readonly reader: string;
  readonly partitions: readonly string[];
  /** The new position, if it is known. The next record is then the first one at or after it. */
  readonly offset?: number;
}

/**
 * Retention or an administrator advanced a partition's log start offset. Record this on every change or
 * periodically, and once at the end. Without it, records missing from the start of a log count as lost.
 */
export interface LogStart {
  readonly type: 'logStart';
  readonly partition: string;
  readonly offset: number;
  /** The reporting node's high watermark at that moment. */
  readonly highWatermark?: number;
  /** The advance is legitimate if one of these allows it. Otherwise it excuses no loss. */
  readonly grounds: {
    /** The offset below which a request, finished jobs or the topic's deletion allow records to be deleted. */
    readonly deletableEnd: number;
    /** The true age of the last deleted record, if the topic has `retention.ms`. */
    readonly age?: { readonly ms: number; readonly retentionMs: number };
    /** The size of the remaining records, if the topic has `retention.bytes`. */
    readonly size?: { readonly bytes: number; readonly retentionBytes: number };
  };
}

/** Something that expires by time was found missing. */
export interface Missing {
  readonly type: 'missing';
  readonly what: 'tombstone' | 'committed offset' | 'producer' | 'job result';
  readonly name: string;
  /** The true time since it was written. */
  readonly ageMs: number;
  /** Its retention in the right config. */
  readonly retentionMs: number;
}

interface Timed {
  readonly startedAt: number;
  /** The time at which the response arrived or the client gave up. */
  readonly endedAt: number;
}

export interface Commit extends Timed {
  readonly type: 'commit';
  readonly group: string;
  readonly member: string;
  readonly partition: string;
  /** The offset of the next record to read. */
  readonly offset: number;
  /** A commit that was rejected because its member or epoch is fenced is `failed`. */
  readonly outcome: Outcome;
  /** True for a deliberate reset by an administrator or non-member, which may lower the offset. */
  readonly isReset?: boolean;
}

/** The response to an OffsetFetch request. Requests without a response are not recorded. */
export interface FetchedOffset extends Timed {
  readonly type: 'fetchedOffset';
  readonly group: string;
  readonly process: string;
  readonly partition: string;
  /** Undefined if no offset is committed. */
  readonly offset?: number;
}

/** One attempt to create or delete a topic. */
export interface TopicChange extends Timed {
  readonly type: 'createTopic' | 'deleteTopic';
  readonly process: string;
  readonly topic: string;
  readonly outcome: Outcome;
  /** The id of the created or deleted topic, if the outcome is `ok`. */
  readonly topicId?: string;
  /** Set if the request failed because the topic already exists or does not exist. */
  readonly rejection?: 'exists' | 'missing';
}

/** One node's metadata response for a topic. */
export interface DescribedTopic extends Timed {
  readonly type: 'describedTopic';
  readonly process: string;
  readonly topic: string;
  /** Undefined if the topic does not exist. */
  readonly topicId?: string;
  /**
   * True if the request was made after all faults were healed, so the response must be current. Earlier
   * responses may be stale, and are wrong only if they list a topic that was never created.
   */
  readonly isFinal?: boolean;
}

/** A member received partitions, released them (`revoked`), or found them already reassigned (`lost`). */
export interface Ownership {
  readonly type: 'assigned' | 'revoked' | 'lost';
  readonly group: string;
  readonly member: string;
  readonly partitions: readonly string[];
  readonly at: number;
  /** The group generation of an assignment, if the client exposes it. */
  readonly generation?: number;
  /** The `group.instance.id` of a static member, which survives restarts. */
  readonly instance?: string;
}

/** All static members of a group have joined. From now on they may restart, but membership is fixed. */
interface Settled {
  readonly type: 'settled';
  readonly group: string;
  /** A member that rejoins within this time must keep its partitions. Undefined if membership changes again. */
  readonly awayMsMax: number | undefined;
}

/** The coordinator has removed an empty group. As in Kafka, a new group with that id starts at generation 1. */
interface GroupRemoved {
  readonly type: 'groupRemoved';
  readonly group: string;
}

/** One replica's records below its high watermark, read directly from its log at the end of the run. */
export interface NodeLog {
  readonly type: 'nodeLog';
  readonly node: string;
  readonly partition: string;
  readonly startOffset: number;
  readonly highWatermark: number;
  readonly records: readonly { readonly offset: number; readonly value: string }[];
}

export type Operation =
  | Send
  | Resend
  | Transaction
  | Poll
  | Reposition
  | LogStart
  | Missing
  | Commit
  | FetchedOffset
  | Ownership
  | Settled
  | GroupRemoved
  | TopicChange
  | DescribedTopic
  | NodeLog;

/** The checker iterates over a history several times and must get the same operations each time. */
export type History = Iterable<Operation>;

/** A violation of one of the checker's rules. */
export interface Anomaly {
  readonly rule:
    | 'inconsistent offsets'
    | 'duplicate'
    | 'lost write'
    | 'failed write seen'
    | 'torn transaction'
    | 'write cycle'
    | 'circular information flow'
    | 'poll skip'
    | 'non-monotonic poll'
    | 'non-monotonic send'
    | 'unseen'
    | 'committed offset goes back'
    | 'owner starts elsewhere'
    | 'two owners'
    | 'read without owning'
    | 'moved by a restart'
    | 'fenced member commits'
    | 'prefix loss'
    | 'middle loss'
    | 'suffix loss'
    | 'log start beyond the high watermark'
    | 'deleted too early'
    | 'topics not linearizable'
    | 'topic from nowhere'
    | 'offsets not linearizable'
    | 'too wide to decide';
  readonly message: string;
}
