import { ERROR_CODE } from '../../../protocol/errors/errors.ts';
import { ListTransactions } from '../../../protocol/messages/list-transactions.ts';
import { serves } from '../serves.ts';

/**
 * Lists transactions. Kafka clients query every broker, so a node that is not the coordinator returns an
 * empty list.
 */
export const listTransactions = serves(ListTransactions, async ({ transactions }, request, { caller }) => {
  const response = await transactions.list(request);
  const hasNone = caller.encoding === 'kafka' && response.errorCode === ERROR_CODE.NOT_COORDINATOR;
  return hasNone ? { ...response, errorCode: ERROR_CODE.NONE } : response;
});
