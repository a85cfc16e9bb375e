/** A mirror process: it waits for the lease, and then copies topics, records and offsets until it loses it. */

import { isRetriable } from '../../core/client/errors.ts';
import { asError } from '../../core/platform/as-error.ts';
import { InvariantError } from '../../core/platform/assert.ts';
import type { Logger, Meter } from '../../core/platform/ports.ts';
import { atMost, sleep } from '../../core/platform/time/retry.ts';
import type { RequestOf } from '../../core/protocol/api.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL, levelMessage } from '../../core/protocol/feature-levels.ts';
import {
  DescribeMirrors,
  FAILURE_NOTE,
  isTopicNote,
  MIRROR_NOTES_MAX,
  MIRROR_STATE,
  MIRROR_TEXT_MAX,
  type MirroredTopic,
  MirrorHeartbeat,
  type MirrorsDescription,
  NO_LEASE,
} from '../protocol/messages/mirror.ts';
import { DescribeHeldCut, ReadStandbyCut } from '../protocol/messages/standby.ts';
import { Fetchers } from './fetchers.ts';
import { copyGroupConfigs, readOffsets, writeOffsets } from './groups.ts';
import { MIRROR_METRICS } from './metrics.ts';
import { type CopyContext, PartitionCopy, stopTopic, type TopicCopy } from './partition-copy.ts';
import { MirrorError, type RemoteCluster } from './remote-cluster.ts';
import { compareSchemas, conflictText, readSchemas, usableBy } from './schemas.ts';
import { Follower, type StandbyOptions } from './standby/follower.ts';
import { isSelectedTopic, matches, type Patterns, SCHEMAS_TOPIC, TopicSync } from './topics.ts';

export interface MirrorOptions {
  readonly source: RemoteCluster;
  readonly target: RemoteCluster;
  readonly name: string;
  /** Identifies this process, and must differ from every other. */
  readonly holder: string;
  readonly topics: Patterns;
  readonly groups: Patterns;
  readonly replicationFactor?: number | undefined;
  readonly bytesPerSecond?: number | undefined;
  /** Makes the target a standby, which also follows the metadata and holds a consistent cut. */
  readonly standby?: StandbyOptions | undefined;
  readonly logger: Logger;
  readonly meter?: Meter;
  readonly signal: AbortSignal;
  /** Called after the first heartbeat, which makes this process active or a standby. */
  readonly onStarted?: () => void;
  /** Called after each heartbeat of the active process. */
  readonly onProgress?: (description: MirrorsDescription, fetchedBytes: number) => void;
}

type Status = Pick<RequestOf<typeof MirrorHeartbeat>, 'epoch' | 'notes' | 'topics'>;

const HEARTBEAT_MS = 1_000;
const SYNC_MS = 2_000;
const TOPICS = 'new topics and configs';
const RELEASE_MS = 3_000;
/** A broker with stale metadata can list an earlier topic of the same name, so one sighting is not enough. */
const RECREATED_SIGHTINGS = 3;

