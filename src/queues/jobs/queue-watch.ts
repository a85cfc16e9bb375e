/**
 * Finds in the cluster's metadata what nobody reports to a job's owner: a worker that is gone, an acknowledgement by
 * a consumer that knows nothing of tracking, and a deleted topic. Pure: the shell supplies the image and the time.
 */

import { shareConfigOf } from '../../cluster/metadata/group-settings.ts';
import type { MetadataImage } from '../../cluster/metadata/image.ts';
import { hasLeases, sharePartitionOf } from '../../cluster/metadata/sections/share-state.ts';
import {
  isFinished,
  overlapping,
  RANGE_STATE,
  type ShareProgress,
} from '../../cluster/metadata/share-ranges.ts';
import { FEATURE_LEVEL } from '../../protocol/feature-levels.ts';
import { LEASE_GRACE_MS } from '../../protocol/messages/share-acknowledge.ts';
import type { JobRules } from './job-machine.ts';
import type { JobTable } from './job-table.ts';
import type { TrackedJob } from './tracked-job.ts';

/** The numbers of jobs that one tick examines, that it changes, and whose tickets it rejects. */
const TICK_WORK = { examine: 20_000, change: 10_000, reject: 50 };
const REJECTION_INTERVAL_MS_MIN = 2_000;

export class QueueWatch {
  readonly #table: JobTable;
  readonly #rules: JobRules;
  /** The ids of the topics that jobs are written to, by name, as this leader last saw them. */
  readonly #targetIds = new Map<string, string>();
  /** The jobs whose ticket was deleted with its topic, until they are cancelled. */
  readonly #orphans = new Set<TrackedJob>();
  /** For each queue, the last pass over the jobs in which it had other consumers than our workers, or no state. */
  readonly #unreportedInPass = new Map<string, number>();
  #queues: { readonly targets?: readonly string[]; readonly names: readonly string[] } = { names: [] };
  #pass = 0;
  #cursor: Iterator<TrackedJob> | undefined;
  #nextDead: TrackedJob | undefined;
  #topics: MetadataImage['topics'] | undefined;
  #groups: MetadataImage['groups'] | undefined;

  constructor(table: JobTable, rules: JobRules) {
    this.#table = table;
    this.#rules = rules;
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

  /** The table must reflect the whole log. `moving` has the tokens of the tickets that open transactions move. */
  tick(image: MetadataImage, targets: readonly string[], moving: ReadonlySet<string> | undefined): void {
    const table = this.#table;
    this.#noteConsumers(image, targets);
    let changes = 0;
    for (const job of this.#orphans) {
      if (changes++ === TICK_WORK.change) break;
      this.#orphans.delete(job);
      if (!job.isFinished && job.offset < 0 && !job.unsent)
        table.onRemoved(job, `the topic ${job.topic} was deleted`);
    }
    const lost = [...table.store.lists.running.walk()].filter((job) => this.#isLeaseLost(image, job));
    for (const job of lost) {
      if (job.state !== 'running' || moving?.has(job.token)) continue;
      // The worker has committed its transaction, and has died before it could report the result.
      if (isTicketFinished(image, job)) table.onAcknowledged(job);
      else table.onLeaseLost(job);
    }
    this.#examineUnfinished(image, moving);
    this.#examineDead(image);
  }

  /** A worker that has left its group gets the time in which it could still reclaim its locks. */
  #isLeaseLost(image: MetadataImage, { queue, lease, renewedAtMs }: TrackedJob): boolean {
    const silentMs = this.#rules.monotonicMs() - renewedAtMs;
    if (silentMs < Math.min(LEASE_GRACE_MS, shareConfigOf(image, queue).lockDurationMs)) return false;
    const members = image.groups.get(queue)?.members;
    const hasLeft = lease ? !members?.has(lease.slice(0, lease.lastIndexOf(' '))) : !members?.size;
    return hasLeft || silentMs >= shareConfigOf(image, queue).lockDurationMs;
  }

  #examineUnfinished(image: MetadataImage, moving: ReadonlySet<string> | undefined): void {
    const table = this.#table;
    const nowMs = this.#rules.nowMs();
    const migrates = this.#rules.hasRecords();
    this.#cursor ??= table.store.unfinished.values();
    for (let [count, changes] = [0, 0]; count < TICK_WORK.examine && changes < TICK_WORK.change; count++) {
      const { done, value: job } = this.#cursor.next();
      if (done) {
        this.#cursor = undefined;
        this.#pass++;
        return;
      }
      if (job.state !== 'running' && !moving?.has(job.token) && isTicketFinished(image, job))
        this.#onTicketFinished(job);
      // A job that was promoted in its key's order has no due time. It stays delayed, so that this can be repeated.
      else if (job.state === 'delayed' && !job.unsent && job.dueAt !== undefined && job.dueAt <= nowMs)
        table.onDue(job);
      else if (migrates && job.content && !job.isContentStored) table.rewrite(job);
      else continue;
      changes++;
    }
  }

