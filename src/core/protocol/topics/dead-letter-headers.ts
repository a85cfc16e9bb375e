/** The headers that a broker adds to a record when it copies the record to a dead-letter topic. */

/** The prefix of all dead-letter headers. Removing the headers with this prefix restores the original ones. */
export const DEAD_LETTER_HEADER_PREFIX = '__dlq.errors.';

/** The header names. All values are UTF-8 text. `stack`, `timestamp` and `omitted` are extensions to KIP-1191. */
export const DEAD_LETTER_HEADER = {
  /** The topic of the original record. */
  topic: '__dlq.errors.topic',
  /** The partition of the original record. */
  partition: '__dlq.errors.partition',
  /** The offset of the original record. */
  offset: '__dlq.errors.offset',
  /** The share group that could not process the record. */
  group: '__dlq.errors.group',
  /** The total number of delivery attempts. */
  deliveryCount: '__dlq.errors.delivery.count',
  /** The last error that a consumer reported, or else the reason why the broker gave up. */
  message: '__dlq.errors.message',
  /** The stack frames of that error, if the consumer reported them. */
  stack: '__dlq.errors.stack',
  /** The timestamp of the original record. The dead letter's own timestamp is the time of the failure. */
  timestamp: '__dlq.errors.timestamp',
  /** `true` if the original key, value and headers were not copied. Such a dead letter cannot be redriven. */
  omitted: '__dlq.errors.omitted',
} as const;

/** A `max.message.bytes` that fits a record of any topic with its added headers: the default request size limit. */
export const DEAD_LETTER_BYTES_MAX = 104_857_600;

/** Separates the message from the stack frames in the error text of an acknowledgement. */
export const STACK_SEPARATOR = '\n\nStack:\n';

/** Splits the error text of an acknowledgement. */
export function splitStack(text: string): [message: string, stack: string | undefined] {
  const at = text.lastIndexOf(STACK_SEPARATOR);
  return at < 0 ? [text, undefined] : [text.slice(0, at), text.slice(at + STACK_SEPARATOR.length)];
}
