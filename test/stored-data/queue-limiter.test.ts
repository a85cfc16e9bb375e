/** The record of an owner's part in the limits of its queue. A later release must read it as it is. */

import { expect, test } from 'vitest';
import { uuidFrom } from '../../src/core/protocol/bytes/uuid.ts';
import { EMPTY_IMAGE, METADATA_FORMAT } from '../../src/node/metadata.ts';
import { queueLimiters } from '../../src/queues/metadata/sections/queue-limiters.ts';
import { shareConfigOf } from '../../src/queues/metadata/share-config.ts';

const topicId = uuidFrom(new Uint8Array(16).fill(1));
const RECORD = {
  type: 'QueueLimiter',
  groupId: 'q',
  topicId,
  leaderEpoch: 1,
  sequence: 2,
  limits: { concurrency: 3, rateJobs: 4, rateIntervalMs: 500, isWorkerRate: true },
  throttledUntilMs: 6,
  isAlone: false,
  slots: 7,
  slotTurns: { owner: 8, partitions: 9, isOwnerNext: true },
  permitTurns: { owner: 10, partitions: 11, isOwnerNext: false },
} as const;
const STORED =
  '9192ccd29aa171b6415145424151454251514742415145424151454241510102940304cd01f4c306c207930809c3930a0bc2';

test('QueueLimiter has a fixed encoding', () => {
  expect(Buffer.from(METADATA_FORMAT.encode([RECORD], 23)).toString('hex')).toBe(STORED);
  expect(METADATA_FORMAT.decode(Buffer.from(STORED, 'hex'))).toEqual([RECORD]);
});

test('the limits are part of a snapshot, and end with the status topic', () => {
  const image = EMPTY_IMAGE.apply([{ type: 'Topic', name: 'q.status', topicId }, RECORD], 1);
  expect([...queueLimiters.recordsOf(image)]).toEqual([RECORD]);
  expect(shareConfigOf(image, 'q').concurrencyLimit).toBe(3);
  expect(shareConfigOf(image.apply([{ type: 'RemoveTopic', topicId }], 2), 'q').concurrencyLimit).toBe(0);
});
