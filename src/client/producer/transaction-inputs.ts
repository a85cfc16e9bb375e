/** Tells the consumers that feed a transactional producer how its transactions end. It does no I/O. */

export type InputOutcome = 'committed' | 'aborted' | 'unknown';

/** A consumer whose offsets a producer has sent. `consumer/transaction-input.ts` implements it. */
export interface TransactionInput {
  readonly isClosed: boolean;
  onEnd(outcome: InputOutcome): void;
}

/** Counts the transactions of the process, which orders them with the reads of consumers of any client. */
export const transactionCounts = { begun: 0, aborted: 0 };

/** The clients in which a transaction has aborted. A fenced producer's successor must know that too. */
const clientsWithAborts = new WeakSet<object>();

export class TransactionInputs {
  /** The value of `transactionCounts.begun` for the current transaction. */
  number = 0;
  readonly #client: object;
  readonly #inputs = new Set<TransactionInput>();

  constructor(client: object) {
    this.#client = client;
  }

  onBegin(): void {
    this.number = ++transactionCounts.begun;
  }

  /** Returns true if `input` is new to this producer, and may have missed an abort. */
  add(input: TransactionInput): boolean {
    if (this.#inputs.has(input)) return false;
    for (const each of this.#inputs) if (each.isClosed) this.#inputs.delete(each);
    this.#inputs.add(input);
    return clientsWithAborts.has(this.#client);
  }

  onEnd(outcome: InputOutcome): void {
    if (outcome === 'aborted') {
      transactionCounts.aborted++;
      clientsWithAborts.add(this.#client);
    }
    for (const input of this.#inputs) input.onEnd(outcome);
  }
}
