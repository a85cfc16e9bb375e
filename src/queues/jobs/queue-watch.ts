/**
 * Finds in the cluster's metadata what nobody reports to a job's owner: a worker that is gone, an acknowledgement by
 * a consumer that knows nothing of tracking, and a deleted topic. Pure: the shell supplies the image and the time.
 */

import type { GroupImage, MetadataImage } from '../../core/cluster/metadata/image.ts';
import { firstIndex } from '../../core/platform/binary-search.ts';
import { LruMap } from '../../core/platform/lru-map.ts';
import { FEATURE_LEVEL } from '../../core/protocol/feature-levels.ts';
import { hasLeases, sharePartitionOf } from '../metadata/sections/share-state.ts';
import { shareConfigOf } from '../metadata/share-config.ts';
import { isFinished, overlapping, RANGE_STATE, type ShareProgress } from '../metadata/share-ranges.ts';
import { LEASE_GRACE_MS } from '../protocol/messages/share-acknowledge.ts';
import { END, type Key } from '../trees/keys.ts';
import { Scan } from '../trees/scan.ts';
import type { Entry } from '../trees/tree.ts';
import type { MovingTokens } from './inbox.ts';
import type { JobRules } from './job-machine.ts';
import type { JobTable } from './job-table.ts';
import { ticketStateOf } from './ticket-state.ts';
import type { TrackedJob } from './tracked-job.ts';

/** The numbers of jobs that one tick examines, that it changes, and whose tickets it rejects. */
const TICK_WORK = { examine: 5_000, change: 1_000, reject: 50 };
const REJECTION_INTERVAL_MS_MIN = 2_000;

export class QueueWatch {
  readonly #table: JobTable;
  readonly #rules: JobRules;
  /** The ids of the topics that jobs are written to, by name, as this leader last saw them. */
  readonly #targetIds = new Map<string, string>();
  /** The store's last order when each topic was deleted. The jobs learn of it when they are next read. */
  readonly #deletions = new Map<string, number>();
  /** The scans that are left to read all jobs after a deletion. */
  #unread: Scan[] = [];
  /** The turns of the jobs whose ticket or dead letter was deleted with its topic, by token. */
  readonly #orphans = new Map<string, number>();
  /** The monotonic time at which the ticket of a failed job was last rejected, by token. */
  readonly #rejectedAtMs = new LruMap<string, number>(TICK_WORK.examine);
  readonly #scans: Readonly<Record<'running' | 'placed' | 'dead' | 'rejected', Scan>>;
  /** The number of jobs that the current tick may still change. */
  #changesLeft = 0;
  /** For each queue, the last pass over the jobs in which it had other consumers than our workers, or no state. */
  readonly #unreportedInPass = new Map<string, number>();
  #queues: { readonly targets?: readonly string[]; readonly names: readonly string[] } = { names: [] };
  /** The store's last order when this node became the owner. */
  readonly #inheritedOrder: number;
  #pass = 0;
  #topics: MetadataImage['topics'] | undefined;
  #groups: MetadataImage['groups'] | undefined;

  /** Create it when this node becomes the owner, and no job is cached. */
  constructor(table: JobTable, rules: JobRules) {
    this.#table = table;
    this.#rules = rules;
    this.#inheritedOrder = table.store.lastOrder;
    const { running, placed, dead, rejected } = table.store.indexes;
    this.#scans = {
      running: new Scan(running),
      placed: new Scan(placed),
      dead: new Scan(dead),
      rejected: new Scan(rejected),
    };
    const ownedSinceMs = rules.monotonicMs();
    table.store.onRead = (job) => {
      // A running job is pinned, so only one from the previous owner is read. The failover does not count against it.
      if (job.state === 'running') job.renewedAtMs = ownedSinceMs;
      if (this.#deletions.size > 0) this.#applyDeletions(job);
    };
  }

