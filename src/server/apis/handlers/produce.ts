import { resolveTopic } from '../../../cluster/metadata/resolve-topic.ts';
import { ERROR_CODE } from '../../../protocol/errors.ts';
import { Produce, type ProduceRequest, type ProduceResponse } from '../../../protocol/messages/produce.ts';
import { leaderEndpoints } from '../context.ts';
import {
  admitAndAppend,
  isTransactionalBatch,
  type PartitionData,
  type Problem,
  type TopicWrite,
} from '../produce-admission.ts';
import { ScopedWrites } from '../scoped-writes.ts';
import { serves } from '../serves.ts';

type TopicResponse = ProduceResponse['responses'][number];

const ACKS_VALID: ReadonlySet<number> = new Set([-1, 0, 1]);

/**
 * Appends to partitions that this broker leads, and responds once the `acks` requirement is met.
 * `produce-admission.ts` lists the checks for each partition.
 */
export const produce = serves(Produce, async (context, request, from) => {
  const problem = requestProblem(request);
  if (problem?.code === 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED')
    context.audit.denied(Produce.name, from, [
      { operation: 'write', resourceType: 'transactionalId', resource: '' },
    ]);
  const loading = context.decompression.loadCodecs(request);
  if (loading) await loading;
  const decompressor = context.decompression.forRequest();
  const scopedWrites = new ScopedWrites(context, from, decompressor);
  const responses = await Promise.all(
    request.topicData.map(async ({ topicId, name, partitionData }): Promise<TopicResponse> => {
      const found = resolveTopic(context.image(), topicId, name);
      const topic: TopicWrite = { context, request, from, problem, scopedWrites, name, topicId, found };
      const partitionResponses = await Promise.all(
        partitionData.map((data) => admitAndAppend(topic, data, decompressor)),
      );
      return { name, topicId: topic.found?.id ?? topicId, partitionResponses };
    }),
  );
  const leaders = new Set<number>();
  let rejected = 0;
  for (const { partitionResponses } of responses) {
    for (const { errorCode, currentLeader } of partitionResponses) {
      if (errorCode === ERROR_CODE.NONE) continue;
      rejected++;
      leaders.add(currentLeader.leaderId);
    }
  }
  if (request.acks !== 0)
    return { responses, throttleTimeMs: 0, nodeEndpoints: leaderEndpoints(context, leaders, from) };
  context.rejections.inResponse(Produce.name, request, { responses }, from);
  // With `acks=0` there is no response, so a failed write closes the connection, as in Kafka.
  if (rejected > 0 && from.caller.encoding === 'kafka')
    from.caller.close('a produce request with acks=0 failed');
  return undefined;
});

function requestProblem({ acks, transactionalId, topicData }: ProduceRequest): Problem | undefined {
  // Transactional writes are authorized by their transactional id (KIP-98), so the id must be present.
  const isTransactional = ({ records }: PartitionData) => records.some(isTransactionalBatch);
  if (transactionalId === null && topicData.some(({ partitionData }) => partitionData.some(isTransactional)))
    return {
      code: 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED',
      message: 'a transactional batch requires a transactional id',
    };
  if (ACKS_VALID.has(acks)) return undefined;
  return { code: 'INVALID_REQUIRED_ACKS', message: `acks is ${acks}; it must be -1 (all), 0 or 1` };
}
