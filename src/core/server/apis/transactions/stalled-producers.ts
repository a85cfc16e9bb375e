/**
 * Wakes up librdkafka producers that wait for a group coordinator which has left the cluster.
 *
 * `send_offsets_to_transaction` sends AddOffsetsToTxn, and then TxnOffsetCommit to the group coordinator that it
 * has cached. If that node has been dropped from the metadata since, librdkafka (2.16) neither connects to it nor
 * looks for another, and ignores its timeout, until any of its connections opens or closes. So when no
 * TxnOffsetCommit follows, this closes the producer's connection. Every client reconnects, and no transaction is lost.
 */

import type { BrokerContext } from '../context.ts';
import { closeCallbacks, type RequestContext } from '../request-context.ts';

/** How long to wait for TxnOffsetCommit. Every client sends it right after AddOffsetsToTxn. */
const OFFSETS_WAIT_MS = 2_000;

/**
 * The functions that cancel a wait for TxnOffsetCommit, by transactional id. Each node has its own map,
 * because tests run many nodes in one process.
 */
const waits = new WeakMap<BrokerContext, Map<string, () => void>>();

/**
 * Closes a Kafka producer's connection unless a TxnOffsetCommit arrives in time. Call it when AddOffsetsToTxn
 * has succeeded.
 */
export function expectOffsets(
  context: BrokerContext,
  transactionalId: string,
  { caller }: RequestContext,
): void {
  if (caller.encoding !== 'kafka' || caller.closed) return;
  stopExpectingOffsets(context, transactionalId);
  const { timers, logger } = context;
  const ofNode = waits.get(context) ?? new Map<string, () => void>();
  waits.set(context, ofNode);
  const timer = timers.set(OFFSETS_WAIT_MS, () => {
    stop();
    logger.info(
      { transactionalId, remote: caller.remote, waitedMs: OFFSETS_WAIT_MS },
      'Closing the connection of a stalled producer so that it rediscovers the group coordinator',
    );
    caller.close('no TxnOffsetCommit followed AddOffsetsToTxn');
  });
  const stop = () => {
    timers.clear(timer);
    ofNode.delete(transactionalId);
    closeCallbacks(caller).delete(stop);
  };
  ofNode.set(transactionalId, stop);
  closeCallbacks(caller).set(stop, stop);
}

/**
 * Cancels the wait for TxnOffsetCommit. Call it when the producer continues its transaction, on any
 * connection.
 */
export function stopExpectingOffsets(context: BrokerContext, transactionalId: string): void {
  waits.get(context)?.get(transactionalId)?.();
}
