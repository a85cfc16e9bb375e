import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { array, int16, int32, int64, string, struct } from '../schema.ts';

/**
 * The maximum number of transactions in a response, equal to the largest allowed value of
 * `limits.transactionsListedMax`.
 */
const LISTED_MAX = 10_000_000;

/** Lists transactional ids with their producer ids and states (KIP-664). An empty filter matches everything. */
export const ListTransactions = api({
  key: 66,
  name: 'ListTransactions',
  since: 5,
  kafka: { versions: [0, 2], flexible: 0 },
  access: [{ operation: 'describe', on: 'transactionalId', shown: 'transactionStates' }],
  request: struct({
    stateFilters: array(string()),
    producerIdFilters: array(int64()),
    /**
     * Selects transactions open for longer than this many milliseconds. A negative value disables the filter.
     */
    durationFilter: int64().since(1).default(-1),
    transactionalIdPattern: string().since(2).nullable(),
  }),
  response: struct({
    throttleTimeMs: int32(),
    errorCode: int16(),
    unknownStateFilters: array(string()),
    transactionStates: array(
      struct({ transactionalId: string(), producerId: int64(), transactionState: string() }),
      LISTED_MAX,
    ),
  }),
  errorResponse: (_, { code }) => ({
    throttleTimeMs: 0,
    errorCode: code,
    unknownStateFilters: [],
    transactionStates: [],
  }),
});

export type ListTransactionsRequest = RequestOf<typeof ListTransactions>;
export type ListTransactionsResponse = ResponseOf<typeof ListTransactions>;
