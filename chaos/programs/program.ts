/**
 * Generates application programs: the members of one consumer group, what their handlers do wrong, and the faults
 * around them. A program is plain data, so fast-check can shrink it and a test can store it.
 */

import * as fc from 'fast-check';

/** `consumer.run`. An option that is undefined is omitted. */
export interface RunStyle {
  readonly kind: 'run';
  readonly concurrency: number;
  readonly orderBy: 'partition' | 'key' | 'none';
  readonly attempts?: number;
  readonly backoffMs?: number;
  readonly hasDeadLetters: boolean;
  /** The handler calls `finish` after every `finishEvery` records, or never if that is 0. */
  readonly batch?: { readonly size: number; readonly waitMs: number; readonly finishEvery: number };
  /** Whether a transaction has the member's name as its id, instead of a random one. */
  readonly hasOwnId: boolean;
}

/** `poll` with `producer.transaction` and `sendOffsets`. */
export interface TransactionStyle {
  readonly kind: 'transaction';
  readonly polls: number;
  readonly pollsBefore: boolean;
  /** The callback awaits something else first, which hides from the producer which consumer it polls. */
  readonly startsLate: boolean;
  /** Handles the records in the branches of a `Promise.all`. */
  readonly isParallel: boolean;
  /**
   * What follows a failure. If a handler has thrown, `sameRecords` repeats the transaction with the records that were
   * polled before it, and `keepRecords` adds the next polls to them.
   */
  readonly recovery: 'seekToCommitted' | 'pollAgain' | 'sameRecords' | 'keepRecords' | 'newProducer';
  /** The option `timeoutMs` of `producer.transaction`. */
  readonly callTimeoutMs?: number;
}

export type Style = RunStyle | TransactionStyle | { readonly kind: 'forAwait' } | { readonly kind: 'poll' };

interface Listener {
  readonly onAssigned: 'return' | 'throw' | 'wait' | 'seekToCommitted';
  /** Also the behaviour of `onLost`. */
  readonly onRevoked: 'return' | 'throw' | 'wait' | 'commit' | 'hang';
  /** Whether `onRevoked` drops the records of its partitions that wait for a transaction. */
  readonly discards: boolean;
}

export interface MemberPlan {
  readonly style: Style;
  readonly joinAtMs: number;
  /** The time that each record takes. */
  readonly workMs: number;
  readonly pollRecordsMax: number;
  readonly autoCommit: boolean;
  readonly hasEdition: boolean;
  /** What the supervisor does with the consumer after its loop has ended. */
  readonly restart: 'reuse' | 'resubscribe' | 'replace';
  readonly listener?: Listener;
}

const ACTS = [
  'throw',
  'wait',
  'outlive',
  'throwUnrecoverable',
  'hang',
  'returnOnAbort',
  'break',
  'seekBack',
  'skip',
  'pause',
  'commit',
  'commitOwn',
  'close',
] as const;

/** What a handler does the first `times` that any member gets an input. `handler.ts` defines each kind. */
export interface Act {
  readonly kind: (typeof ACTS)[number];
  readonly input: number;
  /** The number of consecutive inputs that it applies to. */
  readonly span: number;
  readonly times: number;
  /** The time that the handler waits before it acts. */
  readonly afterMs: number;
  readonly durationMs: number;
}

const FAULTS = ['join', 'close', 'kill', 'freeze', 'reset', 'cut', 'dropResponses', 'killNode'] as const;

/**
 * A fault of the member that first gets an input, or of a node. Short delays aim it at the commit of that input. With
 * `join`, a copy of that member starts.
 */
export interface Fault {
  readonly kind: (typeof FAULTS)[number];
  readonly input: number;
  readonly afterMs: number;
  readonly durationMs: number;
  /** The node of `killNode`. `cut` and `dropResponses` affect this node, or all if there is no such node. */
  readonly node: number;
}

export interface Program {
  /** The seed of the simulator. */
  readonly seed: number;
  /** Whether every member copies its input in transactions, or none does. */
  readonly isTransactional: boolean;
  readonly nodes: 1 | 3;
  readonly partitions: number;
  readonly inputs: number;
  /** The inputs are written in bursts of this size. */
  readonly burst: number;
  readonly burstGapMs: number;
  readonly members: readonly MemberPlan[];
  readonly acts: readonly Act[];
  readonly faults: readonly Fault[];
}

