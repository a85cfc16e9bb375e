/**
 * Decides where every consumer continues after a restore. Pure: no I/O.
 *
 * A consumer must not be ahead of its own results. Nothing records which topics those are, so a consumer is rewound
 * whenever the point in time leaves out a record that it may have written. Otherwise it keeps its later progress,
 * unless the operator asks to rewind it.
 */

import { addTo } from '../../../core/client/grouping.ts';
import { isSinkCommit, SINK_COMMIT } from '../../../core/client/sink-commits.ts';
import type { MetadataImage } from '../../../core/cluster/metadata/image.ts';
import type { CommittedOffset } from '../../../core/cluster/metadata/sections/groups.ts';
import { findApps, type StreamsApp } from '../../../core/cluster/metadata/streams-apps.ts';
import { sharePartitionOf, truncated } from '../../../queues/metadata/sections/share-state.ts';
import { lagOf, type ShareProgress, type ShareRange } from '../../../queues/metadata/share-ranges.ts';
import { metadataOfMovedOffset } from '../../../streams/admin/streams-semantics.ts';
import type { History } from './history.ts';
import type { StateSource } from './streams-apps.ts';
import type { PartitionPlan } from './survey.ts';
import type { LiveGroup, TargetFacts } from './target-facts.ts';
import { listOf, type TopicPlan } from './topic-plan.ts';

const NEVER = Number.POSITIVE_INFINITY;
/** Allows for differences between the clocks of nodes. */
const CLOCK_SKEW_MS = 60_000;

/** The place of a group in one partition. */
export interface Position {
  readonly topic: string;
  readonly partition: number;
  /** The committed offset, or the start offset of a share partition. */
  readonly offset: number;
  readonly metadata: string;
  /** The delivery state above the start offset of a share partition. */
  readonly ranges: readonly ShareRange[];
}

/** How one consumer group, queue, sink or streams application continues. */
export interface GroupPlan {
  readonly groupId: string;
  readonly kind: 'group' | 'share group' | 'queue' | 'sink' | 'streams';
  readonly isShare: boolean;
  readonly owner: string | null;
  readonly positions: readonly Position[];
  /** The number of restored offsets that it has yet to process. */
  readonly pending: number;
  /** The number of those that it is known to have processed before. */
  readonly repeated: number;
  /** The number of offsets that it keeps as processed, although that may have happened after the point in time. */
  readonly ahead?: number;
  readonly notes: readonly string[];
}

/** The inputs of the decisions. */
export interface GroupContext {
  readonly history: History;
  readonly target: TargetFacts;
  /** The topics that keep their names, and so their groups. */
  readonly topics: ReadonlyMap<string, TopicPlan>;
  readonly horizon: Horizon;
  readonly apps: ReadonlyMap<string, StreamsApp & { readonly source: StateSource }>;
  /** True if offsets that only the earlier backup has are restored. */
  readonly restoresDeleted: boolean;
}

/** The time before which no record that the point in time leaves out can have been appended. */
export class Horizon {
  /** The two topics with the earliest times. */
  readonly #earliest: readonly { readonly name: string; readonly timeMs: number }[];

  /** With `rewindMs`, no commit after that time is covered, as if every consumer had written a record then. */
  constructor(topics: Iterable<TopicPlan>, rewindMs = NEVER) {
    const times = Array.from(topics, ({ name, source: { config }, partitions }) => {
      const omittedMs = partitions.reduce((least, each) => Math.min(least, each.earliestOmittedMs), NEVER);
      const aheadMs = config.timestampType === 'CreateTime' ? config.timestampAfterMaxMs : 0;
      return { name, timeMs: omittedMs - aheadMs - CLOCK_SKEW_MS };
    });
    this.#earliest = [...times, { name: '', timeMs: rewindMs + 1 }]
      .filter(({ timeMs }) => timeMs < NEVER)
      .sort((a, b) => a.timeMs - b.timeMs)
      .slice(0, 2);
  }

  /** True if consumers whose progress has no time must be rewound. */
  get rewinds(): boolean {
    return this.#earliest.length > 0;
  }

  /** True if all results of a commit are restored, apart from those in `exceptTopic`. */
  covers({ commitTimestampMs }: CommittedOffset, exceptTopic?: string): boolean {
    return this.#earliest.every(({ name, timeMs }) => name === exceptTopic || commitTimestampMs < timeMs);
  }
}

