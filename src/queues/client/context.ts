/** The state that the parts of a queue share: its names, serdes and producer, and the creation of its topics. */

import { Admin } from '../../client/admin/admin.ts';
import { AdminCalls } from '../../core/client/admin/calls.ts';
import { createTopic } from '../../core/client/admin/topic-changes.ts';
import type { NewTopic } from '../../core/client/admin/types.ts';
import type { CloseOptions } from '../../core/client/close-limit.ts';
import type { Cluster } from '../../core/client/cluster/cluster.ts';
import { Producer } from '../../core/client/producer/producer.ts';
import { idCheckOf } from '../../core/client/producer/record-serializer.ts';
import { withGrantCommand } from '../../core/client/role-advice.ts';
import { forClient, json, type Serde } from '../../core/client/serde.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../core/protocol/feature-levels.ts';
import type { Guard } from './guard.ts';
import { type QueueTopicNames, queueTopicConfigs, queueTopicNames } from './names.ts';
import { foreignTopics, isForeign } from './ownership.ts';
import type { QueueOptions } from './types.ts';
import { explainUnknownConfig } from './unsupported.ts';

/** The partitions of a queue's main topic, if it is known. */
type Layout = readonly { readonly replicas: readonly number[] }[] | undefined;
const SAFE_REPLICAS = 3;

type TopicRole = keyof QueueTopicNames;

const missingTopicListeners = new WeakMap<Cluster, Set<(topic: string | undefined) => void>>();

/**
 * Calls `listener` when a write finds its topic missing. The queues of a client share one subscription, because
 * during an outage every retry of every worker would otherwise visit every queue.
 */
function onMissingTopic(cluster: Cluster, listener: (topic: string | undefined) => void): () => void {
  const listeners = missingTopicListeners.get(cluster) ?? new Set();
  const notify = ({ topic, error }: { readonly topic?: string; readonly error: Error }) => {
    if (error instanceof KafkaError && error.code.startsWith('UNKNOWN_TOPIC'))
      for (const each of listeners) each(topic);
  };
  if (!missingTopicListeners.has(cluster)) {
    cluster.events.on('retry', (event) => event.what === 'produce' && notify(event));
    // In a new cluster, the write is never sent, because the metadata lacks its topic.
    cluster.events.on('waiting', notify);
  }
  missingTopicListeners.set(cluster, listeners.add(listener));
  return () => listeners.delete(listener);
}

export class QueueContext<V = unknown, R = unknown> {
  readonly cluster: Cluster;
  readonly admin: Admin;
  /** The name of the queue and of its share group. */
  readonly name: string;
  readonly topics: QueueTopicNames;
  readonly value: Serde<V>;
  readonly result: Serde<R>;
  /** False if results are JSON by default, so that a status can contain them as they are. */
  readonly hasResultSerde: boolean;
  /** False if values are JSON by default. */
  readonly hasValueSerde: boolean;
  /** True once a job that is not tracked was added with an id, which its caller may then try to look up. */
  hasUntrackedIds = false;
  /** The group configs that the calls of `work` and `configure` on this object have named. */
  readonly namedConfigs = new Set<string>();
  /** True if jobs without a `jobId` are tracked too. */
  readonly tracksAll: boolean;
  /** Sends serialized jobs and replies. It does not linger, so that a job on an idle queue starts at once. */
  readonly producer: Producer;
  readonly guard: Guard | undefined;
  readonly #options: QueueOptions<V, R>;
  readonly #stopListening: () => void;
  readonly #used = new Set<TopicRole>();
  readonly #creating = new Map<TopicRole, Promise<void>>();
  #hasWarned = false;

