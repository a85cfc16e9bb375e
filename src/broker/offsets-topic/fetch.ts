import { OFFSETS_TOPIC_ID } from '../../metadata/offsets-topic.ts';
import { ERROR_CODE } from '../../protocol/errors.ts';
import type { FetchRequest, FetchResponse } from '../../protocol/messages/fetch.ts';
import type { ReserveResponse } from '../../replication/fetch-purgatory.ts';
import { fetchRejection } from '../../replication/refusals.ts';
import type { BrokerContext } from '../context.ts';
import { isAnswer } from '../fetch-sessions/session.ts';
import { RENEWAL_MS } from './log.ts';

type Responses = FetchResponse['responses'];
type FetchedPartition = Responses[number]['partitions'][number];

/** The maximum bytes of `__consumer_offsets` per response, because the records are encoded synchronously. */
const BYTES_MAX = 2 ** 20;
const WAIT_MS_MAX = 1_000;

/**
 * Fetches from the replicas, and from `__consumer_offsets` if the request names it. Only the replicas tell when
 * there are new records, so a fetch that waits looks for new commits from time to time.
 */
export async function fetchAll(
  context: BrokerContext,
  request: FetchRequest,
  reserve: ReserveResponse,
): Promise<FetchResponse> {
  const { replicas, clock } = context;
  const ofOffsets = request.topics.filter(({ topicId }) => topicId === OFFSETS_TOPIC_ID);
  if (ofOffsets.length === 0) return replicas.fetch(request, reserve);
  const others = request.topics.filter(({ topicId }) => topicId !== OFFSETS_TOPIC_ID);
  const deadlineMs = clock.monotonicMs() + Math.min(request.maxWaitMs, WAIT_MS_MAX);
  for (;;) {
    const bytesMax = reserve(Math.min(request.maxBytes, BYTES_MAX));
    const { responses, bytes } = readOffsets(context, ofOffsets, bytesMax);
    const leftMs = hasAnswer(responses) ? 0 : Math.max(0, deadlineMs - clock.monotonicMs());
    const maxWaitMs = Math.min(leftMs, RENEWAL_MS);
    const fetched = await replicas.fetch(
      { ...request, topics: others, maxWaitMs },
      (more) => reserve(bytes + more) - bytes,
    );
    if (leftMs === 0 || hasAnswer(fetched.responses))
      return { ...fetched, responses: [...fetched.responses, ...responses] };
  }
}

const hasAnswer = (responses: Responses) => responses.some(({ partitions }) => partitions.some(isAnswer));

function readOffsets(
  { offsetsLog }: BrokerContext,
  topics: FetchRequest['topics'],
  bytesMax: number,
): { responses: Responses; bytes: number } {
  let bytes = 0;
  const responses = topics.map(({ topicId, partitions }) => ({
    topicId,
    partitions: partitions.map((asked): FetchedPartition => {
      if (asked.fetchOffset < 0) return fetchRejection(undefined, asked, 'OFFSET_OUT_OF_RANGE');
      const partitionBytesMax = Math.min(asked.partitionMaxBytes, bytesMax - bytes);
      const read = offsetsLog.read(asked.partition, asked.fetchOffset, partitionBytesMax);
      if (!read) return fetchRejection(undefined, asked, 'UNKNOWN_TOPIC_OR_PARTITION');
      for (const { length } of read.records) bytes += length;
      const { endOffset, records } = read;
      return {
        partitionIndex: asked.partition,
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
