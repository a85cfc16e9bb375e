import type { TopicImage } from '../../../cluster/metadata/image.ts';
import { OFFSETS_TOPIC_ID } from '../../../cluster/metadata/offsets-topic.ts';
import { allTopics, resolveTopic, unknownTopic } from '../../../cluster/metadata/resolve-topic.ts';
import { sleep } from '../../../platform/time/retry.ts';
import type { Denial } from '../../../protocol/access/denials.ts';
import { ZERO_UUID } from '../../../protocol/bytes/uuid.ts';
import { ERROR_CODE, type ErrorName } from '../../../protocol/errors/errors.ts';
import {
  Metadata,
  type MetadataRequest,
  type MetadataResponse,
} from '../../../protocol/messages/metadata.ts';
import { isInternalName } from '../../../protocol/topics/internal-topics.ts';
import { topicNameProblem } from '../../../protocol/topics/topic-name.ts';
import { NAMED_DENIALS_MAX } from '../../../security/admission.ts';
import { authorizedOperations } from '../auth/authorized-operations.ts';
import { autoCreateTopics, deniedForCreation, type NewTopic } from '../auto-creation.ts';
import {
  type ClusterView,
  controllerFor,
  describePartition,
  isKafkajsMetadata,
  viewOf,
} from '../cluster-view.ts';
import type { BrokerContext } from '../context.ts';
import type { Action } from '../logging/audit.ts';
import { isAtLeast, type RequestContext } from '../request-context.ts';
import { serves } from '../serves.ts';

type Requested = NonNullable<MetadataRequest['topics']>[number];
type TopicResponse = MetadataResponse['topics'][number];

/** The first version of Metadata that supports LISTENER_NOT_FOUND. */
const LISTENER_NOT_FOUND_SINCE = 6;
/** The maximum wait for this broker to apply a committed metadata change, which normally takes a round trip. */
const APPLIED_WAIT_MS_MAX = 1_000;
const APPLIED_RETRY_MS = 5;

/**
 * Describes brokers, the controller and partitions. `topics: null` asks for all topics and an empty list for
 * none; each is named by id or by name.
 */
export const metadata = serves(Metadata, async (context, request, from) => {
  if (request.isLinearizable) await context.catchUp.confirm();
  const isCreating = request.allowAutoTopicCreation && context.config.autoCreateTopics;
  const toUse = new Set(context.config.createTopicsOnUse ? request.topicsToUse : []);
  const creatable = request.topics?.filter(({ name }) => isCreating || toUse.has(name ?? ''));
  const { forbidden, violations } = creatable?.length ? await createMissing(context, creatable, from) : {};
  const rejectionOf = (name: string): ErrorName | undefined => {
    if (violations?.has(name)) return 'POLICY_VIOLATION';
    return isCreating && forbidden?.has(name) ? 'TOPIC_AUTHORIZATION_FAILED' : undefined;
  };
  const isKafkajs = isKafkajsMetadata(from);
  const view = viewOf(context, from, isKafkajs);
  const { image, brokers } = view;
  const unreachable = isAtLeast(from, LISTENER_NOT_FOUND_SINCE)
    ? 'LISTENER_NOT_FOUND'
    : 'LEADER_NOT_AVAILABLE';
  const topics = request.topics
    ? request.topics.map(
        (requested) =>
          describeRequested(view, requested, unreachable) ??
          missing(requested, rejectionOf(requested.name ?? '')),
      )
    : allTopics(image).map((topic) => describeTopic(view, topic, unreachable));
  const denied = topics.filter(({ errorCode }) => errorCode === ERROR_CODE.TOPIC_AUTHORIZATION_FAILED);
  context.audit.denied(
    Metadata.name,
    from,
    denied.map(({ name }) => creationOf(name ?? '')),
  );
  const denials = denied.slice(0, NAMED_DENIALS_MAX).map(({ name, errorCode }) => ({
    subject: name ?? '',
    errorCode,
    errorMessage: context.access.explain(from, 'create', 'topic', name ?? ''),
  }));
  for (const [subject, errorMessage] of violations ?? [])
    if (denials.length < NAMED_DENIALS_MAX)
      denials.push({ subject, errorCode: ERROR_CODE.POLICY_VIOLATION, errorMessage });
  const controllerId = controllerFor(context, view);
  if (request.watchesNodes) context.announcements.watch(context, from.caller, controllerId);
  return {
    ...(denials.length > 0 && { denials: denials.map(forAnyPurpose) }),
    throttleTimeMs: 0,
    brokers,
    clusterId: context.clusterId() ?? null,
    // Without a controller, an idempotent producer of kafkajs fails to connect, and does not retry.
    controllerId:
      isKafkajs && controllerId < 0 && view.reachable.has(context.nodeId) ? context.nodeId : controllerId,
    topics: request.includeTopicAuthorizedOperations
      ? topics.map((topic) =>
          withOperations(topic, (name) => authorizedOperations(context, from, 'topic', name)),
        )
      : topics,
    errorCode: ERROR_CODE.NONE,
    metadataOffset: image.index,
    registrations: [...image.brokers.values()].map(({ id, epoch, incarnationId }) => ({
      nodeId: id,
      brokerEpoch: epoch,
      incarnationId,
      isResponder: id === context.nodeId && epoch === context.brokerEpoch(),
    })),
    ...(request.includeClusterAuthorizedOperations && {
      clusterAuthorizedOperations: authorizedOperations(context, from, 'cluster'),
    }),
  };
});

