import { expect, test } from 'vitest';
import { KafkaError } from '../../../src/core/protocol/errors/errors.ts';
import { CallOrder } from '../../../src/integrations/bullmq/call-order.ts';
import { gate } from './support.ts';

test('operations of one kind overlap, but overtake no other', async () => {
  const order = new CallOrder();
  const { open, opened } = gate();
  const started: number[] = [];
  for (const [at, method] of ['remove', 'remove', 'addJob', 'remove'].entries())
    void order.run(method, [], async () => {
      started.push(at);
      if (method === 'remove') await order.hold(opened, (next) => next === method);
    });
  expect(started).toEqual([0, 1]);
  open();
  await order.started();
  expect(started).toEqual([0, 1, 2, 3]);
});

test.for([
  ['NOT_LEADER_OR_FOLLOWER', 'rejected'],
  ['INVALID_RECORD', 'fulfilled'],
] as const)('after %s, a waiting operation is %s', async ([code, status]) => {
  const order = new CallOrder();
  order.hold(Promise.reject(new KafkaError(code, 'failed')));
  expect(await Promise.allSettled([order.run('addJob', [], async () => {})])).toMatchObject([{ status }]);
});
