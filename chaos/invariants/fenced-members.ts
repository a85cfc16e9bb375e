import { GROUP_LIMITS } from '../../src/core/cluster/coordinator/limits.ts';
import type { GroupMemberImage, MetadataImage } from '../../src/core/cluster/metadata/image.ts';
import { ERROR_CODE } from '../../src/core/protocol/errors/errors.ts';
import type { ConsumerGroupHeartbeatRequest } from '../../src/core/protocol/messages/consumer-group-heartbeat.ts';
import type { HeartbeatRequest } from '../../src/core/protocol/messages/heartbeat.ts';
import type { OffsetCommitRequest } from '../../src/core/protocol/messages/offset-commit.ts';
import type { OdradekNode } from '../../src/node/odradek-node.ts';
import type { ClusterNode, SimCluster } from '../cluster/sim-cluster.ts';
import { LOG_MESSAGE } from '../log-messages.ts';
import type { SimLogLine } from '../sim/timeline.ts';
import type { Invariant } from './invariant.ts';
import { InvariantViolation } from './violation.ts';

/** A member with a heartbeat this recent is alive. It is shorter than any timeout, even on a fast clock. */
const ALIVE_MS = 1000;
/** No deadline of a member is shorter. */
const GRACE_MS_MIN = Math.min(GROUP_LIMITS.groupTakeoverGraceMs, GROUP_LIMITS.groupDisconnectGraceMs);

/**
 * Checks that the coordinator rejects commits and heartbeats with a stale member epoch or generation
 * (KIP-848). It must also not give a live static member's instance id to another process, except in the
 * classic protocol, where the newest process wins (KIP-345). A new coordinator must give the members time to find it,
 * because they keep consuming meanwhile.
 */
export class FencedMembers implements Invariant {
  readonly #cluster: SimCluster;
  readonly #guard: (check: () => void) => void;
  /** The time at which each node last became the coordinator, by its own clock. */
  readonly #tookOverMs = new Map<string, number>();

  /** @param guard Runs a check and defers its error, which the node's code might otherwise catch. */
  constructor(cluster: SimCluster, guard: (check: () => void) => void) {
    this.#cluster = cluster;
    this.#guard = guard;
    cluster.world.onLogLine.push((line) => this.#onLine(line));
  }

  #onLine({ node, message, fields }: SimLogLine): void {
    if (message !== LOG_MESSAGE.coordinatorTookOver && message !== LOG_MESSAGE.memberRemoved) return;
    const machine = this.#cluster.nodes.find((each) => each.machine.name === node)?.machine;
    if (!machine) return;
    const nowMs = machine.platform.clock.monotonicMs();
    if (message === LOG_MESSAGE.coordinatorTookOver) {
      this.#tookOverMs.set(node, nowMs);
      return;
    }
    const afterMs = nowMs - (this.#tookOverMs.get(node) ?? 0);
    if (afterMs >= GRACE_MS_MIN) return;
    this.#guard(() => {
      const what = `${node}, after ${Math.round(afterMs)} ms: ${JSON.stringify(fields)}`;
      throw new InvariantViolation('member removed right after a takeover', what);
    });
  }

  attach({ id }: ClusterNode, { coordinator, store }: OdradekNode): void {
    const who = `node ${id}`;
    const commit = coordinator.commitOffsets.bind(coordinator);
    coordinator.commitOffsets = async (request, connection) => {
      const known = store.image;
      const response = await commit(request, connection);
      const isTaken = response.topics.some(({ partitions }) =>
        partitions.some(({ errorCode }) => errorCode === ERROR_CODE.NONE),
      );
      if (isTaken) this.#guard(() => checkCommit(who, known, request));
      return response;
    };
    const heardAtMs = new Map<string, number>();
    const heartbeat = coordinator.heartbeat.bind(coordinator);
    coordinator.heartbeat = async (request, client) => {
      const known = store.image;
      const { nowMs } = this.#cluster.world;
      const living = new Set([...heardAtMs].flatMap(([key, atMs]) => (nowMs - atMs < ALIVE_MS ? key : [])));
      const member = `${request.groupId} ${request.memberId}`;
      if (request.memberEpoch < 0) heardAtMs.delete(member);
      const response = await heartbeat(request, client);
      if (response.errorCode !== ERROR_CODE.NONE) return response;
      if (request.memberEpoch >= 0) heardAtMs.set(member, nowMs);
      this.#guard(() => {
        checkHeartbeat(who, known, request);
        checkName(who, known, request, living);
      });
      return response;
    };
    const classicHeartbeat = coordinator.classicHeartbeat.bind(coordinator);
    coordinator.classicHeartbeat = async (request, client) => {
      const known = store.image;
      const response = await classicHeartbeat(request, client);
      if (response.errorCode === ERROR_CODE.NONE)
        this.#guard(() => checkClassicHeartbeat(who, known, request));
      return response;
    };
  }
}

