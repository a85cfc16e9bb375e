/**
 * The client's side of an incremental fetch session with one broker (KIP-227). After the first fetch, requests and
 * responses have only the partitions that have changed. Pure: no I/O. It allows one fetch at a time.
 */

import { addTo } from '../../core/client/grouping.ts';
import { ERROR_CODE } from '../../core/protocol/errors/errors.ts';
import type { FetchRequest, FetchResponse } from '../../core/protocol/messages/fetch.ts';
import {
  type FetchOptions,
  fetchRequest,
  type PartitionRead,
} from '../../core/protocol/reading/read-requests.ts';

type Fetched = FetchResponse['responses'][number]['partitions'][number];

interface Read extends Omit<PartitionRead, 'lastFetchedEpoch'> {
  readonly lastEpoch: number;
}

/** A partition as the broker remembers it. */
interface Entry {
  readonly position: Read;
  readonly leaderEpoch: number;
  readonly bytesMax: number;
  /** The number of the last fetch that wanted the partition. */
  fetch: number;
  /** The last result without its records, which still holds while the broker omits the partition. */
  unchanged: Fetched | undefined;
}

const NO_SESSION = 0;
const FULL_FETCH = 0;
const EPOCH_MAX = 0x7fff_ffff;
const NOT_DIVERGING = { epoch: -1, endOffset: -1 };

export class FetchSession {
  /** By topic id, and then by partition. */
  readonly #entries = new Map<string, Map<number, Entry>>();
  #wanted: Entry[] = [];
  #fetches = 0;
  #id = NO_SESSION;
  #epoch = FULL_FETCH;

  /** True if the next fetch is incremental. The broker then chooses the order of the partitions. */
  get isOpen(): boolean {
    return this.#epoch !== FULL_FETCH;
  }

  /** Returns the request that fetches exactly `positions`. The caller must then call `results` or `reset`. */
  request<Position extends Read>(
    positions: readonly Position[],
    leaderEpochOf: (position: Position) => number,
    options: FetchOptions,
  ): FetchRequest {
    const fetch = ++this.#fetches;
    const bytesMax = options.partitionMaxBytes;
    const changed: Position[] = [];
    this.#wanted = positions.map((position) => {
      const leaderEpoch = leaderEpochOf(position);
      const ofTopic = this.#entries.get(position.topicId) ?? new Map<number, Entry>();
      const known = ofTopic.get(position.partition);
      if (
        known?.position.offset === position.offset &&
        known.position.lastEpoch === position.lastEpoch &&
        known.leaderEpoch === leaderEpoch &&
        known.bytesMax === bytesMax
      ) {
        known.fetch = fetch;
        return known;
      }
      const entry = { position, leaderEpoch, bytesMax, fetch, unchanged: known?.unchanged };
      this.#entries.set(position.topicId, ofTopic.set(position.partition, entry));
      changed.push(position);
      return entry;
    });
    const reads = changed.map((position) => ({ ...position, lastFetchedEpoch: position.lastEpoch }));
    return {
      ...fetchRequest(reads, leaderEpochOf, options),
      sessionId: this.#id,
      sessionEpoch: this.#epoch,
      forgottenTopicsData: this.#forgetUnwanted(),
    };
  }

  /** Returns a result for each position of the request, or undefined where the response says nothing about it. */
  results({ sessionId = NO_SESSION, throttleTimeMs, responses }: FetchResponse): (Fetched | undefined)[] {
    const reported = new Map<Entry, Fetched>();
    for (const { topicId, partitions } of responses)
      for (const fetched of partitions) {
        const entry = this.#entries.get(topicId)?.get(fetched.partitionIndex);
        if (!entry) continue;
        reported.set(entry, fetched);
        entry.unchanged =
          fetched.errorCode === ERROR_CODE.NONE
            ? { ...fetched, records: [], divergingEpoch: NOT_DIVERGING }
            : undefined;
      }
    // Kafka responds to a client that exceeds its quota without any partition, whether or not they have changed.
    const isComplete = sessionId !== NO_SESSION && (throttleTimeMs === 0 || responses.length > 0);
    const results = this.#wanted.map(
      (entry) => reported.get(entry) ?? (isComplete ? entry.unchanged : undefined),
    );
    this.#id = sessionId;
    // A broker whose cache is full grants no session, and each fetch is then a full one.
    if (sessionId === NO_SESSION) this.reset();
    else this.#epoch = (this.#epoch % EPOCH_MAX) + 1;
    return results;
  }

  /** Makes the next fetch a full one, which also closes the broker's session. */
  reset(): void {
    this.#epoch = FULL_FETCH;
    this.#entries.clear();
  }

  #forgetUnwanted(): { topic: string; topicId: string; partitions: number[] }[] {
    const forgotten = new Map<string, number[]>();
    for (const [topicId, ofTopic] of this.#entries) {
      for (const { position, fetch } of ofTopic.values()) {
        if (fetch === this.#fetches) continue;
        addTo(forgotten, topicId, position.partition);
        ofTopic.delete(position.partition);
      }
      if (ofTopic.size === 0) this.#entries.delete(topicId);
    }
    return Array.from(forgotten, ([topicId, partitions]) => ({ topic: '', topicId, partitions }));
  }
}
