/**
 * Tells the consumers that feed a transactional producer when its transactions begin and end. It does no I/O.
 *
 * A consumer is known to feed a producer once it is passed to `sendOffsets`, or if a callback of `transaction` polls it
 * before its first `await`. Until then, it only learns of aborts in its client during which it has returned records.
 */

/** `fenced` is an abort after which the application needs a new producer. */
export type InputOutcome = 'committed' | 'aborted' | 'fenced' | 'unknown';

/** A consumer whose offsets can join a transaction. `consumer/transaction-input.ts` implements it. */
export interface TransactionInput {
  readonly isClosed: boolean;
  /** The number of records that it has returned. */
  readonly recordCount: number;
  /** The number of callbacks that may have polled it, and still run although their transaction has timed out. */
  lateCallbacks: number;
  onBegin(): void;
  onEnd(outcome: InputOutcome): void;
  /** A transaction has aborted whose input may have come from this consumer. */
  onSuspicion(): void;
  /** A transaction has aborted whose input this consumer may have returned before it began. */
  onOtherAbort(): void;
  /** The callback of an aborted transaction has run, and may have polled, while a later one was open. */
  onOutlived(): void;
}

/** The open consumers of each client that have a group and commit manually. */
const candidates = new WeakMap<object, Set<TransactionInput>>();

/** The producer of each client that began a transaction last. */
const latest = new WeakMap<object, TransactionInputs>();

export function candidatesOf(client: object): Set<TransactionInput> {
  const inputs = candidates.get(client) ?? new Set();
  candidates.set(client, inputs);
  return inputs;
}

export class TransactionInputs {
  /** The number of transactions that have begun in this process. It orders them with the events of consumers. */
  static begun = 0;
  /** The producer whose callback is in its first, synchronous part. */
  static calling: TransactionInputs | undefined;
  /** The value of `begun` for the current transaction. */
  number = 0;
  readonly #client: object;
  readonly #candidates: ReadonlySet<TransactionInput>;
  readonly #inputs = new Set<TransactionInput>();
  /** The `recordCount` of each candidate when the current transaction began. */
  readonly #counts = new Map<TransactionInput, number>();

  constructor(client: object) {
    this.#client = client;
    this.#candidates = candidatesOf(client);
  }

  onBegin(): void {
    this.number = ++TransactionInputs.begun;
    latest.set(this.#client, this);
    for (const input of this.#inputs) input.onBegin();
    this.#counts.clear();
    for (const input of this.#candidates) this.#counts.set(input, input.recordCount);
  }

  call<T>(callback: () => T): T {
    const outer = TransactionInputs.calling;
    TransactionInputs.calling = this;
    try {
      return callback();
    } finally {
      TransactionInputs.calling = outer;
    }
  }

  /** Returns true if `input` is new to this producer. */
  add(input: TransactionInput): boolean {
    if (this.#inputs.has(input)) return false;
    for (const each of this.#inputs) if (each.isClosed) this.#inputs.delete(each);
    this.#inputs.add(input);
    if (!this.#hasRead(input)) input.onBegin();
    return true;
  }

  onEnd(outcome: InputOutcome): void {
    for (const input of this.#inputs) input.onEnd(outcome);
    for (const input of this.#candidates) {
      const isSuspect = outcome === 'fenced' || (outcome === 'aborted' && this.#hasRead(input));
      if (this.#inputs.has(input)) continue;
      if (isSuspect) input.onSuspicion();
      else if (outcome === 'aborted') input.onOtherAbort();
    }
  }

  /** Notes that the call of `transaction` has ended before its callback. */
  onInterrupted(running: Promise<unknown>): void {
    const inputs = [...this.#candidates].filter((input) => this.#inputs.has(input) || this.#hasRead(input));
    for (const input of inputs) input.lateCallbacks++;
    void Promise.allSettled([running]).then(() => {
      for (const input of inputs) input.lateCallbacks--;
    });
  }

  /** Returns true if another producer has taken over, whose open transaction a rewind would give records twice. */
  onOutlived(): boolean {
    if (latest.get(this.#client) === this) return false;
    for (const input of this.#candidates)
      if (this.#inputs.has(input) || this.#hasRead(input)) input.onOutlived();
    return true;
  }

  /** True if a consumer of this client has returned records since the transaction began. */
  #hasRead(input: TransactionInput): boolean {
    return this.#candidates.has(input) && input.recordCount > (this.#counts.get(input) ?? 0);
  }
}
