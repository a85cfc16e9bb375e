/**
 * The commands that transactions have written to a status topic. Each waits under its own key until its transaction
 * commits. The leader then runs it and deletes the key in one batch, so it runs exactly once. A transaction can have
 * any size, so its commands are in the store, under a number that the transaction gets here.
 */

import { commandIn } from '../protocol/job-tracking.ts';
import { JOB_COMMAND, type JobCommand } from '../protocol/messages/update-jobs.ts';
import type { Key } from '../trees/keys.ts';
import { packRow, unpackRow } from '../trees/row-codec.ts';
import type { Tree } from '../trees/tree.ts';
import type { Trees } from '../trees/tree-store.ts';

/** The command is undefined if the record cannot be decoded. */
type Entry = [key: string, command: JobCommand | undefined];

/** The tokens of the jobs whose record an open transaction moves to another topic. */
export interface MovingTokens {
  has(token: string): boolean;
}

const MOVES: readonly number[] = [JOB_COMMAND.fail, JOB_COMMAND.moved, JOB_COMMAND.redriven];
/** The work of one call of `take` or `collect`. */
const SLICE = { count: 1_000, bytes: 4 * 2 ** 20 };

export class Inbox {
  readonly #trees: Trees;
  /** The number of the open transaction, by producer id. */
  readonly #open: Tree;
  /** The key and value of each record, by transaction and order. */
  readonly #commands: Tree;
  /** The record's key, followed by its key in `#commands`. */
  readonly #places: Tree;
  /** The transaction, followed by `id` and a job's id, or by `move` and a token. */
  readonly #mentions: Tree;
  /** The committed transactions in the order of their commits. Invariant: the first one has a command. */
  readonly #committed: Tree;
  /** The aborted and the finished transactions, until all their entries are deleted. */
  readonly #ended: Tree;

  constructor(trees: Trees) {
    this.#trees = trees;
    this.#open = trees.tree('inbox.open');
    this.#commands = trees.tree('inbox.commands');
    this.#places = trees.tree('inbox.places');
    this.#mentions = trees.tree('inbox.mentions');
    this.#committed = trees.tree('inbox.committed');
    this.#ended = trees.tree('inbox.ended');
  }

  get hasOpen(): boolean {
    return this.#open.size > 0;
  }

  get hasCommitted(): boolean {
    return this.#committed.size > 0;
  }

  /** Applies a record. `producerId` is -1 outside a transaction. */
  onRecord(key: string, value: Uint8Array | null, producerId: number): void {
    if (value === null) {
      this.#deleteCommitted(key);
      return;
    }
    const order = this.#trees.nextSequence();
    const transaction = this.transactionOf(producerId) ?? order;
    const command = commandIn(value);
    if (transaction === order) this.#open.set([producerId], `${transaction}`);
    this.#commands.set([transaction, order], packRow([key, value]));
    this.#places.set([key, transaction, order], `${producerId}`);
    this.#mentions.set([transaction, 'id', command?.id ?? ''], '');
    if (command && MOVES.includes(command.type)) this.#mentions.set([transaction, 'move', command.token], '');
    if (producerId < 0) this.onMarker(producerId, true);
  }

  onMarker(producerId: number, isCommit: boolean): void {
    const transaction = this.transactionOf(producerId);
    if (transaction === undefined) return;
    this.#open.delete([producerId]);
    if (isCommit) this.#committed.set([this.#trees.nextSequence(), transaction], '');
    else this.#ended.set([transaction], '');
  }

  /** Returns undefined if no open transaction moves a record. */
  movingTokens(): MovingTokens | undefined {
    if (!this.hasOpen) return undefined;
    const open = this.#open.slice(0, this.#open.size).map(({ value }) => Number(value));
    const moving = open.filter((transaction) => this.#mentions.count([transaction, 'move']) > 0);
    if (moving.length === 0) return undefined;
    return { has: (token) => moving.some((transaction) => this.#mentions.has([transaction, 'move', token])) };
  }

  /** Returns the producers of the open transactions, or of those with a command for one of these ids. */
  producers(ids?: readonly string[]): number[] {
    return this.#open
      .slice(0, this.#open.size)
      .filter(({ value }) => !ids || ids.some((id) => this.#mentions.has([Number(value), 'id', id])))
      .map(({ key }) => key[0] as number);
  }

  /** Returns a number that stays the same until the producer's transaction has its marker. */
  transactionOf(producerId: number): number | undefined {
    const transaction = this.#open.get([producerId]);
    return transaction === undefined ? undefined : Number(transaction);
  }

  /** Removes and yields the first committed commands, in the order of their commits, while they may run. */
  *take(mayRun: (command: JobCommand) => boolean): Generator<Entry> {
    for (let count = 0, bytes = 0; this.hasCommitted && count < SLICE.count && bytes < SLICE.bytes; count++) {
      const transaction = this.#committed.at(0)?.key.slice(1) as Key;
      const [key, value] = this.#recordAt(
        this.#commands.at(this.#commands.rank(transaction), 'keys')?.key as Key,
      );
      const command = commandIn(value);
      if (command && !mayRun(command)) return;
      this.#deleteCommitted(key);
      yield [key, command];
      bytes += value.length;
    }
  }

  /** Deletes some of what ended transactions have left. */
  collect(): void {
    if (this.#ended.size === 0) return;
    let [count, bytes] = [0, 0];
    const isSpent = () => count++ >= 4 * SLICE.count || bytes >= SLICE.bytes;
    for (const { key: transaction } of this.#ended.walk()) {
      for (const { key: place } of this.#commands.under(transaction, 'keys')) {
        if (isSpent()) return;
        const [key, value] = this.#recordAt(place);
        bytes += value.length;
        this.#commands.delete(place);
        this.#places.delete([key, ...place]);
      }
      for (const { key } of this.#mentions.under(transaction)) {
        if (isSpent()) return;
        this.#mentions.delete(key);
      }
      this.#ended.delete(transaction);
    }
  }

  #recordAt(place: Key): [key: string, value: Uint8Array] {
    return unpackRow(this.#commands.view(place) as Uint8Array);
  }

  #deleteCommitted(recordKey: string): void {
    for (const { key, value } of this.#places.under([recordKey])) {
      if (this.transactionOf(Number(value)) === key[1]) continue;
      this.#places.delete(key);
      this.#commands.delete(key.slice(1));
    }
    for (const { key } of this.#committed.walk()) {
      if (this.#commands.count(key.slice(1)) > 0) return;
      this.#committed.delete(key);
      this.#ended.set(key.slice(1), '');
    }
  }
}