/** Each option is listed with its simplest value first, to which fast-check shrinks. */
const oneOf = fc.constantFrom;
const plain = <T>(model: { [K in keyof T]: fc.Arbitrary<T[K]> }) =>
  fc.record<T>(model, { noNullPrototype: true }) as fc.Arbitrary<T>;
const sometimes = <T>(value: fc.Arbitrary<T>) => fc.oneof({ withCrossShrink: true }, oneOf(undefined), value);

const runStyle = plain<RunStyle>({
  kind: oneOf('run'),
  concurrency: oneOf(1, 3, 8),
  orderBy: oneOf('partition', 'key', 'none'),
  attempts: oneOf(undefined, 1, 2, Number.MAX_SAFE_INTEGER),
  backoffMs: oneOf(undefined, 0, 50, 700),
  hasDeadLetters: fc.boolean(),
  batch: sometimes(plain({ size: oneOf(3, 10), waitMs: oneOf(0, 300), finishEvery: oneOf(0, 1, 2) })),
  hasOwnId: fc.boolean(),
});

const transactionStyle = plain<TransactionStyle>({
  kind: oneOf('transaction'),
  polls: oneOf(1, 2, 4),
  pollsBefore: fc.boolean(),
  startsLate: fc.boolean(),
  isParallel: fc.boolean(),
  recovery: oneOf('seekToCommitted', 'pollAgain', 'sameRecords', 'keepRecords', 'newProducer'),
  callTimeoutMs: oneOf(undefined, undefined, 2_500),
});

const listener = plain<Listener>({
  onAssigned: oneOf('return', 'throw', 'wait', 'seekToCommitted'),
  onRevoked: oneOf('return', 'throw', 'wait', 'commit', 'commit', 'hang'),
  discards: oneOf(true, false),
});

const member = (style: fc.Arbitrary<Style>) =>
  plain<MemberPlan>({
    style,
    joinAtMs: oneOf(0, 0, 300, 700, 1_500, 4_000),
    workMs: oneOf(0, 5, 60, 250),
    pollRecordsMax: oneOf(500, 2, 6),
    autoCommit: oneOf(true, true, true, false),
    hasEdition: oneOf(true, false),
    restart: oneOf('reuse', 'resubscribe', 'replace'),
    listener: sometimes(listener),
  });

/** An index, which counts modulo the number of inputs. */
const input = fc.nat(39);

const act = plain<Act>({
  kind: fc.oneof(oneOf(...ACTS), oneOf('throw', 'wait', 'outlive', 'seekBack')),
  input,
  span: oneOf(1, 1, 1, 4, 9),
  times: oneOf(1, 1, 2, 6),
  afterMs: oneOf(0, 0, 30, 400),
  durationMs: oneOf(20, 150, 600, 2_000, 7_000),
});

/** The longest duration outlasts the time for which a producer repeats a commit. */
const fault = plain<Fault>({
  kind: oneOf(...FAULTS),
  input,
  afterMs: fc.oneof(fc.nat(12), fc.nat(300), fc.nat(2_000)),
  durationMs: oneOf(100, 100, 1_000, 1_000, 3_000, 3_000, 8_000, 8_000, 8_000, 65_000),
  node: fc.nat(4),
});

const programsOf = (isTransactional: boolean, style: fc.Arbitrary<Style>): fc.Arbitrary<Program> =>
  plain<Program>({
    isTransactional: oneOf(isTransactional),
    faults: fc.array(fault, { maxLength: 4 }),
    acts: fc.array(act, { maxLength: 8 }),
    members: fc.array(member(style), { minLength: 1, maxLength: 3 }),
    nodes: oneOf(1, 1, 1, 3),
    partitions: oneOf(1, 2, 3),
    inputs: oneOf(4, 12, 24, 40),
    burst: oneOf(40, 8, 3),
    burstGapMs: oneOf(100, 600),
    seed: fc.noShrink(fc.nat(999_999)),
  });

const loopStyle = oneOf<Style[]>({ kind: 'forAwait' }, { kind: 'forAwait' }, { kind: 'poll' });

/** The families of programs. In `mixed`, the members of one group have different styles. */
export const PROGRAMS = {
  run: programsOf(false, runStyle),
  loops: programsOf(false, loopStyle),
  runTransactions: programsOf(true, runStyle),
  pollTransactions: programsOf(true, transactionStyle),
  mixed: fc.oneof(
    programsOf(false, fc.oneof(runStyle, loopStyle)),
    programsOf(true, fc.oneof(runStyle, transactionStyle)),
  ),
} as const;

export type Family = keyof typeof PROGRAMS;
