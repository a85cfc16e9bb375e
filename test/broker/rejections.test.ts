import { expect, it } from 'vitest';
import { Rejections } from '../../src/broker/logging/rejections.ts';
import { ERROR_CODE } from '../../src/protocol/errors.ts';
import { FakeLogger, FakeTime } from '../coordinator/support/fakes.ts';
import { CLIENT } from './support/fake-broker.ts';

it.each([
  ['REBALANCE_IN_PROGRESS', 'debug'],
  ['MEMBER_ID_REQUIRED', 'debug'],
  ['UNKNOWN_MEMBER_ID', 'info'],
] as const)('the group error %s is logged at %s', (error, level) => {
  const logger = new FakeLogger();
  const rejections = new Rejections({ clock: new FakeTime(), logger });
  rejections.inResponse('JoinGroup', { groupId: 'g' }, { errorCode: ERROR_CODE[error] }, CLIENT);
  expect(logger.lines).toMatchObject([{ level, fields: { error, groupId: 'g' } }]);
});
