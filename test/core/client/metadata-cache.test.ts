import { expect, test } from 'vitest';
import { MetadataCache } from '../../../src/core/client/cluster/metadata-cache.ts';
import { ERROR_CODE } from '../../../src/core/protocol/errors/errors.ts';
import type { MetadataResponse } from '../../../src/core/protocol/messages/metadata.ts';

/**
 * Builds the Metadata response for topic `t` from a broker that has applied the metadata log up to
 * `metadataOffset`.
 */
function responseWith(
  metadataOffset: number | undefined,
  topicId: string,
  clusterId = 'c',
): MetadataResponse {
  const errorCode = topicId === '' ? ERROR_CODE.UNKNOWN_TOPIC_OR_PARTITION : ERROR_CODE.NONE;
  return {
    throttleTimeMs: 0,
    brokers: [],
    clusterId,
    controllerId: 1,
    topics: [{ errorCode, name: 't', topicId, isInternal: false, partitions: [] }],
    errorCode: ERROR_CODE.NONE,
    ...(metadataOffset !== undefined && { metadataOffset }),
  };
}

test('stale metadata from a lagging broker does not replace a recreated topic', () => {
  const cache = new MetadataCache();
  const known = (...response: Parameters<typeof responseWith>) => {
    cache.apply(responseWith(...response));
    return cache.topic('t')?.topicId;
  };
  // The first response may itself come from a lagging broker.
  expect(known(10, 'old')).toBe('old');
  expect(known(20, 'new')).toBe('new');
  expect(known(10, 'old')).toBe('new');
  expect(known(15, '')).toBe('new');
  expect(known(20, 'new')).toBe('new');
  expect(known(21, '')).toBeUndefined();
  // Older brokers do not report their metadata offset.
  expect(known(undefined, 'old')).toBe('old');
  expect(known(30, 'new')).toBe('new');
  expect(known(5, 'another', 'another')).toBe('another');
});
