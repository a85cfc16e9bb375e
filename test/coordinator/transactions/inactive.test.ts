import { expect, it } from 'vitest';
import { TransactionCoordinator } from '../../../src/coordinator/transactions/coordinator.ts';
import { ERROR_CODE } from '../../../src/protocol/errors.ts';
import { FakeLog, FakeLogger, FakeTime } from '../support/fakes.ts';

it('a node that is elected and not active yet rejects its own partitions as retriable', async () => {
  const time = new FakeTime();
  const coordinator = new TransactionCoordinator({
    log: new FakeLog(),
    clock: time,
    timers: time,
    logger: new FakeLogger(),
    groups: { decideTransactionalCommit: () => expect.unreachable() },
    writeMarkers: () => expect.unreachable(),
  });
  const answer = await coordinator.addPartitions({ transactions: [] });
  expect(answer.errorCode).toBe(ERROR_CODE.NOT_COORDINATOR);
});
