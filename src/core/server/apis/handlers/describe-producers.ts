import { resolveTopic } from '../../../cluster/metadata/resolve-topic.ts';
import { ZERO_UUID } from '../../../protocol/bytes/uuid.ts';
import { ERROR_CODE, type ErrorName } from '../../../protocol/errors/errors.ts';
import { DescribeProducers } from '../../../protocol/messages/describe-producers.ts';
import type { BrokerContext } from '../context.ts';
import { serves } from '../serves.ts';

/**
 * Lists the active producers of partitions that this broker leads. Operators use it to find hanging
 * transactions.
 */
export const describeProducers = serves(DescribeProducers, (context, request) => ({
  throttleTimeMs: 0,
  topics: request.topics.map(({ name, partitionIndexes }) => ({
    name,
    partitions: partitionIndexes.map((partitionIndex) => describe(context, name, partitionIndex)),
  })),
}));

function describe(context: BrokerContext, name: string, partitionIndex: number) {
  const rejected = (code: ErrorName) => ({
    partitionIndex,
    errorCode: ERROR_CODE[code],
    errorMessage: null,
    activeProducers: [],
  });
  const topic = resolveTopic(context.image(), ZERO_UUID, name);
  if (!topic || partitionIndex < 0 || partitionIndex >= topic.partitions.length)
    return rejected('UNKNOWN_TOPIC_OR_PARTITION');
  const known = context.replicas.describeProducers(topic.id, partitionIndex);
  if (typeof known === 'string') return rejected(known);
  const activeProducers = known.map((entry) => ({
    producerId: entry.producerId,
    producerEpoch: entry.epoch,
    lastSequence: entry.batches.at(-1)?.lastSequence ?? -1,
    lastTimestamp: entry.lastAppendMs,
    coordinatorEpoch: entry.coordinatorEpoch,
    currentTxnStartOffset: entry.txnStartOffset,
  }));
  return { partitionIndex, errorCode: ERROR_CODE.NONE, errorMessage: null, activeProducers };
}
