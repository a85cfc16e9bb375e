import { resolveTopic } from '../../../cluster/metadata/resolve-topic.ts';
import { allOf, andThen, type MaybePromise } from '../../../platform/maybe-promise.ts';
import { ERROR_CODE } from '../../../protocol/errors/errors.ts';
import { Produce, type ProduceRequest, type ProduceResponse } from '../../../protocol/messages/produce.ts';
import type { Complete } from '../../../protocol/schema.ts';
import type { ProducedPartition } from '../../../storage/replication/partition-leader.ts';
import { type BrokerContext, currentLeaderOf, leaderEndpoints } from '../context.ts';
import {
  type Admit,
  isTransactionalBatch,
  type PartitionData,
  type Problem,
  type TopicWrite,
} from '../produce-admission.ts';
import type { RequestContext } from '../request-context.ts';
import { ScopedWrites } from '../scoped-writes.ts';
import { type ServedApi, serves } from '../serves.ts';

type TopicResponse = ProduceResponse['responses'][number];

const ACKS_VALID: ReadonlySet<number> = new Set([-1, 0, 1]);

/**
 * Appends to partitions that this broker leads, and responds once the `acks` requirement is met.
 * `produce-admission.ts` lists the checks for each partition.
 */
export const produceWith = (admit: Admit): ServedApi =>
  serves(Produce, (context, request, from) => {
    const problem = requestProblem(request);
    if (problem?.code === 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED')
      context.audit.denied(Produce.name, from, [
        { operation: 'write', resourceType: 'transactionalId', resource: '' },
      ]);
    const loading = context.decompression.loadCodecs(request);
    return loading
      ? loading.then(() => appendAll(admit, context, request, from, problem))
      : appendAll(admit, context, request, from, problem);
  });

function appendAll(
  admit: Admit,
  context: BrokerContext,
  request: Complete<ProduceRequest>,
  from: RequestContext,
  problem: Problem | undefined,
): MaybePromise<ProduceResponse | undefined> {
  const decompressor = context.decompression.forRequest();
  const scopedWrites = new ScopedWrites(context, from, decompressor);
  const topics: TopicWrite[] = [];
  const outcomes: MaybePromise<ProducedPartition>[] = [];
  for (const { topicId, name, partitionData } of request.topicData) {
    const found = resolveTopic(context.image(), topicId, name);
    const topic: TopicWrite = { context, request, from, problem, scopedWrites, name, topicId, found };
    topics.push(topic);
    for (const data of partitionData) outcomes.push(admit(topic, data, decompressor));
  }
  const respond = (results: ProducedPartition[]) => responseOf(context, request, from, topics, results);
  const [first] = outcomes;
  return outcomes.length === 1 && first
    ? andThen(first, (result) => respond([result]))
    : andThen(allOf(outcomes), respond);
}

/** `results` has those of all partitions, in the order of the request. */
function responseOf(
  context: BrokerContext,
  request: Complete<ProduceRequest>,
  from: RequestContext,
  topics: readonly TopicWrite[],
  results: readonly ProducedPartition[],
): ProduceResponse | undefined {
  let end = 0;
  const responses = request.topicData.map(({ name, topicId, partitionData }, at): TopicResponse => {
    const found = topics[at]?.found;
    const partitionResponses = results.slice(end, end + partitionData.length);
    end += partitionData.length;
    return { name, topicId: found?.id ?? topicId, partitionResponses };
  });
  if (results.every(isAppended)) {
    releaseRequest(context, request, topics);
    return request.acks === 0 ? undefined : { responses, throttleTimeMs: 0, nodeEndpoints: [] };
  }
  const leaders = new Set<number>();
  for (const { topicId, partitionResponses } of responses) {
    for (const [at, result] of partitionResponses.entries()) {
      if (isAppended(result)) continue;
      // The response names the leader, so that the client needs no Metadata request (KIP-951).
      const isElsewhere = result.errorCode === ERROR_CODE.NOT_LEADER_OR_FOLLOWER;
      const currentLeader = isElsewhere
        ? currentLeaderOf(context, topicId, result.index)
        : result.currentLeader;
      partitionResponses[at] = { ...result, currentLeader };
      leaders.add(currentLeader.leaderId);
    }
  }
  if (request.acks !== 0)
    return { responses, throttleTimeMs: 0, nodeEndpoints: leaderEndpoints(context, leaders, from) };
  context.rejections.inResponse(Produce.name, request, { responses }, from);
  // With `acks=0` there is no response, so a failed write closes the connection, as in Kafka.
  if (from.caller.encoding === 'kafka') from.caller.close('a produce request with acks=0 failed');
  return undefined;
}

/** The logs hold the batches that they have appended. The scheduler of a delay topic keeps parts of them without that. */
function releaseRequest(
  { slabs }: BrokerContext,
  request: ProduceRequest,
  topics: readonly TopicWrite[],
): void {
  const batch = request.topicData[0]?.partitionData[0]?.records[0];
  if (batch && !topics.some(({ found }) => found?.config.delay)) slabs.releaseMessage(batch);
}

const isAppended = ({ errorCode }: ProducedPartition): boolean => errorCode === ERROR_CODE.NONE;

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
