import { TxnOffsetCommit } from '../../../protocol/messages/txn-offset-commit.ts';
import { holderOf } from '../auth/producer-access.ts';
import { ownerOf } from '../group-clients.ts';
import { isAtLeast } from '../request-context.ts';
import { serves } from '../serves.ts';
import { stopExpectingOffsets } from '../transactions/stalled-producers.ts';
import { checkExactCommit } from '../validation/exact-integers.ts';

/** From this version on, the group joins the transaction without a prior AddOffsetsToTxn (KIP-890). */
const IMPLICIT_ADD_SINCE = 5;

export const txnOffsetCommit = serves(TxnOffsetCommit, (context, request, from) => {
  stopExpectingOffsets(context, request.transactionalId);
  checkExactCommit(request);
  return context.transactions.commitOffsets(
    request,
    isAtLeast(from, IMPLICIT_ADD_SINCE),
    ownerOf(context, from),
    holderOf(context, from),
  );
});