  /** Our workers report before they acknowledge, except in a transaction. So without other consumers, nobody ran it. */
  #onTicketFinished(job: TrackedJob): void {
    const hasOthers = this.#pass <= (this.#unreportedInPass.get(job.queue) ?? 0) + 1;
    if (hasOthers || job.attempts > job.earlierAttempts || job.lease !== undefined)
      this.#table.onAcknowledged(job);
    else this.#table.onRemoved(job, `retention or an offset reset has removed the job from ${job.topic}`);
  }

  #examineDead(image: MetadataImage): void {
    const nowMs = this.#rules.nowMs();
    const first = this.#nextDead?.listedAs === 'failed' ? this.#nextDead : undefined;
    const gone: TrackedJob[] = [];
    let [count, rejections] = [0, 0];
    this.#nextDead = undefined;
    for (const job of this.#table.store.lists.failed.walk(false, first)) {
      if (count++ === TICK_WORK.change || rejections === TICK_WORK.reject) {
        this.#nextDead = job;
        break;
      }
      const retentionMs = job.isDead ? (image.topicByName(`dlq.${job.queue}`)?.config.retentionMs ?? -1) : -1;
      if (retentionMs >= 0 && !job.unsent && job.listedAtMs + retentionMs <= nowMs) gone.push(job);
      else if (this.#isTicketAbandoned(image, job, nowMs)) {
        this.#table.onTicketAbandoned(job);
        rejections++;
      }
    }
    for (const job of gone) this.#table.onLetterGone(job);
  }

  /** The interval grows with the age of the failure, because the ticket may no longer exist. */
  #isTicketAbandoned(image: MetadataImage, job: TrackedJob, nowMs: number): boolean {
    if (!job.isDead || image.featureLevel < FEATURE_LEVEL.ticketRejection) return false;
    const intervalMs = Math.max(REJECTION_INTERVAL_MS_MIN, (nowMs - job.listedAtMs) / 8);
    const isRecent = job.renewedAtMs !== 0 && this.#rules.monotonicMs() - job.renewedAtMs < intervalMs;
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
      let hasOthers = !image.shareStates.has(name);
      for (const member of image.groups.get(name)?.members.values() ?? []) hasOthers ||= !hasLeases(member);
      if (hasOthers) this.#unreportedInPass.set(name, this.#pass);
    }
  }

  /** Forgets the positions in the topic, because they would name other jobs in a new topic of that name. */
  #onTopicDeleted(topic: string): void {
    const { store } = this.#table;
    for (const job of store.unfinished) {
      if (job.topic !== topic || job.unsent || job.isHeld || job.state === 'waiting-children') continue;
      job.partition = -1;
      job.offset = -1;
      if (store.hasId(job)) this.#orphans.add(job);
    }
    for (const job of [...store.lists.failed.walk()])
      if (job.isDead && !job.unsent && topic === `dlq.${job.queue}`) this.#table.onLetterGone(job);
  }
}

function progressOf(
  image: MetadataImage,
  { queue, topic, partition, offset }: TrackedJob,
): ShareProgress | undefined {
  const topicId = offset < 0 ? undefined : image.topicByName(topic)?.id;
  return topicId === undefined ? undefined : sharePartitionOf(image, queue, topicId, partition);
}

function isTicketFinished(image: MetadataImage, job: TrackedJob): boolean {
  const progress = progressOf(image, job);
  return progress !== undefined && isFinished(progress, job.offset);
}
