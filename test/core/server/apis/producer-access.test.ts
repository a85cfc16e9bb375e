import { beforeEach, expect, test } from 'vitest';
import { AccessControl } from '../../../../src/core/server/apis/auth/access-control.ts';
import {
  admittedProducerId,
  transactionHolderError,
} from '../../../../src/core/server/apis/auth/producer-access.ts';
import { CLIENT, OPEN_ACCESS, PEER, resetWorld, TOPIC, world } from './support/fake-broker.ts';

const as = (name: string) => ({ ...CLIENT, caller: { ...CLIENT.caller, principal: { type: 'User', name } } });

beforeEach(resetWorld);

test('an id from the counter is usable by all until ids have owners, and then only by nodes and anonymous services', () => {
  const codes = (isScoped = false) =>
    [as('ada'), CLIENT, PEER].map((from) => {
      const admitted = admittedProducerId(world.context, from, 5000, isScoped);
      return typeof admitted === 'number' ? admitted : admitted.code;
    });
  expect(codes()).toEqual([5000, 5000, 5000]);
  const ownership = { secret: TOPIC, unownedBelow: 5000, nextServiceSerial: 0, nextEndUserSerial: 0 };
  world.image = world.image.apply([{ type: 'ProducerIdOwnership', ...ownership }], 2);
  expect(codes()).toEqual(['UNKNOWN_PRODUCER_ID', 5000, 5000]);
  world.context = {
    ...world.context,
    access: new AccessControl({ ...OPEN_ACCESS, acls: true }, () => world.image, world.logger),
  };
  expect(codes()).toEqual(['UNKNOWN_PRODUCER_ID', 5000, 5000]);
  expect(codes(true)).toEqual(['UNKNOWN_PRODUCER_ID', 'UNKNOWN_PRODUCER_ID', 5000]);
});

test('a leader that has not yet seen the takeover of a transactional id lets the new holder retry', () => {
  const transaction = {
    type: 'Transaction',
    transactionalId: 'tx',
    producerId: 7,
    producerEpoch: 3,
    previous: null,
    timeoutMs: 1000,
    state: 'Empty',
    startedMs: -1,
    changedMs: 0,
    partitions: [],
    groupIds: [],
    transactionVersion: 0,
    marker: null,
    holder: 'User:ada',
  } as const;
  world.image = world.image.apply([transaction], 2);
  const codeFor = (name: string, id: number, epoch: number) =>
    transactionHolderError(world.context, as(name), 'tx', id, epoch)?.code;
  expect([codeFor('ada', 7, 4), codeFor('bob', 7, 3), codeFor('bob', 7, 4), codeFor('bob', 8, 0)]).toEqual([
    undefined,
    'INVALID_PRODUCER_EPOCH',
    'NOT_ENOUGH_REPLICAS',
    'NOT_ENOUGH_REPLICAS',
  ]);
});
