import { beforeEach, describe, expect, it } from 'vitest';
import {
  addGroup,
  addPartitions,
  checkGroup,
} from '../../../../../src/core/cluster/coordinator/transactions/add-to-transaction.ts';
import {
  describeTransaction,
  listTransactions,
} from '../../../../../src/core/cluster/coordinator/transactions/describe.ts';
import {
  complete,
  endTransaction,
  overdue,
} from '../../../../../src/core/cluster/coordinator/transactions/end-transaction.ts';
import { IdleIds } from '../../../../../src/core/cluster/coordinator/transactions/idle-ids.ts';
import { TRANSACTION_LIMITS } from '../../../../../src/core/cluster/coordinator/transactions/limits.ts';
import { initProducer } from '../../../../../src/core/cluster/coordinator/transactions/producers.ts';
import type { Producer } from '../../../../../src/core/cluster/coordinator/transactions/transaction.ts';
import type { MetadataImage } from '../../../../../src/core/cluster/metadata/image.ts';
import type { MetadataRecord } from '../../../../../src/core/cluster/metadata/records.ts';
import { ERROR_CODE, type ErrorName } from '../../../../../src/core/protocol/errors/errors.ts';
import { EMPTY_IMAGE } from '../../../../../src/node/metadata.ts';
import { topicRecords } from '../support/fakes.ts';

const TOPIC = 'AQEBAQEBAQEBAQEBAQEBAQ';
const ID = 'payments';
const TIMEOUT_MS = 60_000;
const LAST_EPOCH = 32_766;

let image: MetadataImage;
let nowMs: number;

beforeEach(() => {
  nowMs = 1_000;
  image = EMPTY_IMAGE.apply(topicRecords('t', TOPIC, 3), 1);
});

function apply<Reply>({ records, reply }: { records: readonly MetadataRecord[]; reply: Reply }): Reply {
  if (records.length > 0) image = image.apply(records, image.index + 1);
  return reply;
}

const NEW = { producerId: -1, producerEpoch: -1 };
const init = (self: Producer = NEW, transactionTimeoutMs = TIMEOUT_MS) =>
  apply(initProducer(image, ID, { ...self, transactionTimeoutMs }, nowMs, TRANSACTION_LIMITS));
const started = () => init() ?? NEW;

const add = (producer: Producer, partitions = [0], verifyOnly = false) => {
  const request = { transactionalId: ID, ...producer, verifyOnly, topics: [{ name: 't', partitions }] };
  const results = apply(addPartitions(image, request, nowMs));
  return results[0]?.resultsByPartition.map(({ partitionErrorCode }) => partitionErrorCode);
};
const end = (producer: Producer, committed: boolean, raisesEpoch = true) =>
  apply(endTransaction(image, { transactionalId: ID, ...producer, committed }, raisesEpoch, nowMs));
const finish = () => {
  const transaction = image.transactions.get(ID);
  if (transaction) apply({ records: complete(transaction, nowMs), reply: undefined });
};
const stateNow = () => image.transactions.get(ID)?.state;
const rejection = (code: ErrorName) => expect.objectContaining({ code });
const next = ({ producerId, producerEpoch }: Producer) => ({ producerId, producerEpoch: producerEpoch + 1 });

/** Starts a producer and sets its epoch to the maximum. */
function exhaust(): Producer {
  const { producerId } = started();
  const transaction = image.transactions.get(ID);
  if (transaction)
    apply({ records: [{ type: 'Transaction', ...transaction, producerEpoch: LAST_EPOCH }], reply: 0 });
  return { producerId, producerEpoch: LAST_EPOCH };
}