/**
 * Plans every group that reads a restored topic. `losses` describes the work that would be skipped, and `deleted` names
 * the groups that have lost offsets in those topics between the two backups.
 */
export function planGroups(context: GroupContext): {
  groups: GroupPlan[];
  losses: string[];
  deleted: string[];
} {
  const { history, target, topics, apps } = context;
  const { image } = history.backup;
  const queues = new Set(Array.from(topics.values(), ({ queue }) => queue ?? []).flat());
  const groups: GroupPlan[] = [];
  const losses: string[] = [];
  const deleted = deletedOffsets(context);
  const groupIds = [...image.groups.keys(), ...target.groups.keys(), ...queues, ...deleted.keys()];
  for (const groupId of new Set(groupIds.sort())) {
    const revived = (context.restoresDeleted && deleted.get(groupId)) || [];
    const planner = new GroupPlanner(context, groupId, queues.has(groupId), revived);
    const plan = planner.plan();
    if (plan.positions.length === 0 && !queues.has(groupId) && !apps.has(groupId)) continue;
    groups.push(plan);
    if (planner.skipped.length > 0)
      losses.push(
        `The ${plan.kind === 'streams' ? 'streams application' : plan.kind} ${groupId} may lose work: it may have processed ` +
          `${listOf(planner.skipped)} after the point in time, but these records were deleted before a backup could copy them. ` +
          `A backup without --until is always complete${plan.kind === 'queue' ? ', and queue.finished.retention.ms keeps finished jobs for later backups' : ''}`,
      );
  }
  return { groups, losses, deleted: [...deleted.keys()].sort() };
}

/**
 * Returns, by group, the restored topics in which it has offsets only in the earlier backup. The offsets of a streams
 * application are useless without its state, and those of a sink would make it write records twice.
 */
function deletedOffsets({ history, target, topics, apps }: GroupContext): Map<string, string[]> {
  const deleted = new Map<string, string[]>();
  const [before, after] = [history.earlier?.image, history.backup.image];
  if (!before) return deleted;
  const appIds = new Set([...apps.keys(), ...findApps(before, target).map(({ id }) => id)]);
  for (const [groupId, { kind, topology }] of before.groups) {
    if (topology || appIds.has(groupId) || isSinkIn(before, groupId)) continue;
    const isShare = kind === 'share';
    const [later, live] = [after.groups.get(groupId), target.groups.get(groupId)];
    // The name now belongs to a group of the other type.
    if ((later ? later.kind === 'share' : (live?.isShare ?? isShare)) !== isShare) continue;
    const offsetsIn = (image: MetadataImage) =>
      isShare ? image.shareStates.get(groupId) : image.groups.get(groupId)?.offsets;
    for (const topicId of offsetsIn(before)?.keys() ?? []) {
      const topic = topics.get(before.topics.get(topicId)?.name ?? '');
      if (topic?.source.id === topicId && !offsetsIn(after)?.has(topicId))
        addTo(deleted, groupId, topic.name);
    }
  }
  return deleted;
}

class GroupPlanner {
  /** The offsets that the group should process again, but that no backup has. */
  readonly skipped: string[] = [];
  readonly #context: GroupContext;
  readonly #groupId: string;
  readonly #image: MetadataImage;
  readonly #earlier: MetadataImage | undefined;
  readonly #untilMs: number;
  readonly #live: LiveGroup | undefined;
  readonly #liveOffsets = new Map<string, LiveGroup['offsets'][number][]>();
  readonly #kind: GroupPlan['kind'];
  /** The topics in which the group gets back deleted offsets. */
  readonly #revived: readonly string[];
  readonly #positions: Position[] = [];
  readonly #notes = new Set<string>();
  #pending = 0;
  #repeated = 0;
  #ahead = 0;

