/**
 * Resolves fetch positions with OffsetFetch, ListOffsets and OffsetForLeaderEpoch requests, and passes the
 * results to `FetchPositions`.
 */

import { errorIn, failureIn } from '../../protocol/access/denials.ts';
import { ERROR_CODE, KafkaError } from '../../protocol/errors/errors.ts';
import { ListOffsets } from '../../protocol/messages/list-offsets.ts';
import { OffsetFetch, type OffsetFetchResponse } from '../../protocol/messages/offset-fetch.ts';
import { OffsetForLeaderEpoch } from '../../protocol/messages/offset-for-leader-epoch.ts';
import { listOffsetsRequest } from '../../protocol/reading/read-requests.ts';
import type { OffsetGap } from '../../protocol/recovery/offset-gaps.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { formerEndOf } from '../cluster/lineage.ts';
import type { PartitionMetadata } from '../cluster/metadata-cache.ts';
import { addTo } from '../grouping.ts';
import type { FetchPositions } from './fetch-positions.ts';
import type { OffsetAndEpoch } from './ledger.ts';
import { type ConsumerSettings, ISOLATION } from './options.ts';
import type { PartitionState } from './partition-state.ts';
import { retryOrFail } from './position-retry.ts';
import type { ConsumerTelemetry } from './stats.ts';

/** ListOffsets' special timestamps. */
export const LATEST_TIMESTAMP = -1;
export const EARLIEST_TIMESTAMP = -2;
export const MAX_TIMESTAMP = -3;

const CONSUMER_REPLICA = -1;

export class OffsetResolver {
  readonly #cluster: Cluster;
  readonly #positions: FetchPositions;
  readonly #telemetry: ConsumerTelemetry;
  readonly #settings: ConsumerSettings;
  readonly #member: () => { readonly memberId: string; readonly epoch: number } | undefined;
  readonly #onChange: () => void;

  constructor(
    cluster: Cluster,
    positions: FetchPositions,
    telemetry: ConsumerTelemetry,
    settings: ConsumerSettings,
    member: () => { readonly memberId: string; readonly epoch: number } | undefined,
    onChange: () => void,
  ) {
    this.#cluster = cluster;
    this.#positions = positions;
    this.#telemetry = telemetry;
    this.#settings = settings;
    this.#member = member;
    this.#onChange = onChange;
  }

