import { api, type ResponseOf } from '../api.ts';
import { array, int16, int32, int64, string, struct } from '../schema.ts';

/** Describes the state of transactional ids, including the partitions of open transactions (KIP-664). */
export const DescribeTransactions = api({
  key: 65,
  name: 'DescribeTransactions',
  since: 5,
  kafka: { versions: [0, 0], flexible: 0 },
  access: [
    { operation: 'describe', on: 'transactionalId', named: 'transactionalIds' },
    { operation: 'describe', on: 'topic', shown: 'transactionStates.topics' },
  ],
  distinct: { request: ['transactionalIds'] },
  request: struct({ transactionalIds: array(string()) }),
  response: struct({
    throttleTimeMs: int32(),
    transactionStates: array(
      struct({
        errorCode: int16(),
        transactionalId: string(),
        transactionState: string(),
        transactionTimeoutMs: int32(),
        transactionStartTimeMs: int64(),
        producerId: int64(),
        producerEpoch: int16(),
        topics: array(struct({ topic: string(), partitions: array(int32()) })),
      }),
    ),
  }),
  errorResponse: ({ transactionalIds }, { code }) => ({
    throttleTimeMs: 0,
    transactionStates: transactionalIds.map((transactionalId) => ({
      errorCode: code,
      transactionalId,
      transactionState: '',
      transactionTimeoutMs: 0,
      transactionStartTimeMs: 0,
      producerId: 0,
      producerEpoch: 0,
      topics: [],
    })),
  }),
});

export type DescribeTransactionsResponse = ResponseOf<typeof DescribeTransactions>;
