import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { ERROR_CODE } from '../../../../src/core/protocol/errors/errors.ts';
import { errorDetector, Rejections } from '../../../../src/core/server/apis/logging/rejections.ts';
import { FakeLogger, FakeTime } from '../../cluster/coordinator/support/fakes.ts';
import { anyValue } from '../../protocol/support/arbitrary.ts';
import { declaredApis } from '../../protocol/support/declared-apis.ts';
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

/** Returns every struct in a value that has an error code. */
const withErrorCodes = (value: unknown): { errorCode: number }[] =>
  typeof value !== 'object' || value === null || value instanceof Uint8Array
    ? []
    : [
        ...('errorCode' in value ? [value as { errorCode: number }] : []),
        ...Object.values(value).flatMap(withErrorCodes),
      ];

it('the detector of each API finds exactly the responses in which a rejection is reported', async () => {
  for (const api of declaredApis.values()) {
    const hasError = errorDetector(api.response);
    for (const response of await fc.sample(anyValue(api.response), { numRuns: 3, seed: 1 })) {
      const items = withErrorCodes(response);
      for (const failing of [undefined, ...items.slice(0, 20)]) {
        for (const item of items) item.errorCode = item === failing ? ERROR_CODE.INVALID_REQUEST : 0;
        const logger = new FakeLogger();
        new Rejections({ clock: new FakeTime(), logger }).inResponse(api.name, {}, response, CLIENT);
        expect(hasError(response), api.name).toBe(logger.lines.length > 0);
      }
    }
  }
});
