import { resolveTopic } from '../../../cluster/metadata/resolve-topic.ts';
import type { RequestOf, ResponseOf } from '../../../protocol/api.ts';
import { ZERO_UUID } from '../../../protocol/bytes/uuid.ts';
import { ERROR_CODE } from '../../../protocol/errors/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../../protocol/feature-levels.ts';
import { WriteTxnMarkers } from '../../../protocol/messages/write-txn-markers.ts';
import type { BrokerContext } from '../context.ts';
import { serves } from '../serves.ts';
import { checkExact } from '../validation/exact-integers.ts';

/**
 * The maximum wait for a transaction marker to be replicated. It is shorter than the request timeout of the
 * coordinator, which resends a marker that was not replicated in time.
 */
const REPLICATION_MS_MAX = 2_000;

/**
 * Writes transaction markers to partitions that this broker leads. Resolves once all in-sync replicas have
 * them.
 */
async function writeMarkers(
  context: Pick<BrokerContext, 'image' | 'replicas'>,
  request: RequestOf<typeof WriteTxnMarkers>,
): Promise<ResponseOf<typeof WriteTxnMarkers>> {
  // Reject markers until every node supports transactions. A replica that runs an older release could not
  // read the stored transaction state.
  requireLevel(context.image(), FEATURE_LEVEL.transactions, 'transactions require');
  const markers = request.markers.map(async ({ topics, transactionResult, ...ids }) => {
    const marker = { ...ids, isCommit: transactionResult };
    const write = async (name: string, partitionIndex: number) => {
      const topic = resolveTopic(context.image(), ZERO_UUID, name);
      if (!topic || partitionIndex < 0 || partitionIndex >= topic.partitions.length)
        return { partitionIndex, errorCode: ERROR_CODE.UNKNOWN_TOPIC_OR_PARTITION };
      // A local transaction has no records in a mirrored topic, and its marker would take an offset of the source.
      if (topic.isMirrored) return { partitionIndex, errorCode: ERROR_CODE.NONE };
      const written = context.replicas.writeMarker(topic.id, partitionIndex, marker, REPLICATION_MS_MAX);
      return { partitionIndex, errorCode: (await written).errorCode };
    };
    const written = topics.map(async ({ name, partitionIndexes }) => ({
      name,
      partitions: await Promise.all(partitionIndexes.map((partitionIndex) => write(name, partitionIndex))),
    }));
    return { producerId: ids.producerId, topics: await Promise.all(written) };
  });
  return { markers: await Promise.all(markers) };
}

export const writeTxnMarkers = serves(WriteTxnMarkers, (context, request) => {
  for (const { producerId } of request.markers) checkExact(producerId, 'the producer id', 'INVALID_REQUEST');
  return writeMarkers(context, request);
});
