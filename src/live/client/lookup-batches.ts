/** Lets the lookups that an application starts together share requests. */

import type { Abortable } from '../../core/client/waiting.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import type { FoundRecord } from '../../core/protocol/keys/key-lookup.ts';

export const BATCH_KEYS_MAX = 256;
const BATCH_BYTES_MAX = 65_536;
/** After these errors, as after retriable ones, the keys of a batch would fail one by one too. */
const CONCERNS_ALL_KEYS = /^(UNSUPPORTED|SASL)/;

/** A call that waits for a shared request. */
export interface LookupCall {
  readonly limit: Abortable;
  /** The last failure of the request. */
  cause?: Error;
}

/** True once every call has timed out or was aborted. */
export const haveLeft = (calls: readonly LookupCall[]): boolean =>
  calls.every(({ limit }) => limit.signal?.aborted);

/** Returns the newest record of each key. It handles retries, until `haveLeft(calls)`. */
type Find = (keys: Uint8Array[], calls: LookupCall[]) => Promise<(FoundRecord | undefined)[]>;

/** Orders the keys of a request before it is split, so that those that fail for the same reason stay together. */
type Rank = (key: Uint8Array) => number;

interface Wanted {
  readonly key: Uint8Array;
  readonly call: LookupCall;
  resolve(record: FoundRecord | undefined): void;
  reject(error: unknown): void;
}

interface Batch {
  readonly wanted: Wanted[];
  bytes: number;
}

export class LookupBatches {
  /** The batches that are not sent yet. A call never joins a request, which might miss an earlier write. */
  readonly #unsent = new Map<string, Batch>();

  /**
   * Adds a key to the batch that is sent once the calling code has yielded.
   * @param id Equal for the calls that may share a request
   * @param begin Called once per batch
   */
  add(
    id: string,
    key: Uint8Array,
    call: LookupCall,
    begin: () => Find,
    rank?: Rank,
  ): Promise<FoundRecord | undefined> {
    const batch = this.#unsent.get(id) ?? this.#open(id, begin, rank);
    return new Promise((resolve, reject) => {
      batch.bytes += key.length;
      if (
        batch.wanted.push({ key, call, resolve, reject }) === BATCH_KEYS_MAX ||
        batch.bytes >= BATCH_BYTES_MAX
      )
        this.#unsent.delete(id);
    });
  }

  #open(id: string, begin: () => Find, rank: Rank | undefined): Batch {
    const batch: Batch = { wanted: [], bytes: 0 };
    this.#unsent.set(id, batch);
    void Promise.resolve().then(() => {
      if (this.#unsent.get(id) === batch) this.#unsent.delete(id);
      void send(begin(), batch.wanted, rank);
    });
    return batch;
  }
}

async function send(find: Find, wanted: Wanted[], rank: Rank | undefined): Promise<void> {
  try {
    const found = await find(
      wanted.map(({ key }) => key),
      wanted.map(({ call }) => call),
    );
    for (const [i, { resolve }] of wanted.entries()) {
      const record = found[i];
      // A caller may change its bytes, for example by decrypting them in place.
      resolve(record && found.indexOf(record) < i ? copyOf(record) : record);
    }
  } catch (error) {
    if (rank) wanted.sort((a, b) => rank(a.key) - rank(b.key));
    const middle = wanted.length >> 1;
    // One key, such as a key that the user may not read, must not fail the calls that shared its request.
    if (middle && error instanceof KafkaError && !error.retriable && !CONCERNS_ALL_KEYS.test(error.code))
      for (const half of [wanted.splice(0, middle), wanted]) void send(find, half, rank);
    else for (const { reject } of wanted) reject(error);
  }
}

const copyOf = (record: FoundRecord): FoundRecord => ({
  ...withOwnValue(record),
  headers: record.headers.map(withOwnValue),
});

/** The `slice` of a `Buffer` would not copy. */
const withOwnValue = <T extends { readonly value: Uint8Array | null }>(item: T): T => ({
  ...item,
  value: item.value && Uint8Array.prototype.slice.call(item.value),
});
