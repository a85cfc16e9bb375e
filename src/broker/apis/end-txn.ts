import { EndTxn } from '../../protocol/messages/end-txn.ts';
import { isAtLeast, knownTo } from '../request-context.ts';
import { serves } from '../serves.ts';
import { stopExpectingOffsets } from '../transactions/stalled-producers.ts';

/** From this version on, the producer epoch is bumped with each transaction (KIP-890). */
const RAISES_EPOCH_SINCE = 5;

/** The first version of this API that supports PRODUCER_FENCED. */
const FENCED_SINCE = 2;

export const endTxn = serves(EndTxn, async (context, request, from) => {
  stopExpectingOffsets(context, request.transactionalId);
  const answer = await context.transactions.end(request, isAtLeast(from, RAISES_EPOCH_SINCE));
  return { ...answer, errorCode: knownTo(from, FENCED_SINCE, answer.errorCode) };
});
