/** Finds out what a change of a topic would harm, with the permissions of the caller. */

import type { Admin, OdradekClient } from '../../client/index.ts';
import type { CommittedOffset, GroupListing } from '../../core/client/admin/types.ts';
import { text } from '../../core/client/serde.ts';
import { isSinkCommit } from '../../core/client/sink-commits.ts';
import { appOfTopic } from '../../core/cluster/metadata/streams-apps.ts';
import { TOPIC_CONFIGS } from '../../core/cluster/metadata/topic-config.ts';
import { asError } from '../../core/platform/as-error.ts';
import { VIEW_HEADER } from '../../values/column-headers.ts';
import { type Dependent, type Effects, effectsOf, type Harm, harmsOf } from './harms.ts';

export interface TopicChange {
  readonly topic: string;
  readonly partitions: number | undefined;
  /** Null resets a config. */
  readonly configs: Readonly<Record<string, string | null>>;
}

interface Findings {
  readonly harms: readonly Harm[];
  /** Says what could not be checked. That never prevents a change, which may be the remedy for an outage. */
  readonly gaps: readonly string[];
}

const CONCURRENCY = 20;
const REQUEST_TIMEOUT_MS = 3_000;
/** After this time, no further group is inspected. */
const TIME_MS_MAX = 10_000;
/** This many offsets at the end of a partition are searched for the mark of a view. */
const TAIL_OFFSETS = 50;
const TAIL_WAIT_MS = 500;

/** A streams task commits this word for an input that it reads as a table. */
const TABLE_COMMIT = / \+table\d/;
/** Only a release that tolerates added partitions commits this word about a repartition topic. */
const SENT_COMMIT = / \^\w+=/;

export const surveyChange = (
  client: OdradekClient,
  change: TopicChange,
  nowMs: () => number,
): Promise<Findings> => new Survey(client, change, nowMs).run();

class Survey {
  readonly #client: OdradekClient;
  readonly #admin: Admin;
  readonly #change: TopicChange;
  readonly #nowMs: () => number;
  readonly #gaps = new Map<string, string>();
  /** By partition: the first offset, the end, and the first offset that the new retention is sure to keep. */
  #starts: readonly number[] = [];
  #ends: readonly number[] = [];
  #kept: readonly number[] = [];

  constructor(client: OdradekClient, change: TopicChange, nowMs: () => number) {
    this.#client = client;
    this.#admin = client.admin({ timeoutMs: REQUEST_TIMEOUT_MS });
    this.#change = change;
    this.#nowMs = nowMs;
  }