describe('EndTxn', () => {
  it('bumps the epoch of a KIP-890 producer and can be retried', () => {
    const producer = started();
    add(producer);
    expect(end(producer, true)).toEqual(next(producer));
    expect(end(producer, true)).toEqual(next(producer));
    expect(() => end(producer, false)).toThrow(rejection('INVALID_TXN_STATE'));
    expect(image.transactions.get(ID)?.marker).toEqual(next(producer));
    finish();
    expect(end(producer, true, false)).toEqual(next(producer));
    expect(stateNow()).toBe('CompleteCommit');
  });

  it('keeps the epoch of an older producer and can be retried', () => {
    const producer = started();
    add(producer);
    expect(end(producer, false, false)).toEqual(producer);
    finish();
    expect(end(producer, false, false)).toEqual(producer);
    expect(() => end(producer, true, false)).toThrow(rejection('INVALID_TXN_STATE'));
  });

  it('issues a new producer id when the epochs are exhausted, and its markers fence the old id', () => {
    const last = exhaust();
    add(last);
    const successor = end(last, true);
    expect(successor).toEqual({ producerId: last.producerId + 1, producerEpoch: 0 });
    expect(image.transactions.get(ID)?.marker).toEqual(next(last));
    expect(end(last, true)).toEqual(successor);
    finish();
    expect(add(successor)).toEqual([ERROR_CODE.NONE]);
  });

  it('is rejected without an open transaction, except for an abort', () => {
    const producer = started();
    expect(() => end(producer, true)).toThrow(rejection('INVALID_TXN_STATE'));
    expect(() => end(producer, false, false)).toThrow(rejection('INVALID_TXN_STATE'));
    expect(end(producer, false)).toEqual(next(producer));
  });

  it('blocks the next transaction until all markers are written', () => {
    const producer = started();
    add(producer);
    const successor = end(producer, true);
    expect(() => add(successor)).toThrow(rejection('CONCURRENT_TRANSACTIONS'));
    expect(() => init()).toThrow(rejection('CONCURRENT_TRANSACTIONS'));
    finish();
    expect(add(successor)).toEqual([ERROR_CODE.NONE]);
  });
});

describe('a new producer', () => {
  it('fences the previous producer after aborting its transaction', () => {
    const old = started();
    add(old);
    expect(init()).toBeUndefined();
    expect(stateNow()).toBe('PrepareAbort');
    finish();
    const successor = started();
    expect(successor).toEqual(next(next(old)));
    expect(() => add(old)).toThrow(rejection('PRODUCER_FENCED'));
    expect(() => end(old, true)).toThrow(rejection('PRODUCER_FENCED'));
    expect(() => init(old)).toThrow(rejection('PRODUCER_FENCED'));
  });

  it('recovers from an error by sending its current id and epoch, and can retry', () => {
    const producer = started();
    expect(init(producer)).toEqual(next(producer));
    expect(init(producer)).toEqual(next(producer));
    add(next(producer));
    expect(init(next(producer))).toBeUndefined();
    finish();
    expect(init(next(producer))).toEqual(next(next(producer)));
  });

  it('gets a new id when the epochs are exhausted', () => {
    const last = exhaust();
    expect(init()).toEqual({ producerId: last.producerId + 1, producerEpoch: 0 });
  });

  it('is rejected if its transaction timeout is out of range', () => {
    const { transactionMaxTimeoutMs } = TRANSACTION_LIMITS;
    for (const timeoutMs of [0, transactionMaxTimeoutMs + 1])
      expect(() => init(NEW, timeoutMs)).toThrow(rejection('INVALID_TRANSACTION_TIMEOUT'));
    expect(init(NEW, transactionMaxTimeoutMs)).toBeDefined();
  });
});

describe('partitions', () => {
  it('are added together, or not at all when one does not exist', () => {
    const producer = started();
    expect(add(producer, [0, 7])).toEqual([
      ERROR_CODE.OPERATION_NOT_ATTEMPTED,
      ERROR_CODE.UNKNOWN_TOPIC_OR_PARTITION,
    ]);
    expect(stateNow()).toBe('Empty');
  });

  it('are checked but not added with verifyOnly', () => {
    const producer = started();
    add(producer, [1]);
    const verifyOnly = true;
    expect(add(producer, [1, 2], verifyOnly)).toEqual([ERROR_CODE.NONE, ERROR_CODE.TRANSACTION_ABORTABLE]);
    expect(image.transactions.get(ID)?.partitions).toEqual([{ topicId: TOPIC, partitions: [1] }]);
  });

  it('of a deleted topic get no marker', () => {
    const producer = started();
    add(producer);
    apply({ records: [{ type: 'RemoveTopic', topicId: TOPIC }], reply: 0 });
    end(producer, true);
    expect(stateNow()).toBe('CompleteCommit');
  });
});

