/** Commits offsets one request at a time, so that a delayed or retried commit cannot overwrite a newer one. */

import { errorIn } from '../../protocol/access/denials.ts';
import { ERROR_CODE, KafkaError } from '../../protocol/errors/errors.ts';
import {
  OffsetCommit,
  type OffsetCommitRequest,
  type OffsetCommitResponse,
} from '../../protocol/messages/offset-commit.ts';
import { retryChange } from '../admin/retry.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { ClientError, mustRejoin } from '../errors.ts';
import { addTo, topicsOf } from '../grouping.ts';
import { keyOf, type TopicPartition } from '../topic-partition.ts';
import { throwIfAborted } from '../waiting.ts';
import type { FetchPositions } from './fetch-positions.ts';
import type { PartitionOffset } from './options.ts';

export interface Commit extends TopicPartition {
  readonly topicId: string;
  readonly offset: number;
  readonly leaderEpoch: number;
  readonly metadata: string | null;
}

/** Identifies the group member in an offset commit. Commits from outside the group use `NO_MEMBER`. */
export interface CommitIdentity {
  readonly memberId: string;
  readonly epoch: number;
  readonly instanceId: string | null;
  /** An opaque token that changes each time the member rejoins. */
  readonly membership: object;
}

/** A consumer's positions and its group member identity, as needed for a transactional offset commit. */
export interface Consumed {
  readonly groupId: string;
  readonly identity: CommitIdentity;
  readonly commits: readonly Commit[];
  /** @internal Makes the commit fail if a topic has been recreated, instead of applying to the new topic. */
  readonly hasTopicIds?: boolean;
  /** @internal With `hasTopicIds`, omits the offsets of a deleted topic instead. Nobody can read its records again. */
  readonly omitsDeleted?: boolean;
}

/** A queued commit. */
interface QueuedCommit {
  readonly queuedMembership: object | undefined;
  /**
   * The number of cluster restores and replacements detected when the commit was queued. If it has changed
   * since then, the offsets refer to the old logs and the commit fails.
   */
  readonly resets: number;
  readonly isExplicit: boolean;
  /** Ends the retries. Such a commit replaces no earlier one, which would fail with it. */
  readonly signal: AbortSignal | undefined;
  /**
   * The commit's partitions as one string, used to find a newer queued commit for the same partitions. It is
   * set once their topic ids are known.
   */
  partitions?: string;
  commits?: readonly Commit[];
  outcome?: Promise<void>;
}

/** The identity for commits from outside the group: by the admin client, or by a consumer that uses `assign`. */
export const NO_MEMBER: CommitIdentity = { memberId: '', epoch: -1, instanceId: null, membership: {} };

/**
 * Resolves the topic names in `offsets` to topic ids. An assigned partition uses the id in `positions`, even
 * if its topic has since been recreated.
 */
export async function commitsOf(
  cluster: Cluster,
  offsets: readonly PartitionOffset[],
  deadlineMs: number,
  positions?: FetchPositions,
): Promise<Commit[]> {
  const commits: Commit[] = [];
  const ids = offsets.map((offset) => positions?.get(offset)?.topicId);
  const wrong = offsets.find(({ offset }) => !(offset >= 0));
  if (wrong) throw new KafkaError('INVALID_REQUEST', `commit: ${wrong.offset} is not an offset`);
  for (const [i, { topic, partition, offset, leaderEpoch = -1, metadata = null }] of offsets.entries()) {
    const topicId = ids[i] ?? (await cluster.topic(topic, deadlineMs)).topicId;
    commits.push({ topic, topicId, partition, offset, leaderEpoch, metadata });
  }
  return commits;
}

export class OffsetCommitter {
  readonly #cluster: Cluster;
  readonly #group: string;
  readonly #identity: () => CommitIdentity | undefined;
  #last: Promise<unknown> = Promise.resolve();
  readonly #waiting: QueuedCommit[] = [];

  constructor(cluster: Cluster, group: string, identity: () => CommitIdentity | undefined) {
    this.#cluster = cluster;
    this.#group = group;
    this.#identity = identity;
  }

  /**
   * Queues a commit and retries it until the deadline (monotonic). Queued commits for the same partitions are
   * coalesced: only the newest is sent, and its result settles all of them. A deleted topic is an error only
   * if the application passed explicit offsets (`isExplicit`) and the topic has not been recreated.
   */
  commit(
    commits: readonly Commit[] | Promise<readonly Commit[]>,
    deadlineMs: number,
    isExplicit: boolean,
    signal?: AbortSignal,
  ): Promise<void> {
    const { resets } = this.#cluster.metadata.history;
    const queued: QueuedCommit = {
      queuedMembership: this.#identity()?.membership,
      resets,
      isExplicit,
      signal,
    };
    this.#waiting.push(queued);
    const turn = this.#sendInOrder(queued, this.#last, commits, deadlineMs);
    this.#last = turn.catch(() => {});
    queued.outcome = turn.then((newer) => newer?.outcome);
    return queued.outcome;
  }

