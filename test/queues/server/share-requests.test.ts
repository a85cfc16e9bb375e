/** Tests the requests of share group members on a node whose metadata has the oldest feature level. */

import { beforeEach, expect, it } from 'vitest';
import { KafkaError } from '../../../src/core/protocol/errors/errors.ts';
import { ShareAcknowledge } from '../../../src/queues/protocol/messages/share-acknowledge.ts';
import { ShareFetch } from '../../../src/queues/protocol/messages/share-fetch.ts';
import { ask, failure, resetWorld, world } from '../../core/server/apis/support/fake-broker.ts';

const session = { groupId: 'g', memberId: 'm', shareSessionEpoch: 0, topics: [] };
const limits = { maxWaitMs: 0, minBytes: 0, maxBytes: 1, maxRecords: 1, batchSize: 1 };

beforeEach(resetWorld);

it.each([
  ['fetch', () => ask(ShareFetch, { ...session, ...limits, forgottenTopicsData: [] })],
  ['report', () => ask(ShareAcknowledge, { ...session, isReport: true })],
])('a node rejects a %s as unsupported only once it knows the feature level', async (_, send) => {
  await expect(send()).rejects.toEqual(failure('UNSUPPORTED_VERSION'));
  world.context.catchUp.confirm = () => Promise.reject(new KafkaError('BROKER_NOT_AVAILABLE'));
  await expect(send()).rejects.toEqual(failure('BROKER_NOT_AVAILABLE'));
});
