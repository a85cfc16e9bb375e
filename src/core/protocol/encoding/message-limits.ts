/**
 * Limits on the number of entries in a request and on the size of its response. A limit on request bytes is
 * not enough, since a small request can be expensive to decode or to respond to.
 */

import { registerTwin } from '../../platform/process/twin-classes.ts';
import { KafkaError } from '../errors/errors.ts';

/**
 * Limits on a single request and its response. Each field mirrors the `limits.*` config key of the same name.
 */
export interface MessageLimits {
  readonly requestEntriesMax: number;
  readonly responseBytesMax: number;
}

export const MESSAGE_LIMITS: MessageLimits = { requestEntriesMax: 200_000, responseBytesMax: 104_857_600 };

/**
 * The number of string bytes that count as one entry against `requestEntriesMax`. Unlike records, decoded
 * strings use heap memory and are often echoed in the response.
 */
const BYTES_PER_ENTRY = 100;
const NAME_BYTES_PER_WEIGHT = 250;
/** The msgpack values allowed for each entry. A few entries may need more, hence the minimum. */
const ELEMENTS_PER_ENTRY = 20;
const ELEMENTS_MIN = 200_000;

/**
 * Returns whether the field at this schema path holds a name, such as a topic name. Very long names count
 * extra against the request's entry limit (see `EntryBudget.chargeBytes`).
 */
export const isNameField = (path: string): boolean => /\.(name|topic|topicName)$/.test(path);

type EntriesLimit = 'requestEntriesMax' | 'endUserRequestEntriesMax';
export type MessageLimitName = EntriesLimit | 'responseBytesMax';

/** A request or its response exceeds one of the `MessageLimits`. */
export class MessageLimitError extends KafkaError {
  readonly limit: MessageLimitName;

  constructor(limit: MessageLimitName, value: number) {
    super(
      'INVALID_REQUEST',
      limit !== 'responseBytesMax'
        ? `the request has more than ${value} entries (limits.${limit}); split it into smaller ones`
        : `the response would be larger than ${value} bytes (limits.responseBytesMax); request fewer items at a time`,
    );
    this.limit = limit;
  }
}
registerTwin('MessageLimitError', MessageLimitError);

/**
 * Limits the total number of array entries in a request, counting them before they are decoded. An entry can
 * be a single byte on the wire, yet it allocates one object in the request and another in the response.
 */
export class EntryBudget {
  readonly entriesMax: number;
  readonly #limit: EntriesLimit;
  #entries = 0;
  #weight = 1;

  constructor(entriesMax: number, limit: EntriesLimit = 'requestEntriesMax') {
    this.entriesMax = entriesMax;
    this.#limit = limit;
  }

  /** The entries counted so far. */
  get entries(): number {
    return this.#entries;
  }

  /**
   * Checks the number of msgpack values in a request, which are allocated before its entries can be counted.
   * @throws MessageLimitError if no request within the limit has this many
   */
  checkElements(count: number): void {
    if (count > Math.max(ELEMENTS_MIN, this.entriesMax * ELEMENTS_PER_ENTRY))
      throw new MessageLimitError(this.#limit, this.entriesMax);
  }

  /**
   * Counts array entries against the request's limit.
   * @throws MessageLimitError if the limit is exceeded
   */
  chargeEntries(count: number): void {
    this.#charge(count * this.#weight);
  }

  /**
   * Counts a string or bytes field of `count` bytes against the request's entry limit, as one entry per
   * `BYTES_PER_ENTRY` bytes.
   *
   * The broker repeats a topic name for each partition, in map keys and error messages. After a name that is
   * longer than any valid topic name, each array entry therefore counts several times.
   */
  chargeBytes(count: number, isName = false): void {
    this.#charge(Math.floor(count / BYTES_PER_ENTRY));
    if (isName) this.#weight = 1 + Math.floor(count / NAME_BYTES_PER_WEIGHT);
  }

  #charge(entries: number): void {
    this.#entries += entries;
    if (this.#entries > this.entriesMax) throw new MessageLimitError(this.#limit, this.entriesMax);
  }
}