describe('offsets', () => {
  const offset = {
    topicId: TOPIC,
    partition: 0,
    offset: 5,
    leaderEpoch: -1,
    metadata: '',
    commitTimestampMs: 1,
  };
  const group = (producer: Producer) => ({ transactionalId: ID, ...producer, groupId: 'g' });
  const committed = () => image.groups.get('g')?.offsets.get(TOPIC)?.get(0)?.offset;
  const commit = (producer: Producer) => {
    const pending = { type: 'PendingOffsets', groupId: 'g', transactionalId: ID, commits: [offset] } as const;
    apply({ records: [...addGroup(image, group(producer), nowMs), pending], reply: 0 });
  };

  it.each([
    [true, 5],
    [false, undefined],
  ])('are applied or dropped atomically with the transaction (committed: %s)', (isCommitted, expected) => {
    const producer = started();
    commit(producer);
    expect(committed()).toBeUndefined();
    end(producer, isCommitted);
    expect(committed()).toBe(expected);
    expect(image.groups.get('g')?.pendingOffsets.size).toBe(0);
  });

  it('from a later non-transactional commit supersede the pending ones', () => {
    const producer = started();
    commit(producer);
    apply({
      records: [{ type: 'GroupOffsets', groupId: 'g', commits: [{ ...offset, offset: 9 }] }],
      reply: 0,
    });
    end(producer, true);
    expect(committed()).toBe(9);
  });

  it('from an older producer require AddOffsetsToTxn first', () => {
    const producer = started();
    expect(() => checkGroup(image, group(producer))).toThrow(rejection('INVALID_TXN_STATE'));
    apply({ records: addGroup(image, group(producer), nowMs), reply: 0 });
    expect(checkGroup(image, group(producer))).toEqual([]);
  });
});

it('a transaction is overdue after its timeout, and an unused transactional id expires', () => {
  const producer = started();
  add(producer);
  nowMs += TIMEOUT_MS;
  const expired = () => new IdleIds(TRANSACTION_LIMITS).step(image, nowMs);
  expect(overdue(image, nowMs)).toEqual([]);
  expect(overdue(image, nowMs + 1)).toHaveLength(1);
  nowMs += TRANSACTION_LIMITS.transactionalIdExpirationMs + 1;
  expect(expired()).toEqual([]);
  end(producer, true);
  finish();
  expect(expired()).toEqual([]);
  nowMs += TRANSACTION_LIMITS.transactionalIdExpirationMs + 1;
  expect(expired()).toEqual([{ type: 'RemoveTransaction', transactionalId: ID }]);
});

it('ListTransactions filters by state, producer, duration and pattern', () => {
  const all = { stateFilters: [], producerIdFilters: [], durationFilter: -1, transactionalIdPattern: null };
  const listed = (filter: Partial<Parameters<typeof listTransactions>[1]>) =>
    listTransactions(image, { ...all, ...filter }, nowMs, TRANSACTION_LIMITS).next().value?.transactionStates
      .length;
  const producer = started();
  add(producer, [1, 2]);
  nowMs += 10;
  expect(listed({})).toBe(1);
  expect([listed({ stateFilters: ['Ongoing'] }), listed({ stateFilters: ['Empty'] })]).toEqual([1, 0]);
  expect([listed({ producerIdFilters: [producer.producerId] }), listed({ producerIdFilters: [9] })]).toEqual([
    1, 0,
  ]);
  expect([listed({ durationFilter: 9 }), listed({ durationFilter: 10 })]).toEqual([1, 0]);
  expect([listed({ transactionalIdPattern: 'pay.*' }), listed({ transactionalIdPattern: 'pay' })]).toEqual([
    1, 0,
  ]);
  expect(describeTransaction(image, ID)).toMatchObject({
    transactionState: 'Ongoing',
    topics: [{ topic: 't', partitions: [1, 2] }],
  });
  expect(describeTransaction(image, 'other').errorCode).toBe(ERROR_CODE.TRANSACTIONAL_ID_NOT_FOUND);
});