  constructor(context: GroupContext, groupId: string, isQueue: boolean, revived: readonly string[]) {
    this.#revived = revived;
    this.#context = context;
    this.#groupId = groupId;
    this.#image = context.history.backup.image;
    this.#earlier = context.history.earlier?.image;
    this.#untilMs = context.history.untilMs ?? NEVER;
    this.#live = context.target.groups.get(groupId);
    for (const each of this.#live?.offsets ?? []) addTo(this.#liveOffsets, each.topic, each);
    const group = this.#group;
    const isShare = group ? group.kind === 'share' : (this.#live?.isShare ?? isQueue);
    if (isShare) this.#kind = isQueue ? 'queue' : 'share group';
    else if (context.apps.has(groupId) || group?.topology) this.#kind = 'streams';
    else if (
      isSinkIn(this.#image, groupId) ||
      this.#live?.offsets.some(({ metadata }) => isSinkCommit(metadata))
    )
      this.#kind = 'sink';
    else this.#kind = 'group';
  }

  get #group() {
    const revived = this.#revived.length > 0 ? this.#earlier?.groups.get(this.#groupId) : undefined;
    return this.#image.groups.get(this.#groupId) ?? revived;
  }

  plan(): GroupPlan {
    const [groupId, kind] = [this.#groupId, this.#kind];
    const isShare = kind === 'queue' || kind === 'share group';
    const stored = isShare ? this.#image.shareStates.get(groupId) : this.#image.groups.get(groupId)?.offsets;
    const names = Array.from(stored?.keys() ?? [], (topicId) => this.#image.topics.get(topicId)?.name ?? '');
    for (const name of new Set([...names, ...this.#liveOffsets.keys(), ...this.#revived].sort())) {
      const topic = this.#context.topics.get(name);
      for (const partition of topic?.partitions ?? [])
        if (topic && isShare) this.#placeShare(topic, partition);
        else if (topic) this.#placeOffset(topic, partition);
    }
    // Until its first worker starts, a queue has no state.
    for (const topic of kind === 'queue' ? this.#context.topics.values() : [])
      if (
        topic.configs.get('queue.group') === groupId &&
        !this.#positions.some((each) => each.topic === topic.name)
      )
        this.#pending += topic.records;
    if (this.#live?.hasMembers) this.#notes.add('it has members; stop them first');
    return {
      groupId,
      kind,
      isShare,
      owner: this.#group?.owner ?? null,
      positions: this.#positions,
      pending: this.#pending,
      repeated: this.#repeated,
      ahead: this.#ahead,
      notes: [...this.#notes],
    };
  }

  #placeOffset(topic: TopicPlan, plan: PartitionPlan): void {
    const { partition, selection } = plan;
    const commitIn = (image: MetadataImage | undefined, topicId = topic.source.id) =>
      image?.groups.get(this.#groupId)?.offsets.get(topicId)?.get(partition);
    const stored = commitIn(this.#image);
    const live = this.#liveIn(topic, partition);
    const revived = this.#revived.includes(topic.name) ? commitIn(this.#earlier) : undefined;
    if (!stored && !live && !revived) return;
    const reached = Math.max(stored?.offset ?? 0, live?.isSameLog ? live.offset : 0);
    const app = this.#context.apps.get(this.#groupId);
    const isInternal = app?.internalTopics.includes(topic.name) === true;
    let chosen: Pick<CommittedOffset, 'offset' | 'metadata'> | undefined = stored;
    if (this.#kind === 'sink') {
      if (live?.isSameLog) chosen = live;
      if (reached > selection.endOffset)
        this.#notes.add('its destination keeps records that are not restored');
    } else if (app ? app.source !== 'backup' : stored && !this.#context.horizon.covers(stored)) {
      const earlierId = isInternal ? this.#earlier?.topicIds.get(topic.name) : topic.source.id;
      const earlier = app?.source === 'start' ? undefined : commitIn(this.#earlier, earlierId);
      // The state of an application fixes its offsets. Other groups may have been reset since the earlier backup.
      chosen = !app && earlier && stored && stored.offset < earlier.offset ? stored : earlier;
      this.#noteRewind(chosen !== undefined, app !== undefined);
      // Few groups write to their own input, so that possibility alone does not reject the restore.
      if (!isInternal && stored && (app || !this.#context.horizon.covers(stored, topic.name)))
        this.#checkMissing(topic, plan, chosen?.offset ?? 0, stored.offset);
    } else if (!stored) {
      chosen = revived;
      this.#noteRewind(revived !== undefined, false);
      if (revived) this.#checkMissing(topic, plan, revived.offset, selection.endOffset);
    }
    // An offset beyond the end would skip new records. One that is absent could, with `from: latest`.
    const offset = Math.min(chosen?.offset ?? selection.startOffset, selection.endOffset);
    // The file that a sink has announced at the end of the log consists of lost records.
    const isSinkMoved = this.#kind === 'sink' && (!chosen?.metadata || offset === selection.endOffset);
    const metadata = isSinkMoved
      ? SINK_COMMIT
      : (chosen?.metadata ?? metadataOfMovedOffset([stored?.metadata ?? null]));
    this.#positions.push({ topic: topic.name, partition, offset, metadata, ranges: [] });
    const from = Math.max(offset, selection.startOffset);
    this.#noteGaps(plan, from);
    if (isInternal) return;
    if (this.#kind !== 'sink' && chosen === stored && stored && stored.commitTimestampMs > this.#untilMs)
      this.#ahead += Math.max(
        0,
        from - Math.max(commitIn(this.#earlier)?.offset ?? 0, selection.startOffset),
      );
    this.#pending += selection.endOffset - from;
    this.#repeated += Math.max(0, Math.min(reached, selection.endOffset) - from);
  }

  /** The state of a share group has no times, and its jobs often add jobs to their own topic. */
  #placeShare(topic: TopicPlan, plan: PartitionPlan): void {
    const { partition, selection } = plan;
    const { startOffset: start, endOffset: end } = selection;
    const stored = sharePartitionOf(this.#image, this.#groupId, topic.source.id, partition);
    const live = this.#liveIn(topic, partition);
    const earlier =
      this.#earlier && sharePartitionOf(this.#earlier, this.#groupId, topic.source.id, partition);
    let state: ShareProgress = stored ? truncated(stored, end) : { startOffset: start, ranges: [] };
    const reached =
      live?.isSameLog && live.offset > state.startOffset ? { startOffset: live.offset, ranges: [] } : state;
    if (stored && stored.startOffset >= 0 && this.#untilMs < NEVER) {
      const isUsable =
        earlier !== undefined && earlier.startOffset >= 0 && earlier.startOffset <= stored.startOffset;
      const rewound = isUsable ? truncated(earlier, end) : { startOffset: start, ranges: [] };
      if (this.#context.horizon.rewinds) {
        state = rewound;
        this.#noteRewind(isUsable, false);
        this.#checkMissing(topic, plan, isUsable ? state.startOffset : 0, stored.startOffset);
      } else if (this.#untilMs < this.#context.history.backup.manifest.timeMs)
        this.#ahead += Math.max(0, lagOf(rewound, start, end) - lagOf(state, start, end));
    } else if (earlier && earlier.startOffset >= 0 && this.#revived.includes(topic.name)) {
      state = truncated(earlier, end);
      this.#noteRewind(true, false);
      this.#checkMissing(topic, plan, state.startOffset, end);
    }
    this.#positions.push({
      topic: topic.name,
      partition,
      offset: state.startOffset,
      metadata: '',
      ranges: state.ranges,
    });
    this.#noteGaps(plan, state.startOffset);
    this.#pending += lagOf(state, start, end);
    this.#repeated += Math.max(0, lagOf(state, start, end) - lagOf(reached, start, end));
  }

  #liveIn({ name, source }: TopicPlan, partition: number) {
    const live = this.#liveOffsets.get(name)?.find((each) => each.partition === partition);
    return live && { ...live, isSameLog: this.#context.target.topics.get(name)?.topicId === source.id };
  }

  #noteRewind(isEarlier: boolean, hasState: boolean): void {
    const timeMs = this.#context.history.earlier?.manifest.timeMs;
    if (isEarlier && timeMs !== undefined)
      this.#notes.add(
        `continues ${hasState ? 'with its state of' : 'as at'} ${new Date(timeMs).toISOString()}`,
      );
    else if (this.#context.apps.get(this.#groupId)?.source === 'start')
      this.#notes.add('rebuilds its state from the start of its inputs');
    else if (!hasState) this.#notes.add('continues at the start of the log');
  }

  #noteGaps({ gaps }: PartitionPlan, fromOffset: number): void {
    if (gaps.some(({ endOffset }) => endOffset > fromOffset)) this.#notes.add('it will miss corrupt records');
  }

  #checkMissing({ name }: TopicPlan, { partition, missing }: PartitionPlan, from: number, to: number): void {
    if (!missing) return;
    const [first, end] = [Math.max(from, missing.baseOffset), Math.min(to, missing.endOffset)];
    if (first < end) this.skipped.push(`${name}-${partition} at offsets ${first} to ${end - 1}`);
  }
}

/** True if the group belongs to a sink. */
export function isSinkIn(image: MetadataImage, groupId: string): boolean {
  const offsets = [...(image.groups.get(groupId)?.offsets.values() ?? [])];
  return offsets.some((commits) => [...commits.values()].some(({ metadata }) => isSinkCommit(metadata)));
}