function describeRequested(
  view: ClusterView,
  { topicId, name }: Requested,
  unreachable: ErrorName,
): TopicResponse | undefined {
  const topic = resolveTopic(view.image, topicId, name ?? '');
  return topic && describeTopic(view, topic, unreachable);
}

/**
 * Describes a missing topic. `denial` is set if auto-creation was skipped because the caller is not
 * authorized, or rejected by the topic policy.
 */
function missing({ topicId, name }: Requested, denial: ErrorName | undefined): TopicResponse {
  const isInvalidName = topicId === ZERO_UUID && topicNameProblem(name ?? '') !== undefined;
  const code: ErrorName = isInvalidName ? 'INVALID_TOPIC_EXCEPTION' : (denial ?? unknownTopic(topicId));
  return { errorCode: ERROR_CODE[code], name, topicId, isInternal: false, partitions: [] };
}

const withOperations = (topic: TopicResponse, operationsOn: (name: string) => number): TopicResponse =>
  topic.errorCode === ERROR_CODE.NONE
    ? { ...topic, topicAuthorizedOperations: operationsOn(topic.name ?? '') }
    : topic;

function describeTopic(view: ClusterView, topic: TopicImage, unreachable: ErrorName): TopicResponse {
  return {
    errorCode: ERROR_CODE.NONE,
    name: topic.name,
    topicId: topic.id,
    isInternal: topic.id === OFFSETS_TOPIC_ID,
    partitions: topic.partitions.map((partition) => describePartition(view, partition, unreachable)),
    queue: view.image.rules.ownerOf(view.image, topic) ?? '',
  };
}

/**
 * Auto-creates missing topics, and waits until this broker has applied them so that the first response
 * includes them. A topic that could not be created is reported as unknown, and the client retries. Returns the
 * names of the topics that the caller may not create, and of those that violate the topic policy.
 */
async function createMissing(
  context: BrokerContext,
  requested: readonly Requested[],
  from: RequestContext,
): Promise<{
  readonly forbidden?: ReadonlySet<string>;
  readonly violations?: ReadonlyMap<string, string> | undefined;
}> {
  const image = context.image();
  const topics = [...new Set(requested.map(({ name }) => name ?? ''))]
    .filter((name) => !topicNameProblem(name) && !isInternalName(name) && !image.topicByName(name))
    .map(
      (name): NewTopic => ({ name, numPartitions: -1, replicationFactor: -1, assignments: [], configs: [] }),
    );
  const forbidden = new Set(deniedForCreation(context, topics, from).map(({ resource }) => resource));
  const permitted = topics.filter(({ name }) => !forbidden.has(name));
  const { existing, violations } = await autoCreateTopics(Metadata, context, permitted, from);
  for (const topic of existing)
    if (await isApplied(context, topic))
      context.logger.info(
        { topic, clientId: from.clientId, remote: from.caller.remote },
        'Auto-created a topic',
      );
  return { forbidden, violations };
}

/** A client that is about to read or write takes its message from these fields, which are otherwise empty. */
const forAnyPurpose = (denial: Denial): Denial => ({
  ...denial,
  toRead: denial.errorMessage,
  toWrite: denial.errorMessage,
});

const creationOf = (resource: string): Action => ({ operation: 'create', resourceType: 'topic', resource });

/** Waits for a short time until this broker's image has the topic. Returns false when it does not. */
async function isApplied(context: BrokerContext, name: string): Promise<boolean> {
  const deadlineMs = context.clock.monotonicMs() + APPLIED_WAIT_MS_MAX;
  while (!context.image().topicByName(name)) {
    if (context.clock.monotonicMs() >= deadlineMs) return false;
    await sleep(context.timers, APPLIED_RETRY_MS);
  }
  return true;
}
