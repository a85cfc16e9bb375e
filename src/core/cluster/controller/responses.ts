/** Helpers for building the controller's responses. */

import { utf8Bytes } from '../../protocol/bytes/utf8.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';

export interface Outcome {
  errorCode: number;
  errorMessage: string | null;
}

/**
 * The maximum number of characters of an error message in a response. A message can quote long strings from
 * the request, so it is truncated to fit its field.
 */
const MESSAGE_LENGTH_MAX = 1000;
const NAME_BYTES_MAX = 249;

/**
 * Processes one item of a request and turns a `KafkaError` into its error code. Other errors are bugs and
 * propagate.
 */
export function attempt(run: () => void): Outcome {
  try {
    run();
    return { errorCode: 0, errorMessage: null };
  } catch (error) {
    if (!(error instanceof KafkaError)) throw error;
    return { errorCode: error.errorCode, errorMessage: error.message.slice(0, MESSAGE_LENGTH_MAX) };
  }
}

export function unknownTopic(name: string): KafkaError {
  return new KafkaError('UNKNOWN_TOPIC_OR_PARTITION', `there is no topic ${JSON.stringify(name)}`);
}

/** A request names a topic once for all its partitions, so each message quotes no more than a valid name. */
export function unknownPartition(topic: string, index: number): KafkaError {
  const name =
    utf8Bytes(topic.slice(0, NAME_BYTES_MAX + 1)) > NAME_BYTES_MAX ? `${topic.slice(0, 40)}...` : topic;
  return new KafkaError('UNKNOWN_TOPIC_OR_PARTITION', `there is no partition ${name}-${index}`);
}

/** Counts the occurrences of each name, to detect duplicates in a request. */
export function countBy(names: readonly string[]): Map<string, number> {
  const counts = new Map<string, number>();
  for (const name of names) counts.set(name, (counts.get(name) ?? 0) + 1);
  return counts;
}

export function groupBy<Item>(items: Iterable<Item>, keyOf: (item: Item) => string): Map<string, Item[]> {
  const groups = new Map<string, Item[]>();
  for (const item of items) {
    const known = groups.get(keyOf(item));
    if (known) known.push(item);
    else groups.set(keyOf(item), [item]);
  }
  return groups;
}
