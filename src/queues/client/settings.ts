/** Stores a queue's settings as the configs of its share group. */

import { AdminCalls } from '../../core/client/admin/calls.ts';
import { describeConfigs } from '../../core/client/admin/configs.ts';
import type { ConfigDescription } from '../../core/client/admin/types.ts';
import { asError } from '../../core/platform/as-error.ts';
import { FEATURE_LEVEL } from '../../core/protocol/feature-levels.ts';
import { QUEUE_LIMITS, removeOtherLimits } from './admin/limits.ts';
import type { QueueContext } from './context.ts';
import type { QueueTopicNames } from './names.ts';
import { ForeignTopicError, lookUpTopics } from './ownership.ts';
import type { QueueSettings } from './types.ts';
import { unsupported } from './unsupported.ts';

const CONCURRENCY = 'share.concurrency.limit';
const FAIRNESS = 'share.fairness';
const ATTEMPTS = 'share.delivery.count.limit';
/** The largest allowed number of unfinished jobs per partition, which all workers share. */
const RECORD_LOCKS = 10_000;

/**
 * Creates what workers need, and returns the queue's attempt limit. Only configs that differ are altered, so a
 * worker of a prepared queue needs no ALTER_CONFIGS permission.
 */
export async function configureQueue(
  queue: QueueContext,
  settings: QueueSettings,
  warnsOfUnnamed = false,
  signal?: AbortSignal,
): Promise<number> {
  if (queue.guard) await queue.guard();
  const resource = { group: queue.name };
  const { statusRetentionMs, deadLetterRetentionMs } = settings;
  // Only a queue that tracks jobs needs the name of the status topic.
  const usedRoles = (Object.keys(queue.topics) as (keyof QueueTopicNames)[]).filter(
    (role) => role !== 'status' || queue.tracksAll || statusRetentionMs !== undefined,
  );
  const [stored, topics] = await Promise.all([
    readConfigs(queue, resource, signal),
    lookUpTopics(new AdminCalls(queue.cluster, { signal }), queue.name, usedRoles),
  ]);
  const isNew = stored.every(({ source }) => source !== 'group');
  const foreign = topics.foreign.filter(({ role }) => role !== 'status');
  // A queue without settings may just have been deleted, and a node that lags would still list its topics.
  const ensure = async (role: keyof QueueTopicNames) => {
    if (isNew || !topics.owned.includes(role)) await queue.create(role);
  };
  // The request to create a topic adopts it if a reader has created it, and otherwise fails.
  for (const { role } of foreign)
    await queue.create(role).catch((error: unknown) => {
      // A queue of an earlier release may have been running beside such a topic, and its workers must not stop.
      if (!(error instanceof ForeignTopicError) || role === 'high' || role === 'low' || isNew) throw error;
      queue.cluster.warnOnce(error.message);
    });
  // Brokers move failed jobs and long backoffs to the last two topics, but do not create them.
  const roles = (['normal', 'dead', 'delayed'] as const).filter(
    (role) => !foreign.some((of) => of.role === role),
  );
  await Promise.all(roles.map(ensure));
  if (deadLetterRetentionMs !== undefined) {
    // This fails for an unrelated topic that has the name of the queue's.
    await ensure('dead');
    await setTopicConfig(queue, 'dead', 'retention.ms', deadLetterRetentionMs ?? -1, signal);
  }
  if (statusRetentionMs !== undefined) {
    await ensure('status');
    await setTopicConfig(queue, 'status', 'job.status.retention.ms', statusRetentionMs, signal);
  } else if (queue.tracksAll)
    // Workers do not need the topic before the first tracked job, and may lack the permission to create it.
    await ensure('status').catch((error) =>
      queue.cluster.warnOnce(`${queue.topics.status} could not be created: ${asError(error).message}`),
    );
  const initial: Readonly<Record<string, string | number>> = {
    'share.auto.offset.reset': 'earliest',
    'share.isolation.level': 'read_committed',
    'share.partition.max.record.locks': RECORD_LOCKS,
    'errors.deadletterqueue.topic.name': queue.topics.dead,
  };
  const wanted = configsOf(settings);
  if (settings.globalConcurrency && !stored.some(({ name }) => name === CONCURRENCY))
    throw unsupported(FEATURE_LEVEL.jobLeases, 'globalConcurrency requires');
  const isFair = settings.fairness === 'key' || settings.keyConcurrency || settings.keyRateLimit;
  if (isFair && !stored.some(({ name }) => name === FAIRNESS))
    throw unsupported(FEATURE_LEVEL.keyFairness, 'fairness and limits per key require');
  const changes: Record<string, string | number | null> = {};
  for (const { name, value, source } of stored) {
    const isSet = source === 'group';
    const next = name in initial && !isSet ? initial[name] : wanted[name];
    // A cluster-wide default is shown only until the topics make this group a queue.
    const differs = source === 'dynamic-default' || String(next) !== value;
    if (next !== undefined && (next === null ? isSet : differs)) changes[name] = next;
  }
  for (const [name, value] of Object.entries(wanted)) if (value !== undefined) queue.namedConfigs.add(name);
  const unnamed = stored.filter(
    ({ name, source }) => source === 'group' && name in wanted && !queue.namedConfigs.has(name),
  );
  if (warnsOfUnnamed && unnamed.length > 0)
    queue.cluster.warnOnce(
      `work: the queue ${queue.name} keeps stored settings that this worker does not name: ${unnamed.map(({ name, value }) => `${name}=${value}`).join(', ')}. They still apply. If one is left from an earlier deployment, remove it with admin.alterConfigs({ group }, { [name]: null })`,
    );
  if (Object.keys(changes).length > 0) await queue.admin.alterConfigs(resource, changes, { signal });
  return settings.attempts ?? (isNew ? readAttempts(queue) : attemptsIn(stored));
}

