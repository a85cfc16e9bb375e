/** Checks the keys of a produced batch against the caller's key-scoped ACLs. */

import type { TopicImage } from '../../metadata/image.ts';
import type { Decompressor } from '../../protocol/decompression.ts';
import { KafkaError } from '../../protocol/errors.ts';
import { RecordBatchError, readBatchHeader } from '../../protocol/record-batch.ts';
import { RecordCursor } from '../../protocol/record-cursor.ts';
import { type KeyScope, keyMatcher } from '../../security/key-scope.ts';

/** Returns the error with which to reject the batch, unless all of its keys are in the scope. */
export function keyRejection(
  scope: KeyScope,
  topic: TopicImage,
  batch: Uint8Array,
  decompressor: Decompressor,
): KafkaError | undefined {
  // A delayed record names its final key in a header, so its own key restricts nothing.
  if (topic.config.delay)
    return new KafkaError(
      'TOPIC_AUTHORIZATION_FAILED',
      'writing to a delay topic requires an ACL without a key pattern',
    );
  const isAllowed = keyMatcher(scope);
  try {
    const cursor = new RecordCursor(batch, readBatchHeader(batch), decompressor);
    for (let index = 0; cursor.next(); index++) {
      const { bytes, hasKey, keyStart, keyEnd } = cursor;
      if (!isAllowed(hasKey ? bytes.subarray(keyStart, keyEnd) : null))
        return new KafkaError(
          'TOPIC_AUTHORIZATION_FAILED',
          `the key of record ${index} in the batch matches none of the caller's key patterns for ${topic.name}`,
        );
    }
    return undefined;
  } catch (error) {
    if (error instanceof KafkaError) return error;
    if (error instanceof RecordBatchError)
      return new KafkaError('INVALID_RECORD', `the batch is malformed: ${error.message}`);
    throw error;
  }
}
