/**
 * The commands that transactions have written to a status topic. Each waits under its own key until its transaction
 * commits. The leader then runs it and deletes the key in one batch, so it runs exactly once.
 */

import { decodeCommand } from '../../protocol/job-tracking.ts';
import { JOB_COMMAND, type JobCommand } from '../../protocol/messages/update-jobs.ts';

/** The command is undefined if the record cannot be decoded. */
type Entry = [key: string, command: JobCommand | undefined];

const MOVES: readonly number[] = [JOB_COMMAND.fail, JOB_COMMAND.moved, JOB_COMMAND.redriven];

export class Inbox {
  /** The commands of open transactions, by producer id. */
  readonly #open = new Map<number, Entry[]>();
  readonly #committed = new Map<string, JobCommand | undefined>();

  get hasOpen(): boolean {
    return this.#open.size > 0;
  }

  get hasCommitted(): boolean {
    return this.#committed.size > 0;
  }

  /** Applies a record. `transaction` is its producer id, or -1 outside a transaction. */
  onRecord(key: string, value: Uint8Array | null, transaction: number): void {
    if (value === null) this.#committed.delete(key);
    else if (transaction < 0) this.#committed.set(key, commandOf(value));
    else {
      const entries = this.#open.get(transaction) ?? [];
      entries.push([key, commandOf(value)]);
      this.#open.set(transaction, entries);
    }
  }

  onMarker(producerId: number, isCommit: boolean): void {
    if (isCommit)
      for (const [key, command] of this.#open.get(producerId) ?? []) this.#committed.set(key, command);
    this.#open.delete(producerId);
  }

  /** Returns the tokens of the jobs whose record an open transaction moves to another topic. */
  movingTokens(): ReadonlySet<string> | undefined {
    if (this.#open.size === 0) return undefined;
    const tokens = new Set<string>();
    for (const entries of this.#open.values())
      for (const [, command] of entries)
        if (command && MOVES.includes(command.type)) tokens.add(command.token);
    return tokens;
  }

  /** Returns the producers of the open transactions, or of those with a command for one of these ids. */
  producers(ids?: ReadonlySet<string>): number[] {
    const isWanted = ([, command]: Entry) => !ids || ids.has(command?.id ?? '');
    return [...this.#open].flatMap(([producerId, entries]) => (entries.some(isWanted) ? producerId : []));
  }

  /** Returns a value that stays the same until the producer's transaction has its marker. */
  transactionOf(producerId: number): unknown {
    return this.#open.get(producerId);
  }

  /** Removes and returns the first committed commands, in the order of their commits. */
  take(countMax: number): Entry[] {
    const entries: Entry[] = [];
    for (const entry of this.#committed) if (entries.push(entry) === countMax) break;
    for (const [key] of entries) this.#committed.delete(key);
    return entries;
  }
}

function commandOf(value: Uint8Array): JobCommand | undefined {
  try {
    // The command keeps views of these bytes, and the log reuses its buffers.
    return decodeCommand(new Uint8Array(value));
  } catch {
    return undefined;
  }
}
