/**
 * Commits offsets, one request at a time: a late answer or a retry of an old commit can never undo a newer
 * one.
 */

import { ERROR_CODE, errorFor, KafkaError } from '../../protocol/errors.ts';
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
import type { FetchPositions } from './fetch-positions.ts';
import type { PartitionOffset } from './options.ts';

export interface Commit extends TopicPartition {
  readonly topicId: string;
  readonly offset: number;
  readonly leaderEpoch: number;
  readonly metadata: string | null;
}

/** The member that commits, or `NO_MEMBER`. */
export interface CommitIdentity {
  readonly memberId: string;
  readonly epoch: number;
  readonly instanceId: string | null;
  /** Identifies one membership, from a join to its end. It is only compared. */
  readonly membership: object;
}

/** The positions of a consumer, and the member that may commit them now. */
export interface Consumed {
  readonly groupId: string;
  readonly identity: CommitIdentity;
  readonly commits: readonly Commit[];
}

/** A commit that waits for its turn. */
interface Waiting {
  readonly madeIn: object | undefined;
  /** The number of times that the cluster had been restored or replaced by then. */
  readonly resets: number;
  readonly isNamed: boolean;
  /** The partitions that it is for, once their topic ids are known. */
  partitions?: string;
  outcome?: Promise<void>;
}

/** Used by an administrator, and by a consumer that does not subscribe (`assign`). */
export const NO_MEMBER: CommitIdentity = { memberId: '', epoch: -1, instanceId: null, membership: {} };

/**
 * Turns offsets by topic names into commits by topic ids. A topic that the consumer reads (`positions`) keeps
 * its id, although another topic may have the name by now.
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
  readonly #waiting: Waiting[] = [];

  constructor(cluster: Cluster, group: string, identity: () => CommitIdentity | undefined) {
    this.#cluster = cluster;
    this.#group = group;
    this.#identity = identity;
  }

  /**
   * Commits after all earlier commits, and retries until the deadline (monotonic). If a later commit for the
   * same partitions is waiting by then, only that one is sent, and it settles both: commits may come faster
   * than they are answered. A deleted topic is an error only if the application named it (`isNamed`), and if
   * no new topic has taken its name: then the consumer goes on with that one.
   */
  commit(
    commits: readonly Commit[] | Promise<readonly Commit[]>,
    deadlineMs: number,
    isNamed: boolean,
  ): Promise<void> {
    const { resets } = this.#cluster.metadata.history;
    const mine: Waiting = { madeIn: this.#identity()?.membership, resets, isNamed };
    this.#waiting.push(mine);
    const turn = this.#inTurn(mine, this.#last, commits, deadlineMs);
    this.#last = turn.catch(() => {});
    mine.outcome = turn.then((newer) => newer?.outcome);
    return mine.outcome;
  }

  /** Resolves once every commit so far has been answered or given up. */
  get settled(): Promise<unknown> {
    return this.#last;
  }

  /** Returns the later commit that replaces this one, if there is one. */
  async #inTurn(
    mine: Waiting,
    before: Promise<unknown>,
    commits: readonly Commit[] | Promise<readonly Commit[]>,
    deadlineMs: number,
  ): Promise<Waiting | undefined> {
    const found = await Promise.resolve(commits)
      .then((known) => {
        mine.partitions = known.map(({ topicId, partition }) => keyOf(topicId, partition)).join();
        return known;
      })
      .finally(() => before)
      .finally(() => this.#waiting.shift());
    const newer = this.#waiting.findLast(
      ({ partitions, madeIn, isNamed }) =>
        partitions === mine.partitions && madeIn === mine.madeIn && isNamed === mine.isNamed,
    );
    if (newer !== undefined || found.length === 0) return newer;
    await retryChange(this.#cluster, deadlineMs, undefined, () => this.#send(found, mine));
    return undefined;
  }

  async #send(commits: readonly Commit[], { madeIn, resets, isNamed }: Waiting): Promise<void> {
    if (resets !== this.#cluster.metadata.history.resets)
      throw new ClientError(
        'COMMIT_FAILED',
        'the cluster was restored or replaced since these records were read',
      );
    // Read anew at each attempt: the member's epoch may have been raised meanwhile (STALE_MEMBER_EPOCH).
    const identity = this.#identity();
    // The partitions that it owned before it joined again may belong to another member, which may have
    // committed more.
    if (identity === undefined || identity.membership !== madeIn) {
      throw notMemberError(this.#group);
    }
    const response = await this.#cluster.coordinators.send(
      this.#group,
      OffsetCommit,
      this.#requestOf(commits, identity),
      errorOf,
    );
    const isMissed = (topicId: string) => isNamed && !this.#isMadeAgain(topicId, commits);
    const refused = refusedIn(response, isMissed);
    if (refused === undefined) return;
    const error = errorFor(refused.errorCode);
    if (!mustRejoin(error)) throw explained(error, commits, refused);
    const message = `group ${this.#group} has gone on without this member: ${error.message}`;
    throw new ClientError('COMMIT_FAILED', message, { cause: error });
  }

  #isMadeAgain(topicId: string, commits: readonly Commit[]): boolean {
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
  new ClientError('COMMIT_FAILED', `this consumer is not (yet, or any more) in group ${group}`);

interface Refused {
  readonly topicId: string;
  readonly partitionIndex: number;
  readonly errorCode: number;
}

/**
 * The first partition whose offset was refused. The coordinator knows every topic there is, so an unknown one was
 * deleted, and usually needs no offsets any more.
 */
function refusedIn(
  { topics }: OffsetCommitResponse,
  isMissed: (topicId: string) => boolean,
): Refused | undefined {
  const isError = ({ errorCode, topicId }: Refused) =>
    errorCode !== ERROR_CODE.NONE && (errorCode !== ERROR_CODE.UNKNOWN_TOPIC_ID || isMissed(topicId));
  return topics
    .flatMap(({ topicId, partitions }) => partitions.map((partition) => ({ topicId, ...partition })))
    .find(isError);
}

const errorOf = (response: OffsetCommitResponse): number =>
  refusedIn(response, () => false)?.errorCode ?? ERROR_CODE.NONE;

function explained({ code, message }: KafkaError, commits: readonly Commit[], refused: Refused): KafkaError {
  const { topicId, partitionIndex } = refused;
  const topic = commits.find((commit) => commit.topicId === topicId)?.topic;
  const why = code === 'UNKNOWN_TOPIC_ID' ? 'the topic was deleted' : message;
  return new KafkaError(code, `the offset of ${topic}-${partitionIndex} was refused: ${why}`);
}
