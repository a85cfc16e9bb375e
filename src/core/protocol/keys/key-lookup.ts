/** Finds the newest records of keys in all partitions of a topic, by paging through LookupKeys and merging the pages. */

import { ERROR_CODE, errorDefinition, KafkaError } from '../errors/errors.ts';
import {
  LOOKUP_RECORDS_MAX,
  type LookupKeysRequest,
  type LookupKeysResponse,
  type LookupPage,
  type LookupPosition,
} from '../messages/lookup-keys.ts';
import { verifiedLookup } from '../reading/verify-fetched.ts';
import { readBatchHeader, splitBatches } from '../records/record-batch.ts';
import { decodeRecords, type RecordData } from '../records/record-decoder.ts';
import { isNewer, newestFirst } from './newest-record.ts';

const PAGE_BYTES = 2 ** 20;
/** Bounds the requests in flight when many partitions need further pages. */
const CONTINUED_PARTITIONS_MAX = 4;

export interface FoundRecord extends RecordData {
  readonly partition: number;
  readonly leaderEpoch: number;
}

export interface KeyLookup {
  readonly topic: string;
  readonly isolationLevel: number;
  /** Sends the request to any node. */
  send(request: LookupKeysRequest): Promise<LookupKeysResponse>;
  /**
   * Called after `send` or a partition has failed, with the number of failures in a row. Resolve after a delay to
   * retry, or reject to end the lookup.
   */
  onFailure(error: unknown, failures: number): Promise<void>;
}

/** Returns the newest record of each key, in the order of the keys. It may be a tombstone. */
export async function findNewest(
  lookup: KeyLookup,
  keys: readonly Uint8Array[],
): Promise<(FoundRecord | undefined)[]> {
  if (keys.length === 0) return [];
  const newest = new Map<string, FoundRecord>();
  // Each partition returns at most one record of a key, so the order of the comparisons does not matter.
  for (const record of await new Search(lookup, keys, undefined).run()) {
    const text = textOf(record.key);
    const known = newest.get(text);
    if (!known || isNewer(record, known)) newest.set(text, record);
  }
  return keys.map((key) => newest.get(textOf(key)));
}

/** Returns the last `count` records of a key, oldest first, including tombstones. */
export async function findLast(lookup: KeyLookup, key: Uint8Array, count: number): Promise<FoundRecord[]> {
  return newestFirst(await new Search(lookup, [key], count).run(), count).reverse();
}

class Search {
  readonly #lookup: KeyLookup;
  readonly #keys: readonly Uint8Array[];
  /** The number of records wanted of the one key, or undefined for the newest record of each key. */
  readonly #count: number | undefined;
  #topicId: string | undefined;

  constructor(lookup: KeyLookup, keys: readonly Uint8Array[], count: number | undefined) {
    this.#lookup = lookup;
    this.#keys = keys;
    this.#count = count;
  }

