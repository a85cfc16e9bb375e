/**
 * A virtual topic is read-only and has no replicas: the broker generates its records on demand. Handlers look
 * topics up in `BrokerContext.virtualTopics`. The only one is `__consumer_offsets` (`offsets-topic/`).
 */

import type { Clock } from '../../platform/ports.ts';
import { ERROR_CODE } from '../../protocol/errors/errors.ts';
import type { FetchRequest, FetchResponse } from '../../protocol/messages/fetch.ts';
import type { ReserveResponse } from '../../storage/replication/fetch-purgatory.ts';
import type { ListedOffset } from '../../storage/replication/partition-reader.ts';
import { fetchRejection } from '../../storage/replication/rejections.ts';
import type { ReplicaManager } from '../../storage/replication/replica-manager.ts';
import { mustReport } from './fetch-sessions/session.ts';

export interface VirtualTopic {
  /** Reads up to `bytesMax` bytes of batches from `offset`. Returns undefined if the partition does not exist. */
  read(partition: number, offset: number, bytesMax: number): VirtualRead | undefined;
  listOffset(partition: number, timestamp: number): ListedOffset;
}

export interface VirtualRead {
  readonly endOffset: number;
  readonly records: readonly Uint8Array[];
}

interface FetchSources {
  readonly virtualTopics: ReadonlyMap<string, VirtualTopic>;
  readonly replicas: Pick<ReplicaManager, 'fetch'>;
  readonly clock: Clock;
}

type Responses = FetchResponse['responses'];
type FetchedPartition = Responses[number]['partitions'][number];

/** The maximum bytes from virtual topics per response, because the records are encoded synchronously. */
const BYTES_MAX = 2 ** 20;
const WAIT_MS_MAX = 1_000;
const POLL_INTERVAL_MS = 100;

/**
 * Serves a fetch that includes virtual topics, and passes its other topics to the replicas. Virtual topics do not
 * signal new records, so a waiting fetch polls them.
 */
export async function fetchWithVirtualTopics(
  context: FetchSources,
  request: FetchRequest,
  reserve: ReserveResponse,
): Promise<FetchResponse> {
  const { replicas, virtualTopics, clock } = context;
  const virtual = request.topics.filter(({ topicId }) => virtualTopics.has(topicId));
  const others = request.topics.filter(({ topicId }) => !virtualTopics.has(topicId));
  const deadlineMs = clock.monotonicMs() + Math.min(request.maxWaitMs, WAIT_MS_MAX);
  for (;;) {
    const bytesMax = reserve(Math.min(request.maxBytes, BYTES_MAX));
    const { responses, bytes } = readVirtual(context, virtual, bytesMax);
    const leftMs = hasResult(responses) ? 0 : Math.max(0, deadlineMs - clock.monotonicMs());
    const maxWaitMs = Math.min(leftMs, POLL_INTERVAL_MS);
    const startMs = clock.monotonicMs();
    const fetched = await replicas.fetch(
      { ...request, topics: others, maxWaitMs },
      (more) => reserve(bytes + more) - bytes,
    );
    // The replicas do not wait for a client over its quota, or when too many fetches do. Polling would then block the node.
    const hasWaited = clock.monotonicMs() - startMs >= maxWaitMs / 2;
    if (leftMs === 0 || !hasWaited || hasResult(fetched.responses))
      return { ...fetched, responses: [...fetched.responses, ...responses] };
  }
}

const hasResult = (responses: Responses) => responses.some(({ partitions }) => partitions.some(mustReport));

function readVirtual(
  { virtualTopics }: FetchSources,
  topics: FetchRequest['topics'],
  bytesMax: number,
): { responses: Responses; bytes: number } {
  let bytes = 0;
  const responses = topics.map(({ topicId, partitions }) => ({
    topicId,
    partitions: partitions.map((requested): FetchedPartition => {
      if (requested.fetchOffset < 0) return fetchRejection(undefined, requested, 'OFFSET_OUT_OF_RANGE');
      const partitionBytesMax = Math.min(requested.partitionMaxBytes, bytesMax - bytes);
      const read = virtualTopics
        .get(topicId)
        ?.read(requested.partition, requested.fetchOffset, partitionBytesMax);
      if (!read) return fetchRejection(undefined, requested, 'UNKNOWN_TOPIC_OR_PARTITION');
      for (const { length } of read.records) bytes += length;
      const { endOffset, records } = read;
      return {
        partitionIndex: requested.partition,
        errorCode: ERROR_CODE.NONE,
        highWatermark: endOffset,
        lastStableOffset: endOffset,
        logStartOffset: 0,
        divergingEpoch: { epoch: -1, endOffset: -1 },
        currentLeader: { leaderId: -1, leaderEpoch: -1 },
        preferredReadReplica: -1,
        records,
      };
    }),
  }));
  return { responses, bytes };
}