/** The output of a token command can contain a secret, so it stays in the log. */
const storable = (text: string) =>
  text
    .replace(/(?:cannot read the source \()?(no token from --source-token-command).*/s, '$1')
    .slice(0, MIRROR_TEXT_MAX);
const arePromoted = (topics: readonly MirroredTopic[]): boolean =>
  topics.length > 0 && topics.every(({ state }) => state === MIRROR_STATE.promoted);

/** Describes one mirror of the target, or all of them. @throws MirrorError if the target is too old */
export async function describeMirrors(
  target: RemoteCluster,
  mirror: string | null,
): Promise<MirrorsDescription> {
  try {
    return await target.retry(() => target.sendAny(DescribeMirrors, { mirror }));
  } catch (cause) {
    if (!(cause instanceof KafkaError && cause.code === 'UNSUPPORTED_VERSION')) throw cause;
    throw new MirrorError(`${levelMessage(FEATURE_LEVEL.mirrors, 'a mirror requires')} in the target`, {
      cause,
    });
  }
}

/** Runs until `signal` is aborted, or all topics of the mirror have been promoted. */
export async function runMirror(options: MirrorOptions): Promise<void> {
  await checkClusters(options);
  await new MirrorProcess(options).run();
}

/** Stores why a process has ended, unless another one is active. The target may well be the cause, so it never fails. */
export function reportFailure(target: RemoteCluster, mirror: string, message: string): Promise<void> {
  const none = { include: [], exclude: [] };
  // An earlier release ignores the release of a lease that the sender does not hold.
  const sent = target.sendAny(MirrorHeartbeat, {
    mirror,
    epoch: NO_LEASE,
    holder: 'a failed process',
    release: true,
    source: '',
    sourceClusterId: '',
    topicPatterns: none,
    groupPatterns: none,
    replicationFactor: -1,
    standby: null,
    notes: [storable(FAILURE_NOTE + message)],
    topics: [],
  });
  return atMost(
    target.runtime.timers,
    RELEASE_MS,
    sent.catch(() => {}),
  );
}

async function checkClusters({ source, target, name, topics, standby }: MirrorOptions): Promise<void> {
  await Promise.all([source, target].map((cluster) => cluster.retry(() => cluster.refresh())));
  if (source.clusterId === target.clusterId)
    throw new MirrorError('the source and the target are the same cluster');
  if (standby)
    await Promise.all([checkStandbys(source, 'source', name), checkStandbys(target, 'target', name)]);
  const hasTwoRegistries =
    [source, target].every((cluster) => cluster.topics.has(SCHEMAS_TOPIC)) &&
    isSelectedTopic(topics, SCHEMAS_TOPIC);
  const stored = await describeMirrors(target, null);
  const isCopied = stored.topics.some(
    ({ mirror, sourceTopicId }) =>
      mirror === name || sourceTopicId === source.topics.get(SCHEMAS_TOPIC)?.topicId,
  );
  if (hasTwoRegistries && !isCopied)
    throw new MirrorError(
      `both clusters have schemas or registry settings, which cannot be merged; delete the topic ${SCHEMAS_TOPIC} on the target, or add --exclude-topic ${SCHEMAS_TOPIC}`,
    );
  const promoted = new Set(
    stored.topics.flatMap(({ name, state }) => (state === MIRROR_STATE.promoted ? name : [])),
  );
  if (!hasTwoRegistries || !promoted.has(SCHEMAS_TOPIC)) return;
  // Both registries have issued ids since the promotion, and a copy is readable at once.
  const pending = [...source.topics.keys()].filter(
    (each) => isSelectedTopic(topics, each) && !promoted.has(each),
  );
  if (pending.length === 0) return;
  const [originals, own] = await Promise.all(
    [source, target].map((each) => each.retry(() => readSchemas(each))),
  );
  const { conflicting } = compareSchemas(usableBy(originals ?? [], new Set(pending)), own ?? []);
  if (conflicting.length > 0)
    throw new MirrorError(
      `${SCHEMAS_TOPIC} was promoted earlier, and ${conflictText(conflicting)}; exclude the topics that use them, or add --exclude-topic ${SCHEMAS_TOPIC} if their consumers keep the source's registry`,
    );
}

/** Checks that a cluster supports standbys, and gives this process the permission that they require. */
async function checkStandbys(cluster: RemoteCluster, side: 'source' | 'target', name: string): Promise<void> {
  try {
    if (side === 'source')
      await cluster.retry(() => cluster.sendAny(ReadStandbyCut, { name, id: '', page: -1 }));
    else await cluster.retry(() => cluster.sendAny(DescribeHeldCut, { mirror: name, withItemKeys: false }));
  } catch (cause) {
    // No cut has that page.
    if (cause instanceof KafkaError && cause.code === 'RESOURCE_NOT_FOUND') return;
    if (cause instanceof KafkaError && cause.code === 'CLUSTER_AUTHORIZATION_FAILED')
      throw new MirrorError(
        `a standby requires the role "standby-${side}" or the role "standby" of "odradek acls grant" in the ${side}: ${cause.message}`,
        { cause },
      );
    if (!(cause instanceof KafkaError && cause.code === 'UNSUPPORTED_VERSION')) throw cause;
    throw new MirrorError(
      `the ${side} must be an Odradek cluster, and ${levelMessage(FEATURE_LEVEL.standbys, 'a standby requires')}`,
      { cause },
    );
  }
}

class MirrorProcess {
  readonly #options: MirrorOptions;
  #term: Term | undefined;
  #heartbeats: Promise<unknown> = Promise.resolve();
  /** The controller's clock minus the monotonic clock. It errs towards a higher lag. */
  #clockOffsetMs = 0;
  #activeHolder: string | undefined;
  #isOver = false;

  constructor(options: MirrorOptions) {
    this.#options = options;
    options.meter?.onScrape((sample) => sample(MIRROR_METRICS.active, this.#term ? 1 : 0, options.name));
  }

  async run(): Promise<void> {
    const { target, name, signal, logger, meter } = this.#options;
    const { timers } = target.runtime;
    const aborted = new Promise((resolve) => signal.addEventListener('abort', resolve, { once: true }));
    const beat = async () => {
      for (
        let isFailing = false;
        !signal.aborted && !this.#term?.isPromoted;
        await sleep(timers, HEARTBEAT_MS, signal)
      )
        try {
          await this.#heartbeat();
          isFailing = false;
        } catch (error) {
          if (!isRetriable(error)) throw error;
          meter?.counter(MIRROR_METRICS.failedHeartbeats, name).add();
          if (!isFailing) logger.warn({ error: asError(error).message }, 'Cannot reach the target, retrying');
          isFailing = true;
        }
    };
    try {
      await Promise.race([beat(), aborted]);
      if (this.#term?.isPromoted) logger.info({}, 'All topics have been promoted');
    } finally {
      this.#isOver = true;
      const status = this.#term?.status();
      this.#term?.end();
      // If this fails, a standby waits for the lease to expire.
      await atMost(
        timers,
        RELEASE_MS,
        this.#heartbeats.then(() => this.#send(status, true)).catch(() => {}),
      );
    }
  }

  /** Heartbeats are sent one at a time, so that their responses are applied in order. */
  #heartbeat(): Promise<void> {
    const sent = this.#heartbeats.then(async () => {
      if (!this.#isOver) this.#apply(await this.#send(this.#term?.status(), false));
    });
    this.#heartbeats = sent.catch(() => {});
    return sent;
  }

  #send(status: Status | undefined, release: boolean): Promise<MirrorsDescription> {
    const { source, target, name, holder, topics, groups, standby, replicationFactor = -1 } = this.#options;
    return target.sendAny(MirrorHeartbeat, {
      mirror: name,
      holder,
      release,
      source: storable(source.address),
      sourceClusterId: source.clusterId,
      topicPatterns: topics,
      groupPatterns: groups,
      replicationFactor,
      standby: standby ? { deleteDelayMs: standby.deleteDelayMs } : null,
      ...(status ?? { epoch: NO_LEASE, notes: [], topics: [] }),
    });
  }

  #apply(description: MirrorsDescription): void {
    const { source, target, name, holder, logger, standby } = this.#options;
    const { clock } = target.runtime.realTime;
    const [mirror] = description.mirrors;
    if (!mirror || this.#isOver) return;
    this.#clockOffsetMs = description.nowMs - clock.monotonicMs();
    if (mirror.holder !== this.#activeHolder)
      logger.info(
        { mirror: name, active: mirror.holder },
        mirror.holder === holder ? 'This process is active' : 'Waiting as a standby',
      );
    if (this.#activeHolder === undefined) this.#options.onStarted?.();
    this.#activeHolder = mirror.holder;
    // The promotion of a standby fences its term, which stays until the process exits so that its notes are kept.
    const isLast = standby && mirror.holder === holder && arePromoted(description.topics);
    if (this.#term?.epoch !== mirror.epoch && !isLast) {
      this.#term?.end();
      this.#term = undefined;
    }
    if (mirror.holder !== holder) return;
    this.#term ??= new Term(this.#options, {
      source,
      target,
      logger,
      mirror: name,
      epoch: mirror.epoch,
      isStandby: standby !== undefined,
      nowMs: () => Math.floor(clock.monotonicMs() + this.#clockOffsetMs),
      report: () => this.#heartbeat(),
    });
    this.#term.update(description);
  }
}

/** The work of the active process during one epoch of the lease. */
class Term {
  readonly #options: MirrorOptions;
  readonly #context: CopyContext;
  readonly #stop = new AbortController();
  /** The topics that are being copied, by name. */
  readonly #topics = new Map<string, TopicCopy>();
  readonly #sightings = new WeakMap<TopicCopy, number>();
  readonly #sync: TopicSync;
  /** In a standby, it takes the place of `#sync` and of the copying of groups. */
  readonly #follower: Follower | undefined;
  readonly #fetchers: Fetchers;
  readonly #notes = new Map<string, readonly string[]>();
  #stored: readonly MirroredTopic[] | undefined;
  #countedBytes = 0;

  constructor(options: MirrorOptions, context: CopyContext) {
    this.#options = options;
    this.#context = context;
    this.#sync = new TopicSync(context);
    const { standby, topics, groups, meter } = options;
    const { signal } = this.#stop;
    this.#follower =
      standby && new Follower(context, { ...standby, topics, groups, meter, signal, running: this.#topics });
    this.#fetchers = new Fetchers(context, this.#topics, options.bytesPerSecond, this.#stop.signal);
  }

  get epoch(): number {
    return this.#context.epoch;
  }

  /** True if nothing is left to copy. The process first looks for new topics once. */
  get isPromoted(): boolean {
    return this.#notes.has(TOPICS) && !this.#sync.notes.some(isTopicNote) && arePromoted(this.#stored ?? []);
  }

  /** Starts and ends the copies of topics and partitions, as the target lists them. */
  update(description: MirrorsDescription): void {
    const isFirst = !this.#stored;
    this.#stored = description.topics;
    this.#follower?.update(description);
    const active = description.topics.filter(
      ({ name, state }) => state === MIRROR_STATE.mirroring && this.#selects(name),
    );
    const ids = new Set(active.map(({ topicId }) => topicId));
    for (const [name, topic] of this.#topics) {
      if (ids.has(topic.stored.topicId)) continue;
      topic.stopped ??= 'it is no longer mirrored';
      this.#topics.delete(name);
    }
    for (const stored of active) {
      const topic = this.#topics.get(stored.name) ?? {
        stored,
        partitions: [],
        configs: undefined,
        warnings: stored.warnings,
        stopped: undefined,
      };
      this.#topics.set(stored.name, topic);
      topic.configs = (this.#follower?.copies ?? this.#sync).configsOf(stored) ?? topic.configs;
      while (topic.partitions.length < stored.partitions)
        topic.partitions.push(
          new PartitionCopy(this.#context, topic, topic.partitions.length, stored.syncedMs),
        );
    }
    if (isFirst && this.#follower) {
      void this.#repeat(TOPICS, () => this.#findLeaders());
      void this.#follower.run();
    } else if (isFirst) {
      void this.#repeat(TOPICS, () => this.#syncTopics());
      void this.#repeat('group offsets', () => this.#syncGroups());
    }
    // Schemas that the source has gained since the last process ran must precede their records.
    if (this.#notes.has(TOPICS)) this.#fetchers.start();
    const { name, meter, onProgress } = this.#options;
    const { fetchedBytes } = this.#fetchers;
    meter?.counter(MIRROR_METRICS.fetchedBytes, name).add(fetchedBytes - this.#countedBytes);
    this.#countedBytes = fetchedBytes;
    onProgress?.(description, fetchedBytes);
  }

  status(): Status {
    const notes = [...new Set([this.#follower?.notes ?? [], ...this.#notes.values()].flat())]
      .sort((a, b) => Number(isTopicNote(b)) - Number(isTopicNote(a)))
      .map(storable);
    if (notes.length > MIRROR_NOTES_MAX)
      notes.splice(
        MIRROR_NOTES_MAX - 1,
        notes.length,
        `${notes.length - MIRROR_NOTES_MAX + 1} more, which the mirror's log lists`,
      );
    const reported = new Map(this.#stored?.map((topic) => [topic.topicId, topic]));
    const topics = [...this.#topics.values()].map(({ stored, partitions, warnings, stopped }) => {
      const last = reported.get(stored.topicId) ?? stored;
      const lagRecords = partitions.reduce(
        (sum, each) => sum + Math.max(0, each.sourceEndOffset - each.endOffset),
        0,
      );
      const lacksPartitions =
        (this.#context.source.topics.get(stored.name)?.partitions.length ?? 0) > partitions.length;
      return {
        topicId: stored.topicId,
        syncedMs: lacksPartitions ? last.syncedMs : Math.min(...partitions.map(({ syncedMs }) => syncedMs)),
        lagRecords: partitions.some(({ sourceEndOffset }) => sourceEndOffset < 0)
          ? Math.max(lagRecords, last.lagRecords)
          : lagRecords,
        problem: storable(stopped ?? partitions.find(({ problem }) => problem !== '')?.problem ?? ''),
        warnings,
        isStopped: stopped !== undefined,
      };
    });
    for (const { name, state, topicId, syncedMs, lagRecords, warnings } of this.#stored ?? [])
      if (state === MIRROR_STATE.mirroring && !this.#selects(name))
        topics.push({
          topicId,
          syncedMs,
          lagRecords,
          warnings,
          isStopped: false,
          problem: 'it is no longer selected; select it again, or promote or delete its copy',
        });
    return { epoch: this.epoch, notes, topics };
  }

  end(): void {
    this.#stop.abort();
    for (const topic of this.#topics.values()) topic.stopped ??= 'the process is no longer active';
  }

  readonly #selects = (name: string): boolean =>
    this.#follower?.copies.selects(name) ?? isSelectedTopic(this.#options.topics, name);

  /** Repeats a task that returns what it could not copy, and logs each such note when it appears. */
  async #repeat(subject: string, task: () => Promise<string[]>): Promise<void> {
    const { source, logger } = this.#context;
    const { signal } = this.#stop;
    for (let hasFailed = false; !signal.aborted; await sleep(source.runtime.timers, SYNC_MS, signal)) {
      // The message of a lasting outage varies with the node that was tried last.
      const [before, hadFailed] = [new Set(this.#notes.get(subject)), hasFailed];
      hasFailed = false;
      const notes = await task().catch((error: unknown) => {
        if (error instanceof InvariantError) throw error;
        hasFailed = true;
        return [`${subject}: ${asError(error).message}`];
      });
      if (signal.aborted) return;
      if (!(hasFailed && hadFailed))
        for (const what of notes) if (!before.has(what)) logger.warn({ what }, 'Not copied');
      this.#notes.set(subject, notes);
    }
  }

  async #syncTopics(): Promise<string[]> {
    const { source, target, logger, report } = this.#context;
    const failing = [...this.#topics].flatMap(([name, topic]) =>
      this.#sightings.get(topic) || topic.partitions.some(({ problem }) => problem !== '') ? name : [],
    );
    await source.poll([...this.#options.topics.include.filter((each) => !each.includes('*')), ...failing]);
    for (const [name, topic] of this.#topics) {
      const { sourceTopicId } = topic.stored;
      const { topicId = sourceTopicId } = source.topics.get(name) ?? {};
      const sightings = topicId === sourceTopicId ? 0 : (this.#sightings.get(topic) ?? 0) + 1;
      this.#sightings.set(topic, sightings);
      if (sightings === RECREATED_SIGHTINGS)
        stopTopic(
          topic,
          `the source has deleted and recreated the topic: its id was ${sourceTopicId}, and is now ${topicId}`,
          logger,
        );
    }
    const hasChanged = await this.#sync.run(this.#selects, this.#stored ?? []);
    if (hasChanged) await report();
    await (hasChanged ? target.refresh() : target.poll(failing));
    this.#fetchers.start();
    const names = [...source.topics.values()].flatMap(({ name, isInternal }) => (isInternal ? [] : name));
    const { include, exclude } = this.#options.topics;
    const unmatched = [...include, ...exclude.filter((pattern) => pattern !== SCHEMAS_TOPIC)].filter(
      (pattern) => pattern !== '*' && !names.some((name) => matches(pattern, name)),
    );
    return [
      ...this.#sync.notes,
      ...unmatched.map((pattern) => `pattern ${pattern}: the source lists no such topic`),
    ];
  }

  /** The cuts of a standby tell it about topics, so only their leaders are left to find. */
  async #findLeaders(): Promise<string[]> {
    const { source, target } = this.#context;
    const failing = [...this.#topics].flatMap(([name, { partitions }]) =>
      partitions.some(({ problem }) => problem !== '') ? name : [],
    );
    await Promise.all([source.poll(failing), target.poll(failing)]);
    this.#fetchers.start();
    return [];
  }

  async #syncGroups(): Promise<string[]> {
    // A former standby knows only the brokers from the time of its start.
    if (!this.#notes.has(TOPICS)) return [];
    const topics = new Map([...this.#topics.values()].map((topic) => [topic.stored.topicId, topic]));
    const { offsets, problems } = await readOffsets(
      this.#context.source,
      this.#options.groups,
      [...topics.values()].map(({ stored }) => stored),
    );
    const { notes } = await writeOffsets(this.#context, offsets, (topicId, partition) => {
      const copy = topics.get(topicId)?.partitions[partition];
      // Until a fetch has succeeded, the source's offsets may refer to a log that has diverged.
      return copy && copy.topic.stopped === undefined && copy.sourceEndOffset >= 0 ? copy.endOffset : -1;
    });
    const failures = await copyGroupConfigs(this.#context, this.#options.groups, offsets, this.#sync.queues);
    return [...problems, ...notes, ...failures];
  }
}
