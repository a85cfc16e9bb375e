/** Validates LookupKeys requests. */

import type { MetadataImage, TopicImage } from '../../core/cluster/metadata/image.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../core/protocol/feature-levels.ts';
import {
  KEY_PREFIX_BYTES_MAX,
  LOOKUP_RECORDS_MAX,
  type LookupKeysRequest,
} from '../../core/protocol/messages/lookup-keys.ts';
import type { AwaitedTopic } from '../../queues/metadata/queue-topics.ts';
import { requestedTopic } from './subscribe-request.ts';

const invalid = (message: string) => new KafkaError('INVALID_REQUEST', message);

/** Checks the fields that do not depend on the topic. @throws KafkaError */
export function checkLookup(request: LookupKeysRequest): void {
  const { partitions, keyPrefixes, isolationLevel, maxRecords, maxBytes } = request;
  if (isolationLevel !== 0 && isolationLevel !== 1) throw invalid('isolationLevel must be 0 or 1');
  if (maxRecords < 1 || maxRecords > LOOKUP_RECORDS_MAX)
    throw invalid(`maxRecords must be from 1 to ${LOOKUP_RECORDS_MAX}`);
  if (maxBytes < 1) throw invalid('maxBytes must be positive');
  if (partitions.some(({ offset }) => offset < -1)) throw invalid('an offset must be at least -1');
  if (partitions.length > 1 && new Set(partitions.map(({ partition }) => partition)).size < partitions.length)
    throw invalid('list each partition only once');
  if (keyPrefixes.some(({ length }) => length > KEY_PREFIX_BYTES_MAX))
    throw invalid(`a key prefix can have at most ${KEY_PREFIX_BYTES_MAX} bytes`);
}

/** Returns the topic of a lookup. @throws KafkaError */
export function lookupTopic(image: MetadataImage, request: LookupKeysRequest): TopicImage | AwaitedTopic {
  requireLevel(image, FEATURE_LEVEL.keyLookups, 'lookups by key require');
  const topic = requestedTopic(image, request);
  if (topic instanceof KafkaError) throw topic;
  return topic;
}