  /** Call it for every image, because a consumer can join, acknowledge a ticket and leave between two ticks. */
  onImage(image: MetadataImage, targets: readonly string[]): void {
    if (image.groups !== this.#groups) this.#noteConsumers(image, targets);
    if (image.topics === this.#topics) return;
    this.#topics = image.topics;
    // A topic that was missing from the start does not count as deleted, since it may yet be restored.
    for (const name of targets) {
      const [knownId, id] = [this.#targetIds.get(name), image.topicByName(name)?.id];
      if (knownId !== undefined && knownId !== id) this.#onTopicDeleted(name);
      if (id === undefined) this.#targetIds.delete(name);
      else this.#targetIds.set(name, id);
    }
  }

  /** The table must reflect the whole log. Returns true if more jobs must change than one tick may. */
  tick(image: MetadataImage, targets: readonly string[], moving: MovingTokens | undefined): boolean {
    const table = this.#table;
    const { jobOf, indexes } = table.store;
    this.#changesLeft = TICK_WORK.change;
    this.#noteConsumers(image, targets);
    this.#examineOrphans();
    this.#scans.running.run(TICK_WORK.examine, (entry) => {
      const job = jobOf(entry);
      if (!this.#isLeaseLost(image, job) || moving?.has(job.token)) return undefined;
      if (!this.#mayChange()) return 'pause';
      // The worker has committed its transaction, and has died before it could report the result.
      if (isTicketFinished(image, job)) table.onAcknowledged(job);
      else table.onLeaseLost(job);
      return undefined;
    });
    this.#examinePlaced(image, moving);
    for (const entry of indexes.due.walk([], [this.#rules.nowMs(), END])) {
      if (!this.#mayChange()) break;
      table.onDue(jobOf(entry));
    }
    for (const entry of this.#rules.hasRecords() ? indexes.inline.walk() : []) {
      if (!this.#mayChange()) break;
      table.rewrite(jobOf(entry));
    }
    this.#examineDead(image);
    return this.#changesLeft < 0 || this.#unread.length > 0;
  }

  #mayChange(): boolean {
    return this.#changesLeft-- > 0;
  }

  #examineOrphans(): void {
    const table = this.#table;
    const read = (entry: Entry) => void table.store.jobOf(entry);
    while (this.#orphans.size < TICK_WORK.change && this.#unread[0]?.run(TICK_WORK.change, read))
      this.#unread.shift();
    for (const [token, turn] of this.#orphans) {
      if (!this.#mayChange()) return;
      const job = table.store.byToken(token);
      this.#orphans.delete(token);
      if (job?.turn !== turn || job.unsent) continue;
      if (job.isDead && this.#deletions.has(`dlq.${job.queue}`)) table.onLetterGone(job);
      else if (!job.isFinished && job.offset < 0) table.onRemoved(job, `the topic ${job.topic} was deleted`);
    }
    if (this.#unread.length === 0) this.#deletions.clear();
  }

  /** A worker that has left its group gets the time in which it could still reclaim its locks. */
  #isLeaseLost(image: MetadataImage, { queue, lease, renewedAtMs }: TrackedJob): boolean {
    const silentMs = this.#rules.monotonicMs() - renewedAtMs;
    if (silentMs < Math.min(LEASE_GRACE_MS, shareConfigOf(image, queue).lockDurationMs)) return false;
    const members = image.groups.get(queue)?.members;
    const hasLeft = lease ? !members?.has(lease.slice(0, lease.lastIndexOf(' '))) : !members?.size;
    return hasLeft || silentMs >= shareConfigOf(image, queue).lockDurationMs;
  }

  /** Skips the tickets that their group has not reached, so a backlog costs nothing. */
  #examinePlaced(image: MetadataImage, moving: MovingTokens | undefined): void {
    const isDone = this.#scans.placed.run(TICK_WORK.examine, (entry) => {
      const position = positionIn(entry.key);
      const progress = progressOf(image, position);
      if (!progress) return [...entry.key.slice(0, 3), END];
      if (position.offset >= progress.startOffset) {
        const { ranges } = progress;
        const next =
          ranges[firstIndex(ranges, ({ lastOffset }) => lastOffset >= position.offset)]?.firstOffset;
        if (next === undefined || next > position.offset) return [...entry.key.slice(0, 3), next ?? END];
      }
      if (!isFinished(progress, position.offset) || moving?.has(entry.value)) return undefined;
      if (!this.#mayChange()) return 'pause';
      const job = this.#table.store.jobOf(entry);
      if (isTicketFinished(image, job)) this.#onTicketFinished(job);
      return undefined;
    });
    if (isDone) this.#pass++;
  }

  /** Our workers report before they acknowledge, except in a transaction. So without other consumers, nobody ran it. */
  #onTicketFinished(job: TrackedJob): void {
    const hasOthers = this.#pass <= (this.#unreportedInPass.get(job.queue) ?? 0) + 1;
    const hasStarted = job.attempts > job.earlierAttempts || job.lease !== undefined;
    // This owner would know of a start after the last report. Its predecessor may have confirmed one without storing it.
    const awaitsStart = ticketStateOf(job) === 'postponed' && job.savedOrder > this.#inheritedOrder;
    if (hasOthers || (hasStarted && !awaitsStart)) this.#table.onAcknowledged(job);
    else this.#table.onRemoved(job, `retention or an offset reset has removed the job from ${job.topic}`);
  }

  #examineDead(image: MetadataImage): void {
    const nowMs = this.#rules.nowMs();
    const table = this.#table;
    this.#scans.dead.run(TICK_WORK.examine, (entry) => {
      const [queue, failedAtMs] = entry.key as [string, number];
      const retentionMs = image.topicByName(`dlq.${queue}`)?.config.retentionMs ?? -1;
      if (retentionMs < 0 || failedAtMs + retentionMs > nowMs) return [queue, END];
      return this.#mayChange() ? void table.onLetterGone(table.store.jobOf(entry)) : 'pause';
    });
    let rejections = 0;
    this.#scans.rejected.run(TICK_WORK.examine, (entry) => {
      const position = positionIn(entry.key);
      const progress = progressOf(image, position);
      if (!progress || position.offset < progress.startOffset)
        return [...entry.key.slice(0, 3), progress?.startOffset ?? END];
      const job = isFinished(progress, position.offset) ? undefined : table.store.jobOf(entry);
      if (!job || !this.#isTicketAbandoned(image, job, nowMs)) return undefined;
      if (rejections++ === TICK_WORK.reject) return 'pause';
      this.#rejectedAtMs.set(job.token, this.#rules.monotonicMs());
      table.onTicketAbandoned(job);
      return undefined;
    });
  }

  /** The interval grows with the age of the failure, because the ticket may no longer exist. */
  #isTicketAbandoned(image: MetadataImage, job: TrackedJob, nowMs: number): boolean {
    if (!job.isDead || image.featureLevel < FEATURE_LEVEL.ticketRejection) return false;
    const intervalMs = Math.max(REJECTION_INTERVAL_MS_MIN, (nowMs - job.listedAtMs) / 8);
    const sinceMs =
      this.#rules.monotonicMs() - (this.#rejectedAtMs.peek(job.token) ?? Number.NEGATIVE_INFINITY);
    // The job's worker gets the first interval to reject the ticket itself.
    const isRecent = Math.min(sinceMs, Math.abs(nowMs - job.listedAtMs)) < intervalMs;
    const progress = isRecent ? undefined : progressOf(image, job);
    if (!progress || isFinished(progress, job.offset)) return false;
    const [range] = overlapping(progress.ranges, { firstOffset: job.offset, lastOffset: job.offset });
    return range?.state !== RANGE_STATE.archiving;
  }

