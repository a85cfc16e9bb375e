/**
 * Decides what a transactional producer may do next, and what the answers of its coordinator mean (KIP-98, in
 * the second version of KIP-890). Pure: `transactional-producer.ts` carries the steps out.
 */

import { type ErrorName, KafkaError } from '../../protocol/errors.ts';
import { ClientError, isRetriable } from '../errors.ts';

/** A producer as its record batches name it. Each transaction has its own epoch. */
export interface ProducerIdentity {
  readonly producerId: number;
  readonly producerEpoch: number;
}

/** The next thing to carry out for the call that is under way. */
export type TransactionStep = 'initialize' | 'flush' | 'commit' | 'abort';

/**
 * `failed`: it can only be aborted. `commitUnknown` and `abortUnknown`: the coordinator did not answer in time, so
 * only a repeated request tells the outcome. `fenced`: another producer took over, for good.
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

/** The phases in which each call is legal. */
const LEGAL = {
  begin: ['idle', 'abortUnknown'],
  send: ['open'],
  commit: ['open', 'commitUnknown'],
  abort: ['open', 'failed', 'abortUnknown'],
} as const satisfies Record<string, readonly Phase[]>;
/** The calls that lead to another phase. */
const CALLS = ['begin', 'commit', 'abort'] as const;

/** By these a broker says that another producer has this one's place. */
const FENCED: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'PRODUCER_FENCED',
  'INVALID_PRODUCER_EPOCH',
  'INVALID_PRODUCER_ID_MAPPING',
]);

export class TransactionCore {
  readonly #transactionalId: string;
  #phase: Phase = 'idle';
  #producer: ProducerIdentity | undefined;
  /** Records or offsets were sent, so there is something for the coordinator to end. */
  #hasContent = false;
  #cause: unknown;
  /** The identity is from before the cluster was restored or replaced. */
  #isStale = false;

  constructor(transactionalId: string) {
    this.#transactionalId = transactionalId;
  }

  /** The identity of the open transaction. */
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

  /** Checks that records and offsets may be added to the transaction now. `isEmpty`: there are none to add. */
  add(isEmpty = false): void {
    this.#check('send');
    this.#hasContent ||= !isEmpty;
  }

  commit(): void {
    this.#check('commit');
    this.#phase = this.#phase === 'open' ? 'flushing' : 'committing';
  }

  abort(): void {
    this.#check('abort');
    this.#phase = 'aborting';
  }

  /** Returns the next step of the call under way, or undefined once it is done. Throws when it cannot be. */
  next(): TransactionStep | undefined {
    switch (this.#phase) {
      case 'beginning':
        if (this.#producer === undefined || this.#isStale) return 'initialize';
        // The abort of the last transaction had no answer.
        if (this.#hasContent) return 'abort';
        this.#phase = 'open';
        return undefined;
      case 'flushing':
        return 'flush';
      case 'committing':
      case 'aborting':
        // The new identity aborts whatever the restored cluster has open.
        if (this.#isStale) return 'initialize';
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

  /** A step was carried out. The coordinator's answers name the producer that goes on. */
  done(step: TransactionStep, producer: ProducerIdentity | undefined): void {
    if (step === 'flush') {
      if (this.#phase === 'flushing') this.#phase = 'committing';
      return;
    }
    this.#producer = producer;
    this.#hasContent = false;
    this.#isStale = false;
  }

  /**
   * The cluster was restored or replaced, so it may lack some records of the transaction, which can only be aborted.
   * Unlike a fenced producer, this one may go on under a new identity.
   */
  onClusterReset(error: Error): void {
    this.#isStale = true;
    if (!['open', 'flushing', 'committing', 'commitUnknown'].includes(this.#phase)) return;
    this.#phase = 'failed';
    this.#cause = error;
  }

  get isStale(): boolean {
    return this.#isStale;
  }

  /** The coordinator refused a step or did not answer in time. Returns the error for the application. */
  refused(step: TransactionStep, error: unknown): unknown {
    if (step === 'initialize') {
      this.#phase = 'idle';
      return error;
    }
    if (!(error instanceof KafkaError) || isRetriable(error)) {
      this.#phase = step === 'commit' ? 'commitUnknown' : 'abortUnknown';
      const message = `${this.#name}: the ${step} has no answer`;
      return new ClientError('TRANSACTION_UNFINISHED', message, { cause: error, retriable: true });
    }
    const isAbortable = error.code === 'TRANSACTION_ABORTABLE' || error.code === 'INVALID_TXN_STATE';
    this.#phase = step === 'commit' && isAbortable ? 'failed' : 'fenced';
    this.#cause = error;
    return this.#illegal();
  }

  /**
   * A record or offsets of the transaction failed. Returns true if that is news: the transaction can only be
   * aborted from now on.
   */
  fail(error: unknown): boolean {
    if (this.#phase !== 'open' && this.#phase !== 'flushing') return false;
    this.#phase = isFenced(error) ? 'fenced' : 'failed';
    this.#cause = error;
    return true;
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
    if (this.#phase === 'failed')
      return new ClientError('TRANSACTION_FAILED', `${this.#name} must be aborted${why}`, { cause });
    if (this.#phase === 'fenced')
      return new ClientError('TRANSACTION_FENCED', `${this.#name} is out of this producer's hands${why}`, {
        cause,
      });
    const legal = CALLS.filter((call) => this.allows(call)).join('() or ');
    const next = legal === '' ? 'await the call under way' : `call ${legal}()`;
    return new ClientError('INVALID_STATE', `${this.#name} is ${this.#phase}: ${next} first`);
  }
}

function isFenced(error: unknown): boolean {
  for (let each = error; each instanceof Error; each = each.cause)
    if (each instanceof KafkaError && FENCED.has(each.code)) return true;
  return false;
}