  /** Sends the lookups that are due. Returns the time (monotonic) at which the next backoff expires. */
  pump(nowMs: number): number {
    let wakeAtMs = Number.POSITIVE_INFINITY;
    const uncommitted: PartitionState[] = [];
    for (const state of this.#positions.all()) {
      if (state.busy || state.suspended || state.phase === 'fetching' || state.phase === 'failed') continue;
      if (nowMs < state.retryAtMs) wakeAtMs = Math.min(wakeAtMs, state.retryAtMs);
      else if (this.#cluster.metadata.partitionById(state) === undefined) this.#cluster.requestUpdate();
      else if (state.phase === 'committed') uncommitted.push(state);
      else this.#applyLookup(state, this.#lookUpAtLeader(state));
    }
    if (uncommitted.length > 0) this.#lookUpCommitted(uncommitted);
    return wakeAtMs;
  }

  #lookUpCommitted(states: readonly PartitionState[]): void {
    const { group } = this.#settings;
    const fetched =
      group === undefined
        ? Promise.resolve(new Map<string, OffsetAndEpoch>())
        : fetchCommitted(this.#cluster, group, states, this.#member());
    for (const state of states) {
      this.#applyLookup(
        state,
        fetched.then(async (committed) => {
          const found = committed.get(`${state.topicId}:${state.partition}`);
          if (!found && state.formerTopicId) {
            const end = await formerEndOf(this.#cluster, state);
            if (end !== undefined) return () => this.#positions.onRestoredEnd(state, end);
          }
          return () => this.#positions.onCommitted(state, found ?? { offset: -1, leaderEpoch: -1 });
        }),
      );
    }
  }

  /** Applies the result of a lookup when it arrives, unless a seek or reset has made it obsolete. */
  #applyLookup(state: PartitionState, result: Promise<() => void>): void {
    const { generation } = state;
    state.busy = true;
    state.requestEpoch = this.#cluster.metadata.partitionById(state)?.leaderEpoch ?? -1;
    result
      .then(
        (apply) => {
          if (state.generation !== generation) return;
          state.busy = false;
          apply();
        },
        (error: Error) => {
          if (state.generation === generation)
            retryOrFail(this.#cluster, this.#settings, this.#positions, this.#telemetry, state, error);
        },
      )
      .finally(this.#onChange);
  }

  async #lookUpAtLeader(state: PartitionState): Promise<() => void> {
    const partition = this.#cluster.metadata.partitionById(state);
    if (partition?.leaderId === undefined) throw new KafkaError('LEADER_NOT_AVAILABLE');
    if (state.phase === 'validating') {
      const end = await fetchEpochEnd(this.#cluster, state.topic, partition, state.fetch.leaderEpoch);
      return () => this.#positions.onEpochEnd(state, end, partition.leaderEpoch);
    }
    if (state.phase === 'restored') {
      const endOffset = await this.#restoredEnd(state, partition);
      return () => this.#positions.onRestoredEnd(state, endOffset);
    }
    const { offset } = await listOffset(
      this.#cluster,
      state.topic,
      partition,
      this.#timestampOf(state),
      this.#settings.isolationLevel,
    );
    return () => this.#positions.onListed(state, offset);
  }

  /**
   * Returns the offset at which a partition's records from a restored backup end. The log end offset is not
   * enough, because producers may have appended records since the restore, even with the same leader epochs.
   * Those records are recognized by timestamps later than any that this consumer has read.
   */
  async #restoredEnd(state: PartitionState, partition: PartitionMetadata): Promise<number> {
    const { topic, newestTimestamp, fetchedWallMs } = state;
    const list = async (timestamp: number) =>
      (await listOffset(this.#cluster, topic, partition, timestamp, this.#settings.isolationLevel)).offset;
    const endOffset = await list(LATEST_TIMESTAMP);
    const sinceMs = newestTimestamp >= 0 ? newestTimestamp + 1 : fetchedWallMs;
    const firstNew = sinceMs < 0 ? -1 : await list(sinceMs);
    return firstNew < 0 ? endOffset : Math.min(firstNew, endOffset);
  }

  #timestampOf({ phase, insteadOfLatest, seekTimestamp }: PartitionState): number {
    if (phase === 'latest') return LATEST_TIMESTAMP;
    if (phase === 'earliest') return EARLIEST_TIMESTAMP;
    if (seekTimestamp !== undefined) return seekTimestamp;
    if (this.#settings.reset.strategy === 'latest' && typeof insteadOfLatest === 'number')
      return insteadOfLatest;
    return Math.max(0, this.#cluster.runtime.clock.wallMs() - this.#settings.reset.durationMs);
  }
}

/** Sends OffsetForLeaderEpoch for one partition to its leader, and returns where `epoch` ends. */
export async function fetchEpochEnd(
  cluster: Cluster,
  topic: string,
  { partition, leaderId = -1, leaderEpoch }: PartitionMetadata,
  epoch: number,
): Promise<OffsetAndEpoch> {
  const response = await cluster.send(leaderId, OffsetForLeaderEpoch, {
    replicaId: CONSUMER_REPLICA,
    topics: [
      {
        topic,
        partitions: [{ partition, currentLeaderEpoch: leaderEpoch, leaderEpoch: epoch }],
      },
    ],
  });
  const result = response.topics[0]?.partitions[0];
  if (result === undefined) throw new KafkaError('UNKNOWN_TOPIC_OR_PARTITION');
  if (result.errorCode !== ERROR_CODE.NONE) throw errorIn(result);
  return { offset: result.endOffset, leaderEpoch: result.leaderEpoch };
}

/** Sends ListOffsets for one partition to its leader. */
export async function listOffset(
  cluster: Cluster,
  topic: string,
  { partition, leaderId, leaderEpoch }: Pick<PartitionMetadata, 'partition' | 'leaderId' | 'leaderEpoch'>,
  timestamp: number,
  isolationLevel: number = ISOLATION.read_uncommitted,
): Promise<OffsetAndEpoch & { readonly timestamp: number; readonly gaps?: readonly OffsetGap[] }> {
  if (leaderId === undefined) throw new KafkaError('LEADER_NOT_AVAILABLE');
  const request = listOffsetsRequest(topic, [{ partition, leaderEpoch }], timestamp, isolationLevel);
  const response = await cluster.send(leaderId, ListOffsets, request);
  const result = response.topics[0]?.partitions[0];
  if (result === undefined) throw new KafkaError('UNKNOWN_TOPIC_OR_PARTITION');
  if (result.errorCode !== ERROR_CODE.NONE) throw errorIn(result);
  const { offset, gaps } = result;
  return { offset, leaderEpoch: result.leaderEpoch, timestamp: result.timestamp, ...(gaps && { gaps }) };
}

/**
 * Returns a group's committed offsets by `topicId:partition`, without partitions that have none. It returns
 * all of them if `partitions` is null.
 */
export async function fetchCommitted(
  cluster: Cluster,
  group: string,
  partitions: readonly { readonly topicId: string; readonly partition: number }[] | null,
  member?: { readonly memberId: string; readonly epoch: number },
  requireStable = true,
): Promise<Map<string, OffsetAndEpoch & { readonly metadata: string | null }>> {
  const topics = partitions === null ? null : new Map<string, number[]>();
  for (const { topicId, partition } of partitions ?? []) {
    if (topics !== null) addTo(topics, topicId, partition);
  }
  const response = await cluster.coordinators.send(
    group,
    OffsetFetch,
    {
      groups: [
        {
          groupId: group,
          memberId: member?.memberId ?? null,
          memberEpoch: member?.epoch ?? -1,
          topics: topics && [...topics].map(([topicId, partitionIndexes]) => ({ topicId, partitionIndexes })),
        },
      ],
      requireStable,
    },
    errorOfOffsetFetch,
  );
  const errorCode = errorOfOffsetFetch(response);
  if (errorCode !== ERROR_CODE.NONE) throw errorIn(failureIn(response, errorCode));
  const committed = new Map<string, OffsetAndEpoch & { readonly metadata: string | null }>();
  for (const topic of response.groups[0]?.topics ?? []) {
    for (const { partitionIndex, committedOffset, committedLeaderEpoch, metadata } of topic.partitions) {
      if (committedOffset < 0) continue;
      committed.set(`${topic.topicId}:${partitionIndex}`, {
        offset: committedOffset,
        leaderEpoch: committedLeaderEpoch,
        metadata,
      });
    }
  }
  return committed;
}

function errorOfOffsetFetch({ groups }: OffsetFetchResponse): number {
  const [group] = groups;
  if (group === undefined) return ERROR_CODE.COORDINATOR_NOT_AVAILABLE;
  if (group.errorCode !== ERROR_CODE.NONE) return group.errorCode;
  // Ignore deleted topics, so that they do not block the lookup for other topics.
  const isError = (code: number) => code !== ERROR_CODE.NONE && code !== ERROR_CODE.UNKNOWN_TOPIC_ID;
  const results = group.topics.flatMap(({ partitions }) => partitions);
  return results.find(({ errorCode }) => isError(errorCode))?.errorCode ?? ERROR_CODE.NONE;
}
