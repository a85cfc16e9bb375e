/** Limits on what one message may cost its reader or writer, beyond its size on the wire. */

import { KafkaError } from './errors.ts';

/** The config keys of these names, below `limits`, describe them. */
export interface MessageLimits {
  readonly requestEntriesMax: number;
  readonly responseBytesMax: number;
}

export const MESSAGE_LIMITS: MessageLimits = { requestEntriesMax: 200_000, responseBytesMax: 100 * 2 ** 20 };

/** Decoded strings live on the heap and are often echoed, unlike records. So many bytes count as an entry. */
const BYTES_PER_ENTRY = 100;
const NAME_BYTES_PER_WEIGHT = 250;

/** Returns whether the field at this path of a declaration names the items of the lists behind it. */
export const isNameField = (path: string): boolean => /\.(name|topic|topicName)$/.test(path);

/** A request or its response is beyond a limit. */
export class MessageLimitError extends KafkaError {
  readonly limit: keyof MessageLimits;

  constructor(limit: keyof MessageLimits, value: number) {
    super(
      'INVALID_REQUEST',
      limit === 'requestEntriesMax'
        ? `the request has more than ${value} entries (limits.requestEntriesMax); split it into smaller ones`
        : `the response would be larger than ${value} bytes (limits.responseBytesMax); ask for less at a time`,
    );
    this.limit = limit;
  }
}

/**
 * Counts the entries of all lists of a request, before they are decoded. An entry takes as little as one byte on the
 * wire, but an object in the request and another in the response.
 */
export class EntryBudget {
  readonly #entriesMax: number;
  #entries = 0;
  #weight = 1;

  constructor(entriesMax: number) {
    this.#entriesMax = entriesMax;
  }

  /** @throws MessageLimitError */
  chargeEntries(count: number): void {
    this.#charge(count * this.#weight);
  }

  /**
   * Charges a string or a field of bytes. Short ones are paid for by the entry that has them. Keys and error messages
   * repeat a name for each partition below it, so a name that is too long for a topic makes those count several times.
   */
  chargeBytes(count: number, isName = false): void {
    this.#charge(Math.floor(count / BYTES_PER_ENTRY));
    if (isName) this.#weight = 1 + Math.floor(count / NAME_BYTES_PER_WEIGHT);
  }

  #charge(entries: number): void {
    this.#entries += entries;
    if (this.#entries > this.#entriesMax) throw new MessageLimitError('requestEntriesMax', this.#entriesMax);
  }
}