  async run(): Promise<FoundRecord[]> {
    const { topicId, partitions } = await this.#send([], []);
    this.#topicId = topicId;
    const found: FoundRecord[] = [];
    const unfinished: LookupPage[] = [];
    for (const page of partitions) {
      const records = recordsOf(page);
      const isFinal = page.errorCode === ERROR_CODE.NONE && page.compactedOffset <= page.endOffset;
      if (isFinal && this.#isDone(page, records)) found.push(...records);
      else unfinished.push(page);
    }
    const work = async () => {
      for (let page = unfinished.pop(); page; page = unfinished.pop())
        found.push(...(await this.#finish(page)));
    };
    if (unfinished.length > 0)
      await Promise.all(Array.from({ length: CONTINUED_PARTITIONS_MAX }, work)).finally(() =>
        unfinished.splice(0),
      );
    return found;
  }

  /** Reads the further pages of one partition. */
  async #finish(first: LookupPage): Promise<FoundRecord[]> {
    const { partition } = first;
    const atEnd = { partition, currentLeaderEpoch: -1, offset: -1, leaderEpoch: -1 };
    let position = atEnd;
    let found: FoundRecord[] = [];
    let endOffset = 0;
    let failures = 0;
    for (let page = first; ; page = await this.#page(position, found)) {
      const isValid = page.errorCode === ERROR_CODE.NONE;
      if (isValid && position === atEnd) endOffset = page.endOffset;
      // After a truncation, or once compaction has dropped records in favor of ones that this search began too
      // early to see, the older pages could lack a key that has existed all along.
      const isOutdated = isValid
        ? page.compactedOffset > endOffset
        : page.errorCode === ERROR_CODE.OFFSET_OUT_OF_RANGE && position !== atEnd;
      if (isOutdated) [position, found] = [atEnd, []];
      else if (!isValid) {
        const { name, message } = errorDefinition(page.errorCode);
        const reason = `${this.#lookup.topic}-${partition} failed, and a lookup reads every partition: ${page.errorMessage ?? message}`;
        const error = new KafkaError(name, reason);
        // A gap lasts until an operator acts, and retries would hold up the keys that it does not affect.
        if (name === 'CORRUPT_MESSAGE') throw Object.assign(error, { retriable: false, action: 'give-up' });
        await this.#lookup.onFailure(error, ++failures);
      } else {
        failures = 0;
        found = found.concat(recordsOf(page));
        if (this.#isDone(page, found)) return found;
        position = { ...atEnd, offset: page.nextOffset, leaderEpoch: page.leaderEpoch };
      }
    }
  }

  #isDone({ isComplete }: LookupPage, found: readonly FoundRecord[]): boolean {
    return (
      isComplete || found.length >= (this.#count ?? this.#keys.length) || this.#missing(found).length === 0
    );
  }

  /** Returns the keys that a partition must still be searched for. */
  #missing(found: readonly FoundRecord[]): readonly Uint8Array[] {
    if (this.#count !== undefined || found.length === 0) return this.#keys;
    const known = new Set(found.map(({ key }) => textOf(key)));
    return this.#keys.filter((key) => !known.has(textOf(key)));
  }

  async #page(position: LookupPosition, found: readonly FoundRecord[]): Promise<LookupPage> {
    const [page] = (await this.#send([position], found)).partitions;
    if (!page) throw new KafkaError('UNKNOWN_SERVER_ERROR', 'the response omits the partition');
    return page;
  }

  async #send(partitions: LookupPosition[], found: readonly FoundRecord[]): Promise<LookupKeysResponse> {
    const { topic, isolationLevel } = this.#lookup;
    const request: LookupKeysRequest = {
      topic,
      partitions,
      keys: [...this.#missing(found)],
      keyPrefixes: [],
      isBackward: true,
      newestOnly: this.#count === undefined,
      isolationLevel,
      skipsOpenTransactions: true,
      maxRecords: Math.min(LOOKUP_RECORDS_MAX, (this.#count ?? Number.POSITIVE_INFINITY) - found.length),
      maxBytes: PAGE_BYTES,
    };
    if (this.#topicId !== undefined) request.topicId = this.#topicId;
    for (let failures = 1; ; failures++) {
      try {
        return verifiedLookup(topic, await this.#lookup.send(request));
      } catch (error) {
        await this.#lookup.onFailure(error, failures);
      }
    }
  }
}

function recordsOf({ partition, records }: LookupPage): FoundRecord[] {
  const found: FoundRecord[] = [];
  for (const run of records) {
    for (const batch of splitBatches(run)) {
      const leaderEpoch = readBatchHeader(batch).partitionLeaderEpoch;
      for (const { offset, timestamp, key, value, headers } of decodeRecords(batch))
        found.push({ partition, offset, leaderEpoch, timestamp, key, value, headers });
    }
  }
  return found;
}

/** Returns a string with one character per byte, so that binary keys are compared exactly. */
function textOf(key: Uint8Array | null): string {
  let text = '';
  for (const byte of key ?? []) text += String.fromCharCode(byte);
  return text;
}
