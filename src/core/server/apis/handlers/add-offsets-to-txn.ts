import { ERROR_CODE } from '../../../protocol/errors/errors.ts';
import { AddOffsetsToTxn } from '../../../protocol/messages/add-offsets-to-txn.ts';
import { holderOf } from '../auth/producer-access.ts';
import { compatibleFencingError } from '../request-context.ts';
import { serves } from '../serves.ts';
import { expectOffsets } from '../transactions/stalled-producers.ts';

/** The first version of AddOffsetsToTxn that supports PRODUCER_FENCED. */
const FENCED_SINCE = 2;

export const addOffsetsToTxn = serves(AddOffsetsToTxn, async (context, request, from) => {
  const response = await context.transactions.addOffsets(request, holderOf(context, from));
  if (response.errorCode === ERROR_CODE.NONE) expectOffsets(context, request.transactionalId, from);
  return { ...response, errorCode: compatibleFencingError(from, FENCED_SINCE, response.errorCode) };
});
