import { ConsumerGroupHeartbeat } from '../../../src/core/protocol/messages/consumer-group-heartbeat.ts';
import { OffsetCommit } from '../../../src/core/protocol/messages/offset-commit.ts';
import { ActionLoop } from '../action-loop.ts';
import { errorIn, SingleRequests } from '../single-requests.ts';
import type { WorkloadContext, WorkloadKind } from '../workload.ts';

const GROUP = 'stale';
const HEARTBEATS_MAX = 8;

/**
 * Members that send a commit and a heartbeat with an earlier epoch, as a client does whose request was delayed.
 * Odradek's own consumer almost never does. `FencedMembers` checks the coordinator's responses.
 */
export const staleMembers: WorkloadKind = {
  name: 'staleMembers',
  pausesMs: [500],
  start(context) {
    const machine = context.machine('stale-members');
    const requests = new SingleRequests(machine);
    let members = 0;
    const loop = new ActionLoop(context, machine, () => runMember(context, requests, `member-${members++}`));
    return {
      stop: () => loop.stop(),
      waitingFor: () => (loop.isBusy ? ['a stale member waits to leave'] : []),
    };
  },
};

async function runMember(
  { cluster, random, topic, image }: WorkloadContext,
  requests: SingleRequests,
  memberId: string,
): Promise<void> {
  const url = random.pick(cluster.bootstrap);
  const topicId = image().topicByName(topic.name)?.id ?? '';
  const heartbeat = (memberEpoch: number, subscribedTopicNames: string[] | null, owned: number[] = []) =>
    requests.send(url, ConsumerGroupHeartbeat, {
      groupId: GROUP,
      memberId,
      memberEpoch,
      instanceId: null,
      rackId: null,
      rebalanceTimeoutMs: 10_000,
      subscribedTopicNames,
      serverAssignor: null,
      topicPartitions: owned.length > 0 ? [{ topicId, partitions: owned }] : [],
    });
  // Each change of the subscription raises the epoch.
  const epochs: number[] = [];
  for (let count = 0; count < HEARTBEATS_MAX && epochs.length < 3; count++) {
    const response = await heartbeat(epochs.at(-1) ?? 0, epochs.length % 2 === 0 ? [topic.name] : []);
    if (errorIn(response)) return;
    if (response.memberEpoch !== epochs.at(-1)) epochs.push(response.memberEpoch);
  }
  // The previous epoch is valid only for partitions that the member still has (KIP-1251).
  const epoch = random.pick(epochs.length > 1 ? epochs.slice(0, -1) : epochs);
  const partitionIndex = random.between(0, topic.partitions - 1);
  const partitions = [
    { partitionIndex, committedOffset: 0, committedLeaderEpoch: -1, committedMetadata: null },
  ];
  const ids = { groupId: GROUP, memberId, groupInstanceId: null, generationIdOrMemberEpoch: epoch };
  await requests.send(url, OffsetCommit, { ...ids, topics: [{ topicId, partitions }] });
  await heartbeat(epoch, null, [partitionIndex]);
  await heartbeat(-1, null);
}
