/**
 * The state machine of a transactional producer (KIP-98, with transaction version 2 of KIP-890). It does no
 * I/O; `transactional-producer.ts` executes its steps.
 */

import { assert } from '../../platform/assert.ts';
import { type ErrorName, KafkaError } from '../../protocol/errors/errors.ts';
import { ClientError, isRetriable } from '../errors.ts';

/** The producer id and epoch written to record batches. Each transaction has its own epoch. */
export interface ProducerIdentity {
  readonly producerId: number;
  readonly producerEpoch: number;
}

/** The next action needed to complete a `begin`, `commit` or `abort` call. */
export type TransactionStep = 'initialize' | 'flush' | 'commit' | 'abort';

/**
 * The transaction state. In `failed`, the transaction can only be aborted. In `commitUnknown` and
 * `abortUnknown`, EndTxn timed out and must be repeated to learn the outcome. `fenced` is permanent.
 */
type Phase =
  | 'idle'
  | 'beginning'
  | 'open'
  | 'failed'
  | 'flushing'
  | 'committing'
  | 'commitUnknown'
  | 'aborting'
  | 'abortUnknown'
  | 'fenced';

/** The transaction states in which each producer method may be called. */
const LEGAL = {
  begin: ['idle', 'abortUnknown'],
  send: ['open'],
  commit: ['open', 'commitUnknown'],
  abort: ['open', 'failed', 'abortUnknown'],
} as const satisfies Record<string, readonly Phase[]>;
/** The producer methods that change the transaction state. */
const CALLS = ['begin', 'commit', 'abort'] as const;

/** Errors that mean that this producer has been fenced. */
const FENCED: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'PRODUCER_FENCED',
  'INVALID_PRODUCER_EPOCH',
  'INVALID_PRODUCER_ID_MAPPING',
]);

export class TransactionCore {
  readonly #transactionalId: string;
  #phase: Phase = 'idle';
  #producer: ProducerIdentity | undefined;
  /** True if records or offsets were sent. An empty transaction needs no EndTxn request. */
  #hasContent = false;
  #cause: unknown;
  /** True if the producer id and epoch were issued before the cluster was restored or replaced. */
  #isStale = false;
  /** True if a commit request may have taken effect, and no response has shown whether it did. */
  #mayHaveCommitted = false;

  #fenceReason: string | undefined;
  /** Returns why the producer was fenced if the client knows better than the response, which does not say. */
  readonly #whyFenced: () => string | undefined;

  constructor(transactionalId: string, whyFenced = (): string | undefined => undefined) {
    this.#whyFenced = whyFenced;
    this.#transactionalId = transactionalId;
  }

