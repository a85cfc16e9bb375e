/**
 * Builds the conditions that compare the key of a table with the parameters of a query. The parameters are whole keys,
 * and `nth` selects one. A row comparison has one operator for all columns, so a key with an extension type is
 * compared column by column.
 */

import { quoted } from '../../postgres/database.ts';
import type { TypeOperators } from '../../postgres/names.ts';
import type { Table } from './row-key.ts';

const BUILT_IN = { less: '<', atMost: '<=', equal: '=', greater: '>' } as const;

/** Returns the placeholders for the nth key among the values of a query. */
export const parameters = (key: readonly string[], nth: number): string =>
  key.map((_, at) => `$${nth * key.length + at + 1}`).join();

export class KeyConditions {
  readonly #key: readonly string[];
  readonly #operators: readonly (TypeOperators | null | undefined)[];
  readonly #isBuiltIn: boolean;

  constructor({ primaryKey, columns }: Table) {
    this.#key = primaryKey.map(quoted);
    this.#operators = primaryKey.map((key) => columns.find(({ name }) => name === key)?.operators);
    this.#isBuiltIn = !this.#operators.some(Boolean);
  }

  /** Returns disjoint ranges. An index can seek to the start of each, but not to that of their disjunction. */
  after(nth: number): string[] {
    if (this.#isBuiltIn) return [`(${this.#key}) > (${parameters(this.#key, nth)})`];
    return this.#key.map((_, at) => this.#differingAt(at, 'greater', nth));
  }

  upTo(nth: number): string {
    if (this.#isBuiltIn) return `(${this.#key}) <= (${parameters(this.#key, nth)})`;
    const last = this.#key.length - 1;
    const ranges = this.#key.map((_, at) => this.#differingAt(at, at === last ? 'atMost' : 'less', nth));
    // The first comparison is redundant, but ends the scan of the index.
    return `${this.#compare(0, 'atMost', nth)} AND (${ranges.join(' OR ')})`;
  }

  /** Matches the first `count` keys. */
  oneOf(count: number): string {
    const key = this.#key;
    const each = (sql: (nth: number) => string): string[] =>
      Array.from({ length: count }, (_, nth) => sql(nth));
    if (this.#isBuiltIn) return `(${key}) IN (${each((nth) => `(${parameters(key, nth)})`)})`;
    const [only] = this.#operators;
    if (only && key.length === 1)
      return `${key}::${only.type} ${only.equal} ANY (ARRAY[${each((nth) => parameters(key, nth))}]::${only.type}[])`;
    return `(${each((nth) => this.#differingAt(key.length - 1, 'equal', nth)).join(' OR ')})`;
  }

  /** The columns before `at` are equal, and that one has the given relation. */
  #differingAt(at: number, relation: keyof typeof BUILT_IN, nth: number): string {
    return Array.from({ length: at + 1 }, (_, each) =>
      this.#compare(each, each === at ? relation : 'equal', nth),
    ).join(' AND ');
  }

  #compare(at: number, relation: keyof typeof BUILT_IN, nth: number): string {
    const operators = this.#operators[at];
    const cast = operators ? `::${operators.type}` : '';
    return `${this.#key[at]}${cast} ${(operators ?? BUILT_IN)[relation]} $${nth * this.#key.length + at + 1}${cast}`;
  }
}