  /**
   * Sends the queued commits and then `last` at once, for a page that is being left. They follow the commit in flight on
   * its connection, which keeps them in order. Nothing is retried.
   */
  sendNow(last: readonly Commit[]): void {
    const identity = this.#identity();
    if (identity === undefined) return;
    const { coordinators, metadata } = this.#cluster;
    const isValid = ({ queuedMembership, resets, signal }: QueuedCommit) =>
      queuedMembership === identity.membership && resets === metadata.history.resets && !signal?.aborted;
    const sent = [...this.#waiting.filter(isValid).map(({ commits = [] }) => commits), last]
      .filter((commits) => commits.length > 0)
      .map((commits) => coordinators.sendNow(this.#group, OffsetCommit, this.#requestOf(commits, identity)));
    this.#last = Promise.all([this.#last, ...sent]);
  }

  /** Resolves once all queued commits have succeeded or failed. */
  get settled(): Promise<unknown> {
    return this.#last;
  }

  /**
   * Sends a queued commit after all earlier commits have settled. If a newer queued commit supersedes it,
   * sends nothing and returns the newer commit.
   */
  async #sendInOrder(
    queued: QueuedCommit,
    before: Promise<unknown>,
    commits: readonly Commit[] | Promise<readonly Commit[]>,
    deadlineMs: number,
  ): Promise<QueuedCommit | undefined> {
    const found = await Promise.resolve(commits)
      .then((known) => {
        queued.partitions = known.map(({ topicId, partition }) => keyOf(topicId, partition)).join();
        queued.commits = known;
        return known;
      })
      .finally(() => before)
      .finally(() => this.#waiting.shift());
    const newer = this.#waiting.findLast(
      ({ partitions, queuedMembership, isExplicit, signal }) =>
        !signal &&
        partitions === queued.partitions &&
        queuedMembership === queued.queuedMembership &&
        isExplicit === queued.isExplicit,
    );
    if (newer !== undefined || found.length === 0) return newer;
    // The next commit must not overtake an attempt in flight, so the signal does not end the wait for one.
    await retryChange(this.#cluster, deadlineMs, undefined, () => {
      throwIfAborted(queued.signal);
      return this.#send(found, queued);
    });
    return undefined;
  }

  async #send(
    commits: readonly Commit[],
    { queuedMembership, resets, isExplicit, signal }: QueuedCommit,
  ): Promise<void> {
    if (resets !== this.#cluster.metadata.history.resets)
      throw new ClientError(
        'COMMIT_FAILED',
        'the cluster was restored or replaced since these records were read',
      );
    // Read the identity on every attempt, because the member epoch may have changed (STALE_MEMBER_EPOCH).
    const identity = this.#identity();
    // Fail the commit if the member has left or rejoined the group since it was queued. Another member may
    // have committed later offsets in between, and this commit would overwrite them.
    if (identity === undefined || identity.membership !== queuedMembership) {
      throw notMemberError(this.#group);
    }
    const response = await this.#cluster.coordinators.send(
      this.#group,
      OffsetCommit,
      this.#requestOf(commits, identity),
      errorOf,
      { isAbandoned: () => signal?.aborted === true },
    );
    const isRequired = (topicId: string) => isExplicit && !this.#isRecreated(topicId, commits);
    const rejection = firstRejection(response, isRequired);
    if (rejection === undefined) return;
    const error = errorIn(rejection);
    if (!mustRejoin(error)) throw commitError(error, commits, rejection);
    const message = `this consumer was removed from group ${this.#group}: ${error.message}`;
    throw new ClientError('COMMIT_FAILED', message, { cause: error });
  }

  #isRecreated(topicId: string, commits: readonly Commit[]): boolean {
    const name = commits.find((commit) => commit.topicId === topicId)?.topic;
    const present = name === undefined ? undefined : this.#cluster.metadata.topic(name);
    return present !== undefined && present.topicId !== topicId;
  }

  #requestOf(
    commits: readonly Commit[],
    { memberId, epoch, instanceId }: CommitIdentity,
  ): OffsetCommitRequest {
    const topics = new Map<string, OffsetCommitRequest['topics'][number]['partitions']>();
    for (const { topicId, partition, offset, leaderEpoch, metadata } of commits) {
      addTo(topics, topicId, {
        partitionIndex: partition,
        committedOffset: offset,
        committedLeaderEpoch: leaderEpoch,
        committedMetadata: metadata,
      });
    }
    return {
      groupId: this.#group,
      generationIdOrMemberEpoch: epoch,
      memberId,
      groupInstanceId: instanceId,
      topics: topicsOf(topics),
    };
  }
}

export const notMemberError = (group: string): ClientError =>
  new ClientError('COMMIT_FAILED', `this consumer is not currently a member of group ${group}`);

interface Rejection {
  readonly topicId: string;
  readonly partitionIndex: number;
  readonly errorCode: number;
}

/**
 * Returns the first partition whose commit was rejected. UNKNOWN_TOPIC_ID means that the topic was deleted,
 * and counts as an error only if `isRequired` returns true.
 */
function firstRejection(
  { topics }: OffsetCommitResponse,
  isRequired: (topicId: string) => boolean,
): Rejection | undefined {
  const isError = ({ errorCode, topicId }: Rejection) =>
    errorCode !== ERROR_CODE.NONE && (errorCode !== ERROR_CODE.UNKNOWN_TOPIC_ID || isRequired(topicId));
  return topics
    .flatMap(({ topicId, partitions }) => partitions.map((partition) => ({ topicId, ...partition })))
    .find(isError);
}

const errorOf = (response: OffsetCommitResponse): number =>
  firstRejection(response, () => false)?.errorCode ?? ERROR_CODE.NONE;

function commitError(
  { code, message }: KafkaError,
  commits: readonly Commit[],
  rejection: Rejection,
): KafkaError {
  const { topicId, partitionIndex } = rejection;
  const topic = commits.find((commit) => commit.topicId === topicId)?.topic;
  const why = code === 'UNKNOWN_TOPIC_ID' ? 'the topic was deleted' : message;
  return new KafkaError(code, `the offset commit for ${topic}-${partitionIndex} was rejected: ${why}`);
}
