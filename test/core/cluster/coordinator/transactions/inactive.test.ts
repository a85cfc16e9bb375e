import { expect, it } from 'vitest';
import { TransactionCoordinator } from '../../../../../src/core/cluster/coordinator/transactions/coordinator.ts';
import { ERROR_CODE } from '../../../../../src/core/protocol/errors/errors.ts';
import { FakeLog, FakeLogger, FakeTime } from '../support/fakes.ts';

it('an inactive coordinator rejects AddPartitionsToTxn with NOT_COORDINATOR', async () => {
  const time = new FakeTime();
  const coordinator = new TransactionCoordinator({
    log: new FakeLog(),
    clock: time,
    timers: time,
    logger: new FakeLogger(),
    groups: { decideTransactionalCommit: () => expect.unreachable() },
    writeMarkers: () => expect.unreachable(),
  });
  const response = await coordinator.addPartitions({ transactions: [] });
  expect(response.errorCode).toBe(ERROR_CODE.NOT_COORDINATOR);
});