  constructor(cluster: Cluster, name: string, options: QueueOptions<V, R>) {
    this.cluster = cluster;
    this.admin = new Admin(cluster);
    this.name = name;
    this.topics = queueTopicNames(name);
    this.value = forClient(options.value ?? json<V>(), cluster.runtime);
    this.result = forClient(options.result ?? json<R>(), cluster.runtime);
    this.hasValueSerde = options.value !== undefined;
    this.hasResultSerde = options.result !== undefined;
    this.tracksAll = options.track ?? false;
    this.producer = new Producer(cluster, { lingerMs: 0 }, () => idCheckOf(this.value, this.result));
    this.guard = options.guard;
    this.#options = options;
    // A write to a topic that was deleted since `ensure` last saw it would otherwise wait until it times out.
    this.#stopListening = onMissingTopic(cluster, (topic) => {
      const role = (Object.keys(this.topics) as TopicRole[]).find((each) => this.topics[each] === topic);
      // If the topic cannot be created, the write reports that it is missing.
      if (role !== undefined && this.#used.has(role)) this.create(role).catch(() => {});
    });
  }

  async close(options: CloseOptions): Promise<void> {
    await this.producer.close(options);
    this.#stopListening();
  }

  /**
   * Creates one of the queue's topics unless it exists. Returns undefined if the topic is known to exist.
   * @throws ForeignTopicError if an unrelated topic has its name
   */
  ensure(role: TopicRole): Promise<void> | undefined {
    const checking = this.guard?.();
    if (checking) return checking.then(() => this.ensure(role));
    this.#used.add(role);
    const known = this.cluster.metadata.topic(this.topics[role]);
    const isUsable = known && (!isForeign(this.name, known.queue) || (role === 'normal' && this.#hasWarned));
    // With `createTopicsOnUse`, the request to create a topic adopts one that a reader has created.
    return isUsable ? undefined : this.create(role);
  }

  /** Like `ensure`, but does not trust the cached metadata, which may still list a deleted topic. */
  create(role: TopicRole): Promise<void> {
    let creating = this.#creating.get(role);
    if (creating === undefined) {
      creating = this.#create(role).finally(() => this.#creating.delete(role));
      this.#creating.set(role, creating);
    }
    return creating;
  }

  async #create(role: TopicRole): Promise<void> {
    const { runtime, limits } = this.cluster;
    const name = this.topics[role];
    // A new client looks its topics up while it tries to create the main one, which saves two round trips.
    const isNewClient = this.cluster.stats.connects === 0;
    if (isNewClient) this.cluster.addInterest(name);
    if (role !== 'normal') await this.create('normal');
    if (isNewClient && this.cluster.metadata.topic(name)?.queue === this.name) return;
    let lastPartition = 0;
    try {
      let main: Layout = this.cluster.metadata.topic(this.name)?.partitions;
      // Added replicas cause no error that would refresh the cache, and a stale count would leave a single copy.
      if (role !== 'normal' && !isNewClient && main?.some(({ replicas }) => replicas.length < SAFE_REPLICAS))
        main = (await this.admin.describeTopics([this.name]).catch(() => []))[0]?.partitions ?? main;
      const topic = { name, ...this.#layout(role, main), configs: queueTopicConfigs(this.name, role) };
      await createTopic(
        new AdminCalls(this.cluster, {}),
        topic,
        main?.slice(0, topic.partitions).map(({ replicas }) => replicas),
      );
      // The cached metadata of an adopted topic lacks its new partitions.
      lastPartition = Math.max(0, (topic.partitions ?? 1) - 1);
    } catch (error) {
      if (!(error instanceof KafkaError)) throw error;
      // A principal without the CREATE permission can still use a queue that exists.
      if (error.code !== 'TOPIC_ALREADY_EXISTS')
        await this.admin
          .describeTopics([name])
          .catch(() =>
            Promise.reject(
              withRoleAdvice(
                this.name,
                role === 'status'
                  ? explainUnknownConfig(FEATURE_LEVEL.trackedJobs, 'tracking jobs requires', error)
                  : error,
              ),
            ),
          );
    }
    const deadlineMs = runtime.clock.monotonicMs() + limits.requestTimeoutMs;
    const known = await this.cluster.topicWithPartition(name, lastPartition, deadlineMs);
    if (isForeign(this.name, known.queue)) await this.#checkOwner(role);
  }

  /** Called if the cached metadata shows a topic as foreign. It may have been adopted or deleted since. */
  async #checkOwner(role: TopicRole): Promise<void> {
    if (role === 'normal' && this.#hasWarned) return;
    this.cluster.requestUpdate();
    const [error] = await foreignTopics(new AdminCalls(this.cluster, {}), this.name, [role]);
    if (!error) return;
    if (role !== 'normal') throw error;
    this.cluster.warnOnce(error.message);
    this.#hasWarned = true;
  }

  /** The other topics follow the layout of the main topic, whichever client creates them. */
  #layout(role: TopicRole, main: Layout): Pick<NewTopic, 'partitions' | 'replicationFactor'> {
    const { partitions = 1, replicationFactor = main?.[0]?.replicas.length ?? -1 } = this.#options;
    return {
      partitions:
        role === 'normal' ? partitions : role === 'high' || role === 'low' ? (main?.length ?? 1) : 1,
      replicationFactor,
    };
  }
}

export const withRoleAdvice = (queue: string, error: unknown): unknown =>
  error instanceof KafkaError && error.code === 'TOPIC_AUTHORIZATION_FAILED'
    ? new KafkaError(
        error.code,
        withGrantCommand(
          error,
          'to let it add jobs (or run them, with worker in place of caller)',
          `caller ${queue}`,
        ),
      )
    : error;
