/**
 * The part of the group coordinator that serves share groups: heartbeats, the leaders' writes and the admin APIs.
 * The decisions are pure functions in this directory. This shell responds once their records are committed.
 */

import type { GroupCoordinator, GroupHost } from '../../core/cluster/coordinator/coordinator.ts';
import type { ClientInfo } from '../../core/cluster/coordinator/decision.ts';
import type { GroupLog } from '../../core/cluster/coordinator/group-log.ts';
import { checkLevel } from '../../core/cluster/coordinator/validate.ts';
import { type MetadataImage, NO_LEADER, type PartitionImage } from '../../core/cluster/metadata/image.ts';
import type { Clock, Logger } from '../../core/platform/ports.ts';
import { jobTimeMs } from '../../core/platform/time/job-time.ts';
import type { RequestOf, ResponseOf } from '../../core/protocol/api.ts';
import { ERROR_CODE, KafkaError } from '../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../core/protocol/feature-levels.ts';
import type { ListOffsetsRequest, ListOffsetsResponse } from '../../core/protocol/messages/list-offsets.ts';
import { AlterShareGroupOffsets } from '../protocol/messages/alter-share-group-offsets.ts';
import { DeleteShareGroupOffsets } from '../protocol/messages/delete-share-group-offsets.ts';
import { DescribeShareGroupOffsets } from '../protocol/messages/describe-share-group-offsets.ts';
import { ShareGroupDescribe } from '../protocol/messages/share-group-describe.ts';
import { ShareGroupHeartbeat } from '../protocol/messages/share-group-heartbeat.ts';
import { WriteShareState } from '../protocol/messages/write-share-state.ts';
import { describeShareGroup, describeShareOffsets, startedPartitions } from './describe.ts';
import { Limiter } from './limiter.ts';
import { alterShareOffsets, createSharePartitions, deleteShareOffsets } from './offsets.ts';
import { ShareGroups } from './share-groups.ts';
import { inEntries, StateWrites } from './state-writes.ts';

type Handles<A> = (request: RequestOf<A>) => Promise<ResponseOf<A>>;

/** Sends ListOffsets to a partition leader. Rejects if there is no response within the timeout. */
type ListOffsetsAt = (
  leaderId: number,
  request: ListOffsetsRequest,
  timeoutMs: number,
) => Promise<ListOffsetsResponse>;

interface ShareCoordinatorOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly groups: GroupCoordinator;
  /** Queries partition leaders. Without it, the lags of share groups are reported as unknown. */
  readonly listOffsets?: ListOffsetsAt;
}

/** The lag of a partition is reported as unknown if its leader takes longer than this. */
const LIST_OFFSETS_TIMEOUT_MS = 2_000;
/** The special timestamps of ListOffsets. */
const LATEST = -1;
const EARLIEST = -2;

/** Unless this node is the active controller, every request fails with NOT_COORDINATOR. */
export class ShareCoordinator {
  readonly #options: ShareCoordinatorOptions;
  readonly #host: GroupHost<ShareGroups>;

  constructor(options: ShareCoordinatorOptions) {
    this.#options = options;
    this.#host = options.groups.addKind((limits) => new ShareGroups(limits));
  }

