import { expect, test } from 'vitest';
import { Deadlines } from '../../../../src/core/platform/time/deadlines.ts';
import { PROTOCOL_VERSION } from '../../../../src/core/protocol/protocol-version.ts';
import { EMPTY_IMAGE } from '../../../../src/node/metadata.ts';
import { SharedLimits } from '../../../../src/queues/jobs/claims/shared-limits.ts';
import { FakeTime } from '../../../core/cluster/coordinator/support/fakes.ts';
import { ClaimWorld } from './claim-world.ts';

const NO_PROGRESS = {
  stateEpoch: 1,
  leaderEpoch: 0,
  sequence: 0,
  startOffset: 0,
  ranges: [],
  transactions: [],
};

test('the claims of several workers request no more permits than there are waiting jobs', () => {
  const image = EMPTY_IMAGE.apply(
    [
      { type: 'CatalogueLevel', level: PROTOCOL_VERSION },
      { type: 'Topic', name: 'q', topicId: 'main' },
      { type: 'Config', topicId: 'main', name: 'queue.group', value: 'q' },
      { type: 'Topic', name: 'q.status', topicId: 'topic' },
      { type: 'GroupConfig', groupId: 'q', name: 'share.rate.limit.records', value: '3' },
      { type: 'GroupConfig', groupId: 'q', name: 'share.rate.limit.interval.ms', value: '3600000' },
      { type: 'SharePartition', groupId: 'q', topicId: 'main', partition: 0, ...NO_PROGRESS },
    ],
    1,
  );
  const world = new ClaimWorld('q');
  world.run(['add', { jobs: [{ name: 'job', value: '1', addedAt: 0 }] }]);
  const time = new FakeTime();
  const host = {
    clock: time,
    timers: time,
    image: () => image,
    stateWriter: { enqueueOwner() {} },
    confirmImage: async () => {},
  };
  const limits = new SharedLimits(host, world.table.store, 0, new Deadlines(time, time));
  for (const session of ['a', 'b']) void limits.before([world.batchOf([['claim', {}]], session)]);
  // The owner would keep a second permit for the whole interval, while plain jobs wait for it.
  expect(limits.prepareWrite()?.request.permitsWanted).toBe(1);
});
