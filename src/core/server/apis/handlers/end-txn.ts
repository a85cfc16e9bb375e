import { EndTxn } from '../../../protocol/messages/end-txn.ts';
import { holderOf } from '../auth/producer-access.ts';
import { compatibleFencingError, isAtLeast } from '../request-context.ts';
import { serves } from '../serves.ts';
import { stopExpectingOffsets } from '../transactions/stalled-producers.ts';

/** From this version on, the producer epoch is bumped with each transaction (KIP-890). */
const RAISES_EPOCH_SINCE = 5;

/** The first version of EndTxn that supports PRODUCER_FENCED. */
const FENCED_SINCE = 2;

export const endTxn = serves(EndTxn, async (context, request, from) => {
  stopExpectingOffsets(context, request.transactionalId);
  const response = await context.transactions.end(
    request,
    isAtLeast(from, RAISES_EPOCH_SINCE),
    holderOf(context, from),
  );
  return { ...response, errorCode: compatibleFencingError(from, FENCED_SINCE, response.errorCode) };
});
