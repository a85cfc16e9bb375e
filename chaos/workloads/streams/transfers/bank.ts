/** A database of accounts and owners whose transactions keep the total, its views, and the check of their outputs. */

import { count, type StreamsBuilder, sum, type Table } from '../../../../src/streams/dsl/index.ts';
import type { Prng } from '../../../sim/prng.ts';

export const TABLES = { accounts: 'bank.accounts', owners: 'bank.owners' } as const;
export const TOTALS = ['total', 'regions'] as const;
export const VIEWS = [...TOTALS, 'rich', 'seats', 'shares'] as const;
export type View = (typeof VIEWS)[number];

interface Account {
  readonly owner: string;
  /** Unique among the accounts, except in the middle of a transaction. */
  readonly seat: string;
  readonly balance: number;
}

interface Owner {
  readonly region: string;
}

export interface Change {
  readonly topic: string;
  readonly key: string;
  readonly value: Account | Owner | null;
}

const ACCOUNTS = 12;
const OWNERS = 4;
const BALANCE = 1_000;
const REGIONS = ['north', 'south', 'west'];

const balance = sum((row: { balance: number }) => row.balance);

/** Defines the views `TOTALS`: a foreign-key join, a group, and a group of groups. */
export function defineTotals(accounts: Table<Account, string>, owners: Table<Owner, string>) {
  const located = accounts.join('located', owners, (account, { region }) => ({ ...account, region }), {
    on: ({ owner }) => owner,
  });
  const regions = located
    .groupBy(({ region }) => region)
    .aggregate('regions', { balance, accounts: count() });
  regions.toStream().to('regions');
  regions
    .groupBy(() => 'all')
    .aggregate('total', balance)
    .to('total');
  return located;
}

/** Defines all `VIEWS`. `Bank` computes the same rows. */
export function defineViews(app: StreamsBuilder): void {
  const accounts = app.table<Account>(TABLES.accounts);
  const owners = app.table<Owner>(TABLES.owners);
  const seats = accounts.keyBy('seats', ({ seat }) => seat);
  seats.map((account) => account.balance).to('seats');
  const located = defineTotals(seats, owners);

  // Both joins lead back to a task that their input has passed.
  const wealth = located.groupBy(({ owner }) => owner).aggregate('wealth', { balance });
  owners
    .join('rich', wealth, ({ region }, held) => ({ region, balance: held.balance }))
    .filter((owner) => owner.balance > 3 * BALANCE)
    .to('rich');
  accounts
    .join('shares', wealth, (account, held) => [account.balance, held.balance], { on: ({ owner }) => owner })
    .to('shares');
}

export class Bank {
  readonly #random: Prng;
  readonly #accounts = new Map<string, Account>();
  readonly #owners = new Map<string, Owner>();
  /** The rows of each view, as JSON, after each transaction since the snapshot. */
  readonly #history: Record<View, Map<string, string>>[] = [];
  #changes: Change[] = [];
  #ids = 0;

  constructor(random: Prng) {
    this.#random = random;
  }

  /** Returns the rows of the first snapshot, in no order. No part of them is a state of the database. */
  snapshot(): Change[] {
    for (let i = 0; i < OWNERS; i++) this.#addOwner();
    for (let i = 0; i < ACCOUNTS; i++)
      this.#setAccount(`a${this.#ids++}`, { owner: this.#anyOwner(), seat: `s${i}`, balance: BALANCE });
    const ranked = this.#commit().map((change) => ({ change, rank: this.#random.between(0, 1_000) }));
    return ranked.sort((a, b) => a.rank - b.rank).map(({ change }) => change);
  }

  /** Runs a transaction of one statement or, now and then, of many. */
  transact(): Change[] {
    const statements = this.#random.pick([1, 1, 1, 1, 2, 3, 20]);
    for (let i = 0; i < statements; i++) this.#runStatement();
    return this.#commit();
  }

