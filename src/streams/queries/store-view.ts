/** The query methods of `app.store()`. */

import type { CallbackOptions, CallOptions } from '../../core/client/waiting.ts';
import { asError } from '../../core/platform/as-error.ts';
import { idOf, type Key, keyFrom } from '../state/keys.ts';
import type { StoreQuery, StoreRow } from '../topology/types.ts';
import { checkQuery } from './router.ts';

/** A range of keys, in the order of JavaScript's string comparison. */
export interface KeyRange {
  /** The first key, inclusive. By default, the range starts at the first key of the store. */
  readonly from?: string | undefined;
  /** The end of the range, exclusive. By default, the range extends to the last key. */
  readonly to?: string | undefined;
  /** The maximum number of rows. Without it, a result of more than `queryRowsMax` rows is an error. */
  readonly limit?: number | undefined;
}

/** An entry of a state store whose keys have the type `K`. */
export interface KeyedRow<V, K> extends Omit<StoreRow<V>, 'key'> {
  /** The record key. */
  readonly key: K;
}

/**
 * Reads the committed contents of a store, on whichever instances they are. All methods throw a `StreamsError`
 * with the code `INVALID_QUERY` or `STORE_UNAVAILABLE`.
 */
export class StoreView<V, K = string> {
  readonly #query: (query: StoreQuery, options?: CallOptions) => Promise<StoreRow[]>;
  readonly #rowsMax: number;

  /** @internal Use `app.store()`. */
  constructor(query: (query: StoreQuery, options?: CallOptions) => Promise<StoreRow[]>, rowsMax: number) {
    this.#query = query;
    this.#rowsMax = rowsMax;
  }

  /** Returns the value of a key, or undefined. For a windowed store, it is the value of the latest open window. */
  async get(key: NonNullable<Key>, options?: CallbackOptions): Promise<V | undefined> {
    return (await this.windows(key, options)).at(-1)?.value;
  }

  /** Returns the open windows of a key, oldest first. */
  async windows(key: NonNullable<Key>, options?: CallbackOptions): Promise<KeyedRow<V, K>[]> {
    let id: string | null = null;
    try {
      id = idOf(key);
    } catch (error) {
      checkQuery(false, `the key is invalid: ${asError(error).message}`);
    }
    checkQuery(id !== null, 'a key must not be null or undefined');
    return this.#rows({ key: id }, options);
  }

  /** Returns the rows of a range of keys, in key order. A row has a scalar key as a string. */
  range({ from, to, limit }: KeyRange = {}, options?: CallOptions): Promise<KeyedRow<V, K>[]> {
    return this.#rows({ from, to }, options, limit);
  }

  async #rows(
    keys: Omit<StoreQuery, 'limit'>,
    options?: CallOptions,
    limit = this.#rowsMax + 1,
  ): Promise<KeyedRow<V, K>[]> {
    const rows = await this.#query({ ...keys, limit }, options);
    checkQuery(
      rows.length <= this.#rowsMax,
      `the result exceeds queryRowsMax (${this.#rowsMax}); narrow the range, set a limit, or raise queryRowsMax`,
    );
    return rows.map((row) => ({ ...row, key: keyFrom(row.key) })) as KeyedRow<V, K>[];
  }
}
