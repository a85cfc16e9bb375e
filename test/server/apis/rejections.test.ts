import { expect, it } from 'vitest';
import { ERROR_CODE } from '../../../src/protocol/errors.ts';
import { Rejections } from '../../../src/server/apis/logging/rejections.ts';
import { FakeLogger, FakeTime } from '../../cluster/coordinator/support/fakes.ts';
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
