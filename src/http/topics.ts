/** Authorizes access to topics, and finds or creates them. */

import type { TopicImage } from '../core/cluster/metadata/image.ts';
import { movedReason, redirectOf } from '../core/cluster/metadata/sections/freezes.ts';
import type { Denial } from '../core/protocol/access/denials.ts';
import { ZERO_UUID } from '../core/protocol/bytes/uuid.ts';
import { ERROR_CODE, errorFor, KafkaError } from '../core/protocol/errors/errors.ts';
import { CreateTopics } from '../core/protocol/messages/create-topics.ts';
import { Metadata } from '../core/protocol/messages/metadata.ts';
import { isInternalName } from '../core/protocol/topics/internal-topics.ts';
import { hasKeys, type KeyScope, scopeAdvice } from '../core/security/key-scope.ts';
import { hasPartition } from '../core/server/apis/metadata-catch-up.ts';
import type { RequestContext } from '../core/server/apis/request-context.ts';
import { awaitedTopic } from '../queues/metadata/queue-topics.ts';
import { excerpt } from '../values/json.ts';
import { HttpError, unavailable } from './errors.ts';
import type { Call, HttpApiHost } from './host.ts';

const CREATE_TIMEOUT_MS = 10_000;

/** Adds a denial to the audit log, and returns its error. */
export function denial(
  { host, from }: Call,
  operation: 'read' | 'write',
  topic: string,
  detail = '',
): KafkaError {
  host.context.audit.denied('HTTP', from, [{ operation, resourceType: 'topic', resource: topic }]);
  const message = host.context.access.explain(from, operation, 'topic', topic, detail);
  return new KafkaError('TOPIC_AUTHORIZATION_FAILED', message);
}

/** Returns the keys that the caller may use, or undefined for all keys. @throws KafkaError if there are none */
export function authorize(call: Call, operation: 'read' | 'write', topic: string): KeyScope | undefined {
  if (operation === 'write' && call.addsJobs && call.host.context.access.onlyAdds(call.from, topic))
    return undefined;
  const scope = call.host.context.access.keyScope(call.from, operation, topic);
  if (scope && !hasKeys(scope)) throw denial(call, operation, topic, scopeAdvice(scope));
  return scope;
}

/**
 * Finds a topic, even if it or the given partition was just created through another node.
 * @throws KafkaError BROKER_NOT_AVAILABLE if this node lacks it, and cannot confirm its metadata
 */
export async function findTopic(
  { context }: HttpApiHost,
  name: string,
  partition = 0,
): Promise<TopicImage | undefined> {
  if (!hasPartition(context.image(), ZERO_UUID, name, partition)) await context.catchUp.confirm();
  return context.image().topicByName(name);
}

export const noTopic = (name: string): KafkaError =>
  new KafkaError('UNKNOWN_TOPIC_OR_PARTITION', `the topic ${excerpt(name)} does not exist`);

export const noPartition = (name: string, partition: number): HttpError =>
  new HttpError(404, 'UNKNOWN_PARTITION', `the topic ${name} has no partition ${partition}`);

/**
 * Rejects a write to a cluster that has moved in a planned switch. The error is retriable, because the same address
 * usually leads to the new primary soon, and senders of webhooks drop what fails otherwise.
 */
export function checkNotMoved({ context }: HttpApiHost): void {
  const freeze = redirectOf(context.image());
  if (freeze) throw unavailable(`nothing was written, because ${movedReason(freeze)}`);
}

/** Rejects a write to a standby's copy. A retry succeeds after the promotion. */
export function checkNotStandby({ context }: HttpApiHost, { id, name, isMirrored }: TopicImage): void {
  const { mirrorTopics, standbyCuts } = context.image();
  if (isMirrored && standbyCuts.has(mirrorTopics.get(id)?.mirror ?? ''))
    throw unavailable(
      `nothing was written, because this cluster is a standby, and ${name} is not promoted yet`,
    );
}

/** Finds the topic in the path. A missing topic is auto-created as for any other producer. */
export async function openForWriting(call: Call): Promise<void> {
  const { host, name, from } = call;
  checkNotMoved(host);
  if (await findTopic(host, name)) return;
  const request = { topics: [{ name, topicId: ZERO_UUID }], allowAutoTopicCreation: true };
  const response: object & { denials?: Denial[] } = await host.handle(Metadata, request, from);
  const [denial] = response.denials ?? [];
  if (denial?.errorCode === ERROR_CODE.POLICY_VIOLATION)
    throw errorFor(denial.errorCode, denial.errorMessage);
  // A topic that was just created may not be in this node's metadata yet.
  const created = host.context.config.autoCreateTopics
    ? await findTopic(host, name)
    : host.context.image().topicByName(name);
  if (!created) throw noTopic(name);
}

/**
 * Creates the topic in the path if it is missing and `createTopicsOnUse` is set. Any website can make a browser load
 * an image or follow a link without naming its origin, so such requests create nothing.
 */
export async function openForReading({ host, name, from, request }: Call): Promise<void> {
  const isUnchecked = ['no-cors', 'navigate'].includes(`${request.headers['sec-fetch-mode']}`);
  if (!host.context.config.createTopicsOnUse || isUnchecked || (await findTopic(host, name))) return;
  if (awaitedTopic(host.context.image(), name)) return;
  const topics = [{ name, topicId: ZERO_UUID }];
  await host.handle(Metadata, { topics, allowAutoTopicCreation: false, topicsToUse: [name] }, from);
}

interface WantedTopic {
  readonly name: string;
  readonly partitions: number;
  /** -1 selects the cluster's default. */
  readonly replicationFactor: number;
  readonly configs: Readonly<Record<string, unknown>>;
  /** While a node is down, the controller may find too few brokers. It then gets the replicas of this topic. */
  readonly beside: TopicImage | undefined;
}

/** Returns a topic, and creates it with the permissions of `from` if it is missing. */
export async function ensureTopic(
  host: HttpApiHost,
  from: RequestContext,
  wanted: WantedTopic,
): Promise<TopicImage> {
  const { name, partitions, replicationFactor, beside } = wanted;
  const existing = await findTopic(host, name);
  if (existing) return existing;
  if (isInternalName(name) && from !== host.self)
    throw errorFor(ERROR_CODE.INVALID_TOPIC_EXCEPTION, `the topic name ${name} is reserved for the cluster`);
  const configs = Object.entries(wanted.configs).map(([key, value]) => ({ name: key, value: String(value) }));
  const create = async (layout: object) => {
    const topics = [{ name, configs, numPartitions: -1, replicationFactor: -1, assignments: [], ...layout }];
    const request = { topics, timeoutMs: CREATE_TIMEOUT_MS, validateOnly: false };
    return (await host.handle(CreateTopics, request, from)).topics[0];
  };
  let result = await create({ numPartitions: partitions, replicationFactor });
  if (result?.errorCode === ERROR_CODE.INVALID_REPLICATION_FACTOR && beside) {
    const assignments = beside.partitions
      .slice(0, partitions)
      .map(({ partition, replicas }) => ({ partitionIndex: partition, brokerIds: [...replicas] }));
    result = await create({ assignments });
  }
  if (result?.errorCode && result.errorCode !== ERROR_CODE.TOPIC_ALREADY_EXISTS)
    throw errorFor(
      result.errorCode,
      `the topic ${name} is missing and cannot be created: ${result.errorMessage}`,
    );
  const created = await findTopic(host, name);
  if (!created) throw unavailable(`the topic ${name} is being created`);
  return created;
}