  /** A group without state counts too, because a restore or promotion creates that state with finished tickets. */
  #noteConsumers(image: MetadataImage, targets: readonly string[]): void {
    this.#groups = image.groups;
    if (targets !== this.#queues.targets)
      this.#queues = {
        targets,
        names: targets.flatMap((name) => (name.startsWith('dlq.') ? name.slice(4) : [])),
      };
    for (const name of this.#queues.names) {
      const group = image.groups.get(name);
      const hasOthers = !image.shareStates.has(name) || (group !== undefined && !hasOnlyWorkers(group));
      if (hasOthers) this.#unreportedInPass.set(name, this.#pass);
    }
  }

  #onTopicDeleted(topic: string): void {
    const { rows, indexes, lastOrder } = this.#table.store;
    const { waiting, delayed, running, retrying, dead } = indexes;
    this.#deletions.set(topic, lastOrder);
    this.#unread = [running, retrying, delayed, dead, waiting].map((list) => new Scan(list));
    for (const job of rows.cached()) this.#applyDeletions(job);
  }

  /** Forgets a position in a deleted topic, because it would name another job in a new topic of that name. */
  #applyDeletions(job: TrackedJob): void {
    const topic = job.isDead ? `dlq.${job.queue}` : job.topic;
    if (job.unsent || job.savedOrder > (this.#deletions.get(topic) ?? -1)) return;
    if (!job.isDead) {
      if (job.isFinished || job.isHeld || job.state === 'waiting-children' || !job.hasId) return;
      job.partition = -1;
      job.offset = -1;
    }
    this.#orphans.set(job.token, job.turn);
  }
}

/** Saves every tick a visit to all members of all queues. */
const groupsOfWorkers = new WeakSet<GroupImage>();

function hasOnlyWorkers(group: GroupImage): boolean {
  if (!groupsOfWorkers.has(group) && group.members.every(hasLeases)) groupsOfWorkers.add(group);
  return groupsOfWorkers.has(group);
}

type Position = Pick<TrackedJob, 'queue' | 'topic' | 'partition' | 'offset'>;

const positionIn = ([queue, topic, partition, offset]: Key): Position =>
  ({ queue, topic, partition, offset }) as Position;

function progressOf(
  image: MetadataImage,
  { queue, topic, partition, offset }: Position,
): ShareProgress | undefined {
  const topicId = offset < 0 ? undefined : image.topicByName(topic)?.id;
  return topicId === undefined ? undefined : sharePartitionOf(image, queue, topicId, partition);
}

function isTicketFinished(image: MetadataImage, job: TrackedJob): boolean {
  const progress = progressOf(image, job);
  return progress !== undefined && isFinished(progress, job.offset);
}