  /**
   * Returns the first fault of an output, given all its records in the order of each key. A key must pass through
   * values that it had in the database, in their order and without repeating one.
   */
  faultOf(view: View, records: readonly { key: string | null; value: string | null }[]): string | undefined {
    const shown = new Map<string, { value: string | null; state: number }>();
    for (const { key, value } of records) {
      const last = shown.get(key as string) ?? { value: null, state: -1 };
      const state = this.#history.findIndex(
        (rows, i) => i > last.state && (rows[view].get(key as string) ?? null) === value,
      );
      if (state < 0 || value === last.value) return `${view}: ${key} went from ${last.value} to ${value}`;
      shown.set(key as string, { value, state });
    }
    return undefined;
  }

  /** The current rows of a view, as JSON. */
  rowsOf(view: View): ReadonlyMap<string, string> {
    return this.#history[this.#history.length - 1][view];
  }

  #runStatement(): void {
    const random = this.#random;
    const [id, account] = random.pick([...this.#accounts]);
    const [otherId, other] = random.pick([...this.#accounts].filter(([each]) => each !== id));
    const transfer = () => {
      const amount = random.between(1, 500);
      this.#setAccount(id, { ...account, balance: account.balance - amount });
      this.#setAccount(otherId, { ...other, balance: other.balance + amount });
    };
    const swapSeats = () => {
      this.#setAccount(id, { ...account, seat: other.seat });
      this.#setAccount(otherId, { ...other, seat: account.seat });
    };
    const renumber = () => {
      this.#setAccount(id, null);
      this.#setAccount(`a${this.#ids++}`, account);
    };
    const replaceOwner = () => {
      this.#setOwner(account.owner, null);
      const owner = this.#addOwner();
      for (const [key, row] of this.#accounts)
        if (row.owner === account.owner) this.#setAccount(key, { ...row, owner });
    };
    const sell = () => this.#setAccount(id, { ...account, owner: this.#anyOwner() });
    const move = () => this.#setOwner(account.owner, { region: random.pick(REGIONS) });
    random.pick([transfer, transfer, transfer, swapSeats, renumber, replaceOwner, sell, move])();
  }

  #anyOwner(): string {
    return this.#random.pick([...this.#owners.keys()]);
  }

  #addOwner(): string {
    const key = `o${this.#ids++}`;
    this.#setOwner(key, { region: this.#random.pick(REGIONS) });
    return key;
  }

  #setAccount(key: string, value: Account | null): void {
    if (value) this.#accounts.set(key, value);
    else this.#accounts.delete(key);
    this.#changes.push({ topic: TABLES.accounts, key, value });
  }

  #setOwner(key: string, value: Owner | null): void {
    if (value) this.#owners.set(key, value);
    else this.#owners.delete(key);
    this.#changes.push({ topic: TABLES.owners, key, value });
  }

  #commit(): Change[] {
    const changes = this.#changes;
    this.#changes = [];
    this.#history.push(this.#query());
    return changes;
  }

  #query(): Record<View, Map<string, string>> {
    const accounts = [...this.#accounts.values()];
    const balanceOf = (rows: readonly Account[]) => rows.reduce((total, { balance }) => total + balance, 0);
    const wealthOf = (owner: string) => balanceOf(accounts.filter((account) => account.owner === owner));
    const rows = (entries: (readonly [string, unknown])[]) =>
      new Map(entries.map(([key, value]) => [key, JSON.stringify(value)]));
    return {
      total: rows([['all', ACCOUNTS * BALANCE]]),
      regions: rows(
        REGIONS.flatMap((region) => {
          const held = accounts.filter(({ owner }) => this.#owners.get(owner)?.region === region);
          return held.length > 0
            ? [[region, { balance: balanceOf(held), accounts: held.length }] as const]
            : [];
        }),
      ),
      rich: rows(
        [...this.#owners]
          .map(([key, { region }]) => [key, { region, balance: wealthOf(key) }] as const)
          .filter(([, { balance }]) => balance > 3 * BALANCE),
      ),
      seats: rows(accounts.map(({ seat, balance }) => [seat, balance])),
      shares: rows([...this.#accounts].map(([key, { owner, balance }]) => [key, [balance, wealthOf(owner)]])),
    };
  }
}