/** Also removes the limits that BullMQ has set. A worker does not, or each restart would undo an operator's limit. */
export async function reconfigureQueue(
  queue: QueueContext,
  settings: QueueSettings,
  signal?: AbortSignal,
): Promise<void> {
  await configureQueue(queue, settings, false, signal);
  const removed = QUEUE_LIMITS.filter(({ option }) => settings[option] === null);
  await removeOtherLimits(new AdminCalls(queue.cluster, { signal }), queue.name, removed, 'BullMQ');
}

/** Omits the documentation, which is most of a full description. */
const readConfigs = (
  { cluster }: QueueContext,
  resource: { group: string } | { topic: string },
  signal?: AbortSignal,
): Promise<ConfigDescription[]> =>
  new AdminCalls(cluster, { signal }).retry(() => describeConfigs(cluster, resource, false));

async function setTopicConfig(
  queue: QueueContext,
  role: 'status' | 'dead',
  config: string,
  value: number,
  signal?: AbortSignal,
): Promise<void> {
  const resource = { topic: queue.topics[role] };
  const stored = await readConfigs(queue, resource, signal);
  if (stored.find(({ name }) => name === config)?.value !== String(value))
    await queue.admin.alterConfigs(resource, { [config]: value }, { signal });
}

/** Returns the queue's attempt limit, which another client may have changed. */
export async function readAttempts(queue: QueueContext): Promise<number> {
  return attemptsIn(await readConfigs(queue, { group: queue.name }));
}

const attemptsIn = (configs: readonly ConfigDescription[]): number =>
  Number(configs.find(({ name }) => name === ATTEMPTS)?.value);

/** Null resets a config, and undefined keeps it. */
export function configsOf(settings: QueueSettings): Record<string, string | number | null | undefined> {
  const { backoff, rateLimit, keyRateLimit } = settings;
  return {
    [ATTEMPTS]: settings.attempts,
    [CONCURRENCY]: settings.globalConcurrency,
    'share.order.by': settings.orderBy,
    [FAIRNESS]: settings.fairness,
    'share.key.concurrency.limit': settings.keyConcurrency,
    'share.key.rate.limit.records': keyRateLimit === null ? null : keyRateLimit?.jobs,
    'share.key.rate.limit.interval.ms': keyRateLimit === null ? null : keyRateLimit?.intervalMs,
    'share.record.lock.duration.ms': settings.lockDurationMs,
    'share.retry.backoff.type': backoff?.type,
    'share.retry.backoff.ms': backoff?.delayMs,
    'share.retry.backoff.max.ms': backoff && (backoff.delayMsMax ?? null),
    'share.retry.backoff.jitter': backoff && (backoff.jitter ?? null),
    'share.rate.limit.records': rateLimit === null ? null : rateLimit?.jobs,
    'share.rate.limit.interval.ms': rateLimit === null ? null : rateLimit?.intervalMs,
  };
}