  async run(): Promise<Findings> {
    const harms = (await this.#attempt('the topic', this.#harms())) ?? [];
    return {
      harms,
      gaps: Array.from(this.#gaps, ([what, reason]) => `${what} could not be checked: ${reason}`),
    };
  }

  async #harms(): Promise<Harm[]> {
    const { topic, partitions = 0, configs } = this.#change;
    const [[described], current = []] = await Promise.all([
      this.#admin.describeTopics([topic]),
      this.#attempt('the configs', this.#admin.describeConfigs({ topic })),
    ]);
    const before = new Map(current.map(({ name, value }) => [name, value]));
    const after = new Map(before);
    for (const { name, source } of current.filter(({ name }) => name in configs))
      if (configs[name] !== null || source === 'topic' || source === 'static-broker')
        after.set(name, configs[name] ?? TOPIC_CONFIGS.get(name)?.default ?? null);
    const count = described.partitions.length;
    const effects = effectsOf(before, after, partitions > count);
    if (!effects.movesKeys && !effects.retention && !effects.startsCompacting) return [];
    await this.#attempt('unread records', this.#loadOffsets(count, effects));
    const found = await Promise.all([
      this.#attempt('groups', this.#readers()),
      effects.wasCompacted ? this.#attempt('the writers of the topic', this.#views()) : [],
    ]);
    return harmsOf(
      topic,
      effects,
      found.flatMap((dependents) => dependents ?? []),
    );
  }

  async #loadOffsets(length: number, { retention }: Effects): Promise<void> {
    const all = Array.from({ length }, (_, partition) => ({ topic: this.#change.topic, partition }));
    const list = async (spec: Parameters<Admin['listOffsets']>[1]) =>
      (await this.#admin.listOffsets(all, spec)).map(({ offset }) => offset);
    [this.#starts, this.#ends] = await Promise.all([list('earliest'), list('latest')]);
    if (!retention) return;
    // A limit in bytes can reach any record.
    const young = Number.isFinite(retention.bytes)
      ? this.#ends
      : await list({ timestamp: Math.max(0, Math.floor(this.#nowMs() - retention.ms)) });
    this.#kept = young.map((offset, partition) => (offset < 0 ? this.#ends[partition] : offset));
  }

  async #readers(): Promise<Dependent[]> {
    const deadlineMs = this.#nowMs() + TIME_MS_MAX;
    const [listed, topics] = await Promise.all([this.#admin.listGroups(), this.#admin.listTopics()]);
    const groups = listed
      .filter(({ type }) => type !== 'share')
      .sort((a, b) => (a.groupId < b.groupId ? -1 : 1));
    const ids = new Set(groups.map(({ groupId }) => groupId));
    const ownerOf = (topic: string) => appOfTopic(topic, (id) => ids.has(id));
    const apps = new Set(topics.map(({ name }) => ownerOf(name)));
    const owner = ownerOf(this.#change.topic);
    const inspect = (group: GroupListing) =>
      this.#attempt('some groups', this.#inspect(group, apps.has(group.groupId), group.groupId === owner));
    const found: (Dependent | undefined)[] = [];
    while (found.length < groups.length && this.#nowMs() < deadlineMs)
      found.push(...(await Promise.all(groups.slice(found.length, found.length + CONCURRENCY).map(inspect))));
    if (found.length < groups.length)
      this.#gaps.set(`${groups.length - found.length} groups`, 'the search timed out');
    return found.filter((each) => each !== undefined);
  }

  async #inspect(
    group: GroupListing,
    hasInternalTopics: boolean,
    isOwner: boolean,
  ): Promise<Dependent | undefined> {
    const offsets = (await this.#admin.fetchOffsets(group.groupId)).filter(
      ({ topic }) => topic === this.#change.topic,
    );
    if (offsets.length === 0 && !isOwner) return undefined;
    const isSink = offsets.some(({ metadata }) => isSinkCommit(metadata ?? ''));
    const isApp = !isSink && (group.type === 'streams' || hasInternalTopics);
    const use = isApp ? await this.#useOf(group, offsets, isOwner) : 'stream';
    const isBelow = (limits: readonly number[]) =>
      offsets.some(({ partition, offset }) => Math.max(offset, this.#starts[partition]) < limits[partition]);
    const kind = isSink ? 'sink' : isApp ? 'application' : 'group';
    return (
      use && {
        kind,
        name: group.groupId,
        use,
        hasUnread: isBelow(this.#ends),
        losesUnread: isBelow(this.#kept),
      }
    );
  }

  async #useOf(
    { groupId, type }: GroupListing,
    offsets: readonly CommittedOffset[],
    isOwner: boolean,
  ): Promise<Dependent['use'] | undefined> {
    const { topic } = this.#change;
    // A classic Kafka Streams group has no topology, and all its internal topics must follow its inputs.
    if (type !== 'streams')
      return !isOwner ? 'keyed' : topic.endsWith('-changelog') ? 'changelog' : 'repartition';
    const { subtopologies } = await this.#admin.describeStreamsGroup(groupId);
    for (const {
      sourceTopics,
      changelogTopics,
      repartitionSourceTopics,
      repartitionSinkTopics,
    } of subtopologies) {
      if (changelogTopics.includes(topic)) return 'changelog';
      if (repartitionSourceTopics.includes(topic)) return 'repartition';
      if (!sourceTopics.includes(topic)) continue;
      if (offsets.some(({ metadata }) => TABLE_COMMIT.test(metadata ?? ''))) return 'table';
      if (changelogTopics.length > 0) return 'keyed';
      const toleratesGrowth = offsets.every(({ metadata }) => SENT_COMMIT.test(metadata ?? ''));
      return repartitionSinkTopics.length === 0 || toleratesGrowth ? 'stream' : 'rigid';
    }
    // The group keeps the offsets of topics that it no longer reads.
    return undefined;
  }

  /** The cluster does not know the outputs of an application, but each row of a view names it. */
  async #views(): Promise<Dependent[]> {
    const partition = this.#ends.findIndex((end, each) => end > this.#starts[each]);
    if (partition < 0) return [];
    const { topic } = this.#change;
    const consumer = this.#client.consumer({ from: 'earliest', isolationLevel: 'read_uncommitted' });
    try {
      await consumer.assign([{ topic, partition }], { timeoutMs: REQUEST_TIMEOUT_MS });
      consumer.seek({
        topic,
        partition,
        offset: Math.max(this.#starts[partition], this.#ends[partition] - TAIL_OFFSETS),
      });
      const names = (await consumer.poll(TAIL_WAIT_MS)).flatMap(
        ({ headers }) => text(headers.find(({ key }) => key === VIEW_HEADER)?.value)?.split(' ')[0] ?? [],
      );
      return [...new Set(names)].map((name) => ({
        kind: 'application',
        name,
        use: 'output',
        hasUnread: false,
        losesUnread: false,
      }));
    } finally {
      await consumer.close();
    }
  }

  #attempt<T>(what: string, work: Promise<T>): Promise<T | undefined> {
    return work.catch((error: unknown) => void this.#gaps.set(what, asError(error).message));
  }
}
