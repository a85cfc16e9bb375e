import { expect, test } from 'vitest';
import type { Admin } from '../../../src/client/admin/admin.ts';
import { sendFitted } from '../../../src/core/client/fitted-send.ts';
import { type ErrorName, KafkaError } from '../../../src/core/protocol/errors/errors.ts';

/** Returns the limits with which a record is sent, if its first send and the lookup of the limit fail. */
async function limitsAfter(sendError: ErrorName, lookupError: ErrorName): Promise<number[]> {
  const admin: Pick<Admin, 'describeConfigs'> = {
    describeConfigs: () => Promise.reject(new KafkaError(lookupError)),
  };
  const limits: number[] = [];
  await sendFitted(admin as Admin, 'dead', async (bytesMax) => {
    if (limits.push(bytesMax) === 1) throw new Error('not delivered', { cause: new KafkaError(sendError) });
  });
  return limits;
}

test('a principal that may not describe configs sends its dead letter without the error text', async () => {
  expect(await limitsAfter('MESSAGE_TOO_LARGE', 'TOPIC_AUTHORIZATION_FAILED')).toEqual([
    Number.POSITIVE_INFINITY,
    0,
  ]);
});

test('other failures do not cost a dead letter its error text', async () => {
  await expect(limitsAfter('MESSAGE_TOO_LARGE', 'REQUEST_TIMED_OUT')).rejects.toMatchObject({
    code: 'REQUEST_TIMED_OUT',
  });
  await expect(limitsAfter('INVALID_RECORD', 'TOPIC_AUTHORIZATION_FAILED')).rejects.toThrow('not delivered');
});
