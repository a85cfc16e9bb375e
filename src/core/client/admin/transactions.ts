/** Lists, describes and aborts the transactions of any producer. */

import { ERROR_CODE } from '../../protocol/errors/errors.ts';
import { DescribeTransactions } from '../../protocol/messages/describe-transactions.ts';
import { InitProducerId } from '../../protocol/messages/init-producer-id.ts';
import { ListTransactions } from '../../protocol/messages/list-transactions.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { Attempt } from '../cluster/rpc.ts';
import { check, only } from './retry.ts';
import type { TransactionDescription, TransactionListing } from './types.ts';

const UNFINISHED = ['Ongoing', 'PrepareCommit', 'PrepareAbort'];

/** The active controller coordinates all groups and transactions, so any key locates the coordinator. */
const ANY = '*';

export async function listTransactions(cluster: Cluster, onlyOpen: boolean): Promise<TransactionListing[]> {
  const request = {
    stateFilters: onlyOpen ? UNFINISHED : [],
    producerIdFilters: [],
    durationFilter: -1,
    transactionalIdPattern: null,
  };
  const response = await cluster.coordinators.send(
    ANY,
    ListTransactions,
    request,
    ({ errorCode }) => errorCode,
  );
  check(response);
  return response.transactionStates.map(({ transactionState: state, ...listed }) => ({ ...listed, state }));
}

export async function describeTransaction(
  cluster: Cluster,
  transactionalId: string,
): Promise<TransactionDescription> {
  const { transactionStates } = await cluster.coordinators.send(
    ANY,
    DescribeTransactions,
    { transactionalIds: [transactionalId] },
    (response) => response.transactionStates[0]?.errorCode ?? ERROR_CODE.NONE,
  );
  const found = only(transactionStates);
  check(found);
  const { producerId, producerEpoch, transactionStartTimeMs: startedMs } = found;
  return {
    transactionalId,
    producerId,
    producerEpoch,
    state: found.transactionState,
    timeoutMs: found.transactionTimeoutMs,
    startedMs: startedMs < 0 ? undefined : startedMs,
    partitions: found.topics.flatMap(({ topic, partitions }) =>
      partitions.map((partition) => ({ topic, partition })),
    ),
  };
}

/**
 * Sends InitProducerId for the transactional id, which aborts the open transaction and fences its producer.
 * The caller retries until the transaction has completed.
 */
export async function abortTransaction(
  cluster: Cluster,
  transactionalId: string,
  attempt: Attempt,
): Promise<void> {
  const { state, timeoutMs: transactionTimeoutMs } = await describeTransaction(cluster, transactionalId);
  if (!UNFINISHED.includes(state)) return;
  const request = { transactionalId, transactionTimeoutMs, producerId: -1, producerEpoch: -1 };
  check(await cluster.coordinators.send(ANY, InitProducerId, request, ({ errorCode }) => errorCode, attempt));
}
