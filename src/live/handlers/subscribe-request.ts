/** Validates Subscribe requests, and combines their key filters with the caller's permissions. */

import type { MetadataImage, TopicImage } from '../../core/cluster/metadata/image.ts';
import { OFFSETS_TOPIC_NAME } from '../../core/cluster/metadata/offsets-topic.ts';
import { ZERO_UUID } from '../../core/protocol/bytes/uuid.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../core/protocol/feature-levels.ts';
import { FROM, type SubscribeRequest } from '../../core/protocol/messages/subscribe.ts';
import { hasKeys, type KeyScope } from '../../core/security/key-scope.ts';
import { type AwaitedTopic, awaitedTopic, queueOfStatuses } from '../../queues/metadata/queue-topics.ts';
import { type KeyFilter, keyText } from '../subscriptions/filter-index.ts';
import type { Size } from './subscriber-accounts.ts';

export type OpenRequest = Omit<SubscribeRequest, 'subscriptionId'>;

/** Each distinct prefix length costs one lookup per record, so the lengths must be bounded. */
const PREFIX_BYTES_MAX = 256;
/** An entry stands for about this much memory. */
const ENTRY_BYTES = 100;
const ENTRIES_PER_SUBSCRIPTION = 10;
/**
 * The most heap that each part of a subscription needs, besides the characters of keys and prefixes. A partition
 * needs it only while the reader is behind. `test/live/subscriptions/memory.test.ts` measures them.
 */
const BYTES = { subscription: 2500, partition: 250, key: 150, prefix: 500, lastRecord: 100 };

const encoder = new TextEncoder();
const invalid = (message: string) => new KafkaError('INVALID_REQUEST', message);

/** Checks the fields that do not depend on the topic, and returns the requested filter. @throws KafkaError */
export function requestedFilter(request: OpenRequest): KeyFilter | undefined {
  const { partitions, from, isolationLevel, creditBytes, keys, keyPrefixes, last = 0 } = request;
  if (isolationLevel !== 0 && isolationLevel !== 1) throw invalid('isolationLevel must be 0 or 1');
  if (creditBytes < 0) throw invalid('creditBytes must not be negative');
  if (from < FROM.listedOnly) throw invalid('from must be a timestamp, -1, -2 or -3');
  if (from === FROM.listedOnly && partitions.length === 0) throw invalid('list at least one partition');
  if (last < 0) throw invalid('last must not be negative');
  if (last > 0 && (from !== FROM.latest || partitions.length > 0))
    throw invalid('with last, from must be -1 and no partition may be listed');
  if (partitions.some(({ offset }) => offset < 0)) throw invalid('an offset must not be negative');
  if (new Set(partitions.map(({ partition }) => partition)).size < partitions.length)
    throw invalid('list each partition only once');
  if (keyPrefixes.some(({ length }) => length > PREFIX_BYTES_MAX))
    throw invalid(`a key prefix can have at most ${PREFIX_BYTES_MAX} bytes`);
  if (keys.length + keyPrefixes.length === 0) return undefined;
  return { keys: keys.map(keyText), prefixes: keyPrefixes.map(keyText) };
}

/**
 * Returns the requested topic, or the error if the image lacks it or one of the listed partitions. A queue's status
 * topic may be awaited, unless the request shows that it has existed.
 */
export function requestedTopic(
  image: MetadataImage,
  { topic: name, topicId = ZERO_UUID, partitions }: Pick<OpenRequest, 'topic' | 'topicId' | 'partitions'>,
): TopicImage | AwaitedTopic | KafkaError {
  if (name === OFFSETS_TOPIC_NAME)
    return new KafkaError('INVALID_TOPIC_EXCEPTION', `${name} can only be read with Fetch`);
  const hasOwnId = topicId !== ZERO_UUID && topicId !== queueOfStatuses(image, name)?.id;
  const mayAwait = !hasOwnId && partitions.every(({ offset }) => offset <= 0);
  const topic = image.topicByName(name) ?? (mayAwait ? awaitedTopic(image, name) : undefined);
  if (!topic)
    return new KafkaError('UNKNOWN_TOPIC_OR_PARTITION', `topic ${JSON.stringify(name)} does not exist`);
  if (hasOwnId && topicId !== topic.id)
    return new KafkaError('UNKNOWN_TOPIC_ID', `topic ${name} was deleted and created again`);
  const missing = partitions.find(({ partition }) => topic.partitions[partition] === undefined);
  return missing
    ? new KafkaError('UNKNOWN_TOPIC_OR_PARTITION', `topic ${name} has no partition ${missing.partition}`)
    : topic;
}

/** Returns the filter to apply: the requested one if it is within the scope, or the scope if none was requested. */
export function permittedFilter(
  requested: KeyFilter | undefined,
  scope: KeyScope | undefined,
): KeyFilter | undefined | 'denied' {
  if (scope === undefined) return requested;
  if (!hasKeys(scope)) return 'denied';
  const keys = scope.keys.map((key) => keyText(encoder.encode(key)));
  const prefixes = scope.prefixes.map((prefix) => keyText(encoder.encode(prefix)));
  if (requested === undefined) return { keys, prefixes };
  const hasPrefix = (text: string) => prefixes.some((prefix) => text.startsWith(prefix));
  const isWithin =
    requested.keys.every((key) => keys.includes(key) || hasPrefix(key)) &&
    requested.prefixes.every(hasPrefix);
  return isWithin ? requested : 'denied';
}

/** @throws KafkaError if a leader may be too old to look up the last records */
export function checkFeatures(image: MetadataImage, { last = 0 }: OpenRequest): void {
  if (last > 0) requireLevel(image, FEATURE_LEVEL.keyLookups, 'starting at the last records requires');
}

/** Returns the size of a subscription without its partitions. */
export function sizeOf(filter: KeyFilter | undefined, last: number, clientId: string | null): Size {
  // A string may need two bytes per character. Those of a filter never do.
  const clientIdBytes = 2 * (clientId?.length ?? 0);
  let bytes = last * BYTES.lastRecord;
  for (const { length } of filter?.keys ?? []) bytes += BYTES.key + length;
  for (const { length } of filter?.prefixes ?? []) bytes += BYTES.prefix + 2 * length;
  return {
    entries:
      ENTRIES_PER_SUBSCRIPTION + Math.ceil(bytes / ENTRY_BYTES) + Math.floor(clientIdBytes / ENTRY_BYTES),
    bytes: BYTES.subscription + bytes + clientIdBytes,
  };
}

export const withPartitions = ({ entries, bytes }: Size, count: number): Size => ({
  entries: entries + count,
  bytes: bytes + count * BYTES.partition,
});
