/**
 * Lets retention free the disk of a full follower. A follower deletes only what its leader has deleted, and normally
 * learns that from its fetches. While its disk is full it does not fetch, so it asks the leader for the log start.
 */

import type { Logger, Timer, Timers } from '../../platform/ports.ts';
import { ERROR_CODE } from '../../protocol/errors/errors.ts';
import type { ListOffsetsRequest, ListOffsetsResponse } from '../../protocol/messages/list-offsets.ts';
import { listOffsetsRequest } from '../../protocol/reading/read-requests.ts';
import type { PartitionFollower } from '../../storage/replication/partition-follower.ts';
import type { ReplicaManager } from '../../storage/replication/replica-manager.ts';
import type { NodeService } from '../node-service.ts';

const INTERVAL_MS = 2_000;
/** The timestamp with which ListOffsets returns the log start. */
const EARLIEST_TIMESTAMP = -2;

export interface FullFollowersOptions {
  readonly timers: Timers;
  readonly logger: Logger;
  readonly replicas: Pick<ReplicaManager, 'partitions'>;
  /** Frees the segments that the new log starts cover only in part. */
  checkRetention(): void;
  listOffsets(leaderId: number, request: ListOffsetsRequest): Promise<ListOffsetsResponse>;
}

/** The followers of one leader, by topic name and partition. */
type Followers = Map<string, Map<number, PartitionFollower>>;

export class FullFollowers implements NodeService {
  readonly #options: FullFollowersOptions;
  /** The leaders to which a request is in flight. */
  readonly #asked = new Set<number>();
  #timer: Timer | undefined;

  constructor(options: FullFollowersOptions) {
    this.#options = options;
  }

  start(): void {
    this.#timer = this.#options.timers.set(INTERVAL_MS, () => {
      this.start();
      for (const [leaderId, followers] of this.#byLeader()) void this.#follow(leaderId, followers);
    });
  }

  close(): void {
    if (this.#timer) this.#options.timers.clear(this.#timer);
  }

  #byLeader(): Map<number, Followers> {
    const byLeader = new Map<number, Followers>();
    for (const { followed, log, assignment } of this.#options.replicas.partitions()) {
      if (!followed || log?.hasRoom !== false || this.#asked.has(assignment.leader)) continue;
      const followers: Followers = byLeader.get(assignment.leader) ?? new Map();
      const ofTopic = followers.get(assignment.topicName) ?? new Map<number, PartitionFollower>();
      followers.set(assignment.topicName, ofTopic.set(followed.partition, followed));
      byLeader.set(assignment.leader, followers);
    }
    return byLeader;
  }

  async #follow(leaderId: number, followers: Followers): Promise<void> {
    const { listOffsets, logger } = this.#options;
    const topics = [...followers].flatMap(([name, ofTopic]) => {
      const of = Array.from(ofTopic, ([partition, { core }]) => ({
        partition,
        leaderEpoch: core.leaderEpoch,
      }));
      return listOffsetsRequest(name, of, EARLIEST_TIMESTAMP, 0).topics;
    });
    this.#asked.add(leaderId);
    const response = await listOffsets(leaderId, { replicaId: -1, isolationLevel: 0, topics }).catch(
      (error: unknown) => logger.debug({ leaderId, error }, 'Could not ask a leader for its log starts'),
    );
    let hasAdvanced = false;
    for (const { name, partitions } of response?.topics ?? [])
      for (const { partitionIndex, errorCode, offset } of partitions) {
        const followed = errorCode === ERROR_CODE.NONE ? followers.get(name)?.get(partitionIndex) : undefined;
        if (await followed?.followLogStart(offset)) hasAdvanced = true;
      }
    if (hasAdvanced) this.#options.checkRetention();
    this.#asked.delete(leaderId);
  }
}