/** Checks the epoch of an accepted commit. A group without members accepts commits from any client. */
function checkCommit(who: string, known: MetadataImage, request: OffsetCommitRequest): void {
  const { groupId, memberId, generationIdOrMemberEpoch: epoch } = request;
  const group = known.groups.get(groupId);
  if (memberId === '' && (group?.members.size ?? 0) === 0) return;
  const member = group?.members.get(memberId);
  if (member && epoch >= member.memberEpoch) return;
  // The previous epoch is valid if the member still owns the partitions (KIP-1251).
  const isOvertaken =
    epoch === member?.previousMemberEpoch &&
    request.topics.every(({ topicId, partitions }) =>
      isHeld(member, { topicId, partitions: partitions.map(({ partitionIndex }) => partitionIndex) }),
    );
  if (!isOvertaken) fail(who, groupId, memberId, epoch, member);
}

function checkHeartbeat(who: string, known: MetadataImage, request: ConsumerGroupHeartbeatRequest): void {
  const { groupId, memberId, memberEpoch, topicPartitions } = request;
  if (memberEpoch <= 0) return;
  const member = known.groups.get(groupId)?.members.get(memberId);
  if (member && memberEpoch >= member.memberEpoch) return;
  // The member may have missed the response with its new epoch. It must then claim only assigned partitions.
  const missedTheRaise =
    memberEpoch === member?.previousMemberEpoch && topicPartitions?.every((owned) => isHeld(member, owned));
  if (!missedTheRaise) fail(who, groupId, memberId, memberEpoch, member);
}

/** Skips a generation that is still rebalancing, because its members are not stored yet. */
function checkClassicHeartbeat(who: string, known: MetadataImage, request: HeartbeatRequest): void {
  const { groupId, memberId, generationId } = request;
  const group = known.groups.get(groupId);
  if (!group || generationId > group.assignmentEpoch) return;
  const member = group.members.get(memberId);
  if (!member || generationId < member.memberEpoch) fail(who, groupId, memberId, generationId, member);
}

function checkName(
  who: string,
  known: MetadataImage,
  { groupId, memberId, memberEpoch, instanceId }: ConsumerGroupHeartbeatRequest,
  living: ReadonlySet<string>,
): void {
  if (instanceId === null || memberEpoch !== 0) return;
  const holder = known.groups.get(groupId)?.members.find((member) => member.instanceId === instanceId);
  if (!holder || holder.memberId === memberId || !living.has(`${groupId} ${holder.memberId}`)) return;
  const message = `${who}: ${groupId}, ${instanceId}: ${memberId} took the place of ${holder.memberId}`;
  throw new InvariantViolation('instance id of a live static member taken over', message);
}

function isHeld(
  { assignedPartitions, partitionsPendingRevocation }: GroupMemberImage,
  { topicId, partitions }: { readonly topicId: string; readonly partitions: readonly number[] },
): boolean {
  const held = [...assignedPartitions, ...partitionsPendingRevocation].filter(
    (each) => each.topicId === topicId,
  );
  return partitions.every((partition) => held.some((each) => each.partitions.includes(partition)));
}

function fail(
  who: string,
  groupId: string,
  memberId: string,
  epoch: number,
  member: GroupMemberImage | undefined,
): never {
  const now = member ? `it is in ${member.memberEpoch}` : 'it is not a member';
  throw new InvariantViolation(
    'stale member epoch accepted',
    `${who}: ${groupId}, ${memberId}: epoch ${epoch}, ${now}`,
  );
}