  /** The producer id and epoch of the open transaction. */
  get producer(): ProducerIdentity {
    if (this.#producer === undefined) throw this.#illegal();
    return this.#producer;
  }

  allows(call: keyof typeof LEGAL): boolean {
    return (LEGAL[call] as readonly Phase[]).includes(this.#phase);
  }

  begin(): void {
    this.#check('begin');
    this.#phase = 'beginning';
  }

  /**
   * Checks that records or offsets may be added now, and marks the transaction as non-empty unless `isEmpty`
   * is set.
   */
  add(isEmpty = false): void {
    this.#check('send');
    this.#hasContent ||= !isEmpty;
  }

  commit(): void {
    if (this.#phase === 'fenced' && this.#mayHaveCommitted) throw this.#unknownOutcome();
    this.#check('commit');
    this.#phase = this.#phase === 'open' ? 'flushing' : 'committing';
  }

  abort(): void {
    this.#check('abort');
    this.#phase = 'aborting';
  }

  /**
   * Returns the next step of the current call, or undefined once it is complete. Throws if the transaction
   * has failed or the producer is fenced.
   */
  next(): TransactionStep | undefined {
    switch (this.#phase) {
      case 'beginning':
        if (this.#producer === undefined || this.#isStale) return 'initialize';
        // The previous transaction's abort got no response, so repeat it first.
        if (this.#hasContent) return 'abort';
        this.#phase = 'open';
        return undefined;
      case 'flushing':
        return 'flush';
      case 'committing':
      case 'aborting':
        // If the cluster was restored or replaced, the producer id is no longer valid for EndTxn. Send
        // InitProducerId instead, which obtains a new one and aborts any open transaction.
        if (this.#isStale) return 'initialize';
        assert(this.#producer !== undefined, 'an open transaction has a producer id');
        if (this.#hasContent) return this.#phase === 'committing' ? 'commit' : 'abort';
        this.#phase = 'idle';
        return undefined;
      case 'failed':
      case 'fenced':
        throw this.#illegal();
      default:
        return undefined;
    }
  }

  /**
   * Records a completed step. `producer` is the id and epoch that the coordinator returned for the next
   * transaction.
   */
  done(step: TransactionStep, producer: ProducerIdentity | undefined): void {
    if (step === 'flush') {
      if (this.#phase === 'flushing') this.#phase = 'committing';
      return;
    }
    this.#producer = producer;
    this.#hasContent = false;
    this.#mayHaveCommitted = false;
    if (step === 'initialize') this.#isStale = false;
    // The confirmation counts even if the client has learned of a reset while it was in flight.
    if (step === 'commit' && this.#isStale) this.#phase = 'idle';
  }

  /** Records a failed attempt of a step that may have taken effect nevertheless. */
  unconfirmed(step: TransactionStep): void {
    this.#mayHaveCommitted ||= step === 'commit';
  }

  /**
   * Fails the open transaction, because a restored or replaced cluster may lack some of its records. After
   * aborting, the producer can continue with a new id and epoch.
   */
  onClusterReset(error: Error): void {
    this.#isStale = true;
    if (!['open', 'flushing', 'committing', 'commitUnknown'].includes(this.#phase)) return;
    this.#phase = 'failed';
    this.#cause = error;
  }

  /** True while the coordinator may hold an open transaction of this producer. */
  get isUnfinished(): boolean {
    return this.#hasContent && this.#phase !== 'fenced';
  }

  get isFenced(): boolean {
    return this.#phase === 'fenced';
  }

  get isStale(): boolean {
    return this.#isStale;
  }

  /** Handles a step that was rejected or timed out. Returns the error to throw to the application. */
  rejected(step: TransactionStep, error: unknown): unknown {
    if (step === 'initialize') {
      this.#phase = 'idle';
      return error;
    }
    if (!(error instanceof KafkaError) || isRetriable(error)) {
      this.#phase = step === 'commit' ? 'commitUnknown' : 'abortUnknown';
      const message = `${this.#name}: the ${step} was not confirmed by the coordinator`;
      return new ClientError('TRANSACTION_UNFINISHED', message, { cause: error, retriable: true });
    }
    // The successor's epoch hides whether an earlier attempt has committed.
    this.#mayHaveCommitted &&= step === 'commit' && isFenced(error);
    const isAbortable = error.code === 'TRANSACTION_ABORTABLE' || error.code === 'INVALID_TXN_STATE';
    this.#phase = step === 'commit' && isAbortable ? 'failed' : 'fenced';
    // The response has no message, and the standard text of this code suggests a fault of the caller.
    const isGone = step === 'commit' && error.code === 'INVALID_TXN_STATE';
    this.#cause = isGone
      ? new KafkaError(error.code, 'it is no longer open at the coordinator, as after a planned switch')
      : error;
    if (isFenced(error)) this.#fenceReason = this.#whyFenced();
    return this.#mayHaveCommitted ? this.#unknownOutcome() : this.#illegal();
  }

  /** Fails the transaction after a failed send or offset commit. Returns true if this changed its state. */
  fail(error: unknown): boolean {
    if (this.#phase !== 'open' && this.#phase !== 'flushing') return false;
    this.#phase = isFenced(error) ? 'fenced' : 'failed';
    this.#cause = error;
    if (this.#phase === 'fenced') this.#fenceReason = this.#whyFenced();
    return true;
  }

  /** Returns the error that explains a failed send best: `TRANSACTION_FENCED` if that is its cause. */
  explain(error: unknown): unknown {
    const isRaw = !(error instanceof ClientError && error.code.startsWith('TRANSACTION_'));
    return this.#phase === 'fenced' && isRaw && isFenced(error) ? this.#illegal() : error;
  }

  #unknownOutcome(): ClientError {
    const message = `${this.#name} may have committed before the producer was fenced; create a new producer`;
    return new ClientError('TRANSACTION_OUTCOME_UNKNOWN', message, { cause: this.#cause });
  }

  get #name(): string {
    return `transaction of ${this.#transactionalId}`;
  }

  #check(call: keyof typeof LEGAL): void {
    if (!this.allows(call)) throw this.#illegal();
  }

  #illegal(): ClientError {
    const cause = this.#cause;
    const why = cause instanceof Error ? `: ${cause.message}` : '';
    if (this.#phase === 'failed' && this.#mayHaveCommitted)
      return new ClientError('TRANSACTION_OUTCOME_UNKNOWN', `${this.#name} may have committed${why}`);
    if (this.#phase === 'failed')
      return new ClientError('TRANSACTION_FAILED', `${this.#name} must be aborted${why}`, { cause });
    if (this.#phase === 'fenced')
      return new ClientError(
        'TRANSACTION_FENCED',
        `${this.#name} cannot continue because the producer was fenced${this.#fenceReason ? `: ${this.#fenceReason}` : why}`,
        {
          cause,
        },
      );
    const legal = CALLS.filter((call) => this.allows(call)).join('() or ');
    const next = legal === '' ? 'await the pending call' : `call ${legal}()`;
    return new ClientError('INVALID_STATE', `${this.#name} is ${this.#phase}: ${next} first`);
  }
}

/** True if the error or one of its causes says that the coordinator has fenced the producer. */
export function isFenced(error: unknown): boolean {
  for (let each = error; each instanceof Error; each = each.cause)
    if (each instanceof KafkaError && FENCED.has(each.code)) return true;
  return false;
}
