import { expect, test } from 'vitest';
import { ProtocolError } from '../../../src/core/protocol/errors/protocol-error.ts';
import {
  readSubscription,
  topicsInSubscription,
  writeSubscription,
} from '../../../src/core/protocol/reading/consumer-protocol.ts';

const ownedPartitions = [{ topic: 'b', partitions: [1] }];
const SUBSCRIPTION = { topics: ['a'], userData: null, ownedPartitions, generationId: 5, rackId: 'r' };

test.each([0, 1, 2, 3])('a subscription of version %i keeps its fields under a higher label', (version) => {
  const metadata = writeSubscription(SUBSCRIPTION, version);
  const expected = readSubscription(metadata);
  for (let label = version; label < 6; label++) {
    metadata[1] = label;
    expect(readSubscription(metadata)).toEqual(expected);
    expect(topicsInSubscription(metadata)).toEqual(['a']);
  }
});

test.each(['', '{"topics":[]}'])('the metadata "%s" is no subscription', (text) => {
  expect(topicsInSubscription(Buffer.from(text))).toBeUndefined();
  expect(() => readSubscription(Buffer.from(text))).toThrow(ProtocolError);
});