  /** Handles ShareGroupHeartbeat. */
  heartbeat(
    request: RequestOf<typeof ShareGroupHeartbeat>,
    client: ClientInfo,
  ): Promise<ResponseOf<typeof ShareGroupHeartbeat>> {
    return this.#host.heartbeat(ShareGroupHeartbeat, request, (image, now) =>
      this.#host.sessions.heartbeat(image, request, client, now),
    );
  }

  /** Handles WriteShareState. A request becomes one log entry unless it is very large. */
  readonly write: Handles<typeof WriteShareState> = (request) =>
    this.#host
      .handle(WriteShareState, request, ({ log }) => this.#write(log, request))
      .catch((error: unknown) => {
        if (!(error instanceof KafkaError)) throw error;
        return { errorCode: error.errorCode, index: -1, partitions: [], permits: [] };
      });

  async #write(
    log: GroupLog,
    request: RequestOf<typeof WriteShareState>,
  ): Promise<ResponseOf<typeof WriteShareState>> {
    const { clock } = this.#options;
    const { limits } = this.#host;
    for (const { groupId, topicId } of request.creations ?? [])
      await log.append([groupId], createSharePartitions(log.image(), groupId, topicId, limits));
    let grants: Pick<ResponseOf<typeof WriteShareState>, 'owners' | 'permits'> = { permits: [] };
    const partitions: ResponseOf<typeof WriteShareState>['partitions'] = [];
    let index = -1;
    for (const writes of inEntries(request.partitions)) {
      const limiter = new Limiter(log.image(), Math.floor(jobTimeMs(clock)));
      if (index < 0)
        grants = {
          owners: (request.owners ?? []).map((owner) => limiter.writeOwner(owner)),
          permits: (request.permits ?? []).map(({ groupId, count }) =>
            limiter.grantPermits(groupId, 'partitions', count),
          ),
        };
      const entry = new StateWrites(log.image(), clock.wallMs(), limiter);
      for (const write of writes) partitions.push(entry.add(write));
      // Even an empty entry is committed, so that no leader is fenced by a change that is later discarded.
      index = await log.appendEntry([...limiter.records(), ...entry.records]);
    }
    return { errorCode: ERROR_CODE.NONE, index, partitions, ...grants };
  }

  /** Handles ShareGroupDescribe. */
  readonly describe: Handles<typeof ShareGroupDescribe> = (request) =>
    this.#host.handle(ShareGroupDescribe, request, async ({ log }) => {
      const image = await log.read();
      return { throttleTimeMs: 0, groups: request.groupIds.map((id) => describeShareGroup(image, id)) };
    });

  /** Handles DescribeShareGroupOffsets. The lags need the current offsets from the partition leaders (KIP-1226). */
  readonly describeOffsets: Handles<typeof DescribeShareGroupOffsets> = (request) =>
    this.#host.handle(DescribeShareGroupOffsets, request, async ({ log }) => {
      const image = await log.read();
      const partitions = [...new Set(request.groups.flatMap((group) => startedPartitions(image, group)))];
      const [starts, ends] = await Promise.all([
        this.#listOffsets(image, partitions, EARLIEST),
        this.#listOffsets(image, partitions, LATEST),
      ]);
      const groups = request.groups.map((group) => describeShareOffsets(image, group, { starts, ends }));
      return { throttleTimeMs: 0, groups };
    });

  /**
   * Handles AlterShareGroupOffsets.
   * @param owner The principal whose limit on groups applies if the group is new
   */
  alterOffsets(
    request: RequestOf<typeof AlterShareGroupOffsets>,
    owner: string | null,
  ): Promise<ResponseOf<typeof AlterShareGroupOffsets>> {
    const { handle, limits } = this.#host;
    const { logger } = this.#options;
    const { groupId } = request;
    return handle(AlterShareGroupOffsets, request, async ({ log }) => {
      checkLevel(log.image(), FEATURE_LEVEL.shareGroups);
      const { records, reply } = alterShareOffsets(log.image(), request, owner, limits);
      await log.append([groupId], records);
      if (records.length > 0) logger.info({ groupId, principal: owner }, 'Share group offsets reset');
      return reply;
    });
  }

  /** Handles DeleteShareGroupOffsets. */
  readonly deleteOffsets: Handles<typeof DeleteShareGroupOffsets> = (request) =>
    this.#host.handle(DeleteShareGroupOffsets, request, async ({ log }) => {
      const { records, reply } = deleteShareOffsets(log.image(), request);
      await log.append([request.groupId], records);
      return reply;
    });

  /** Sends one request to each leader. The result omits the partitions that are unavailable. */
  async #listOffsets(
    image: MetadataImage,
    partitions: readonly PartitionImage[],
    timestamp: number,
  ): Promise<Map<PartitionImage, number>> {
    const { listOffsets, logger } = this.#options;
    const offsets = new Map<PartitionImage, number>();
    const query = async (leaderId: number) => {
      const topics = partitions
        .filter(({ leader }) => leader === leaderId)
        .map(({ topicId, partition, leaderEpoch }) => ({
          name: image.topics.get(topicId)?.name ?? '',
          partitions: [{ partitionIndex: partition, currentLeaderEpoch: leaderEpoch, timestamp }],
        }));
      const request = { replicaId: -1, isolationLevel: 0, topics };
      const response = await listOffsets?.(leaderId, request, LIST_OFFSETS_TIMEOUT_MS).catch(
        (error: unknown) => {
          logger.debug({ leaderId, error }, 'The lag of a share group is unknown');
          return undefined;
        },
      );
      for (const topic of response?.topics ?? []) {
        for (const { partitionIndex, errorCode, offset } of topic.partitions) {
          const partition = image.topicByName(topic.name)?.partitions[partitionIndex];
          if (partition && errorCode === ERROR_CODE.NONE) offsets.set(partition, offset);
        }
      }
    };
    const leaderIds = new Set(partitions.map(({ leader }) => leader).filter((id) => id !== NO_LEADER));
    await Promise.all([...leaderIds].map(query));
    return offsets;
  }
}
