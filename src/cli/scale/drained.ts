/** Confirms that a drained node is empty, and names the operator's next step. */

import { hiddenReplicasText } from '../../core/client/admin/rebalance/placement.ts';
import { CONFIRMED } from '../../core/client/cluster/own-changes.ts';
import { sleep } from '../../core/platform/time/retry.ts';
import { nodeTimers } from '../../core/platform/time/timers.ts';
import { Metadata } from '../../core/protocol/messages/metadata.ts';
import type { Connection } from '../connection.ts';
import { say } from '../output.ts';

const CLOSING_POLL_MS = 200;
const CLOSING_POLLS_MAX = 10;

/** @throws Error unless the cluster confirms that a node has no replica, not even of a topic that the caller cannot see */
export async function checkEmpty(connection: Connection, node: number): Promise<void> {
  const count = (await connection.admin.countReplicas()).get(node);
  const left = count?.total ?? (await countOnOlderCluster(connection, node));
  if (left === 0) return;
  const reason = count?.hidden
    ? hiddenReplicasText(count.hidden)
    : `still has replicas (${left}). Repeat this command; the replicas of a restore or of a standby's deleted topics stay until that has finished`;
  throw new Error(`do not stop node ${node}: it ${reason}`);
}

/** Nodes before protocol version 25 do not count replicas, so only the node itself knows those of hidden topics. */
async function countOnOlderCluster({ admin, client }: Connection, node: number): Promise<number> {
  const cluster = client.internalCluster();
  const { brokers } = await admin.describeCluster();
  if (brokers.some(({ id, isFenced }) => id === node && isFenced))
    throw new Error(
      `cannot confirm that node ${node} is empty, because it is down. "odradek cluster remove ${node}" checks that`,
    );
  // The node closes the logs that have moved once it has applied the metadata.
  await cluster.send(node, Metadata, CONFIRMED);
  for (let polls = 1; ; polls++) {
    const { length } = (await admin.describeLogDirs(node, null)).flatMap(({ replicas }) => replicas);
    if (length === 0 || polls === CLOSING_POLLS_MAX) return length;
    await sleep(nodeTimers, CLOSING_POLL_MS);
  }
}

export async function printNextStep({ admin }: Connection, node: number): Promise<void> {
  const { currentVoters } = await admin.describeQuorum();
  const isVoter = currentVoters.some(({ replicaId }) => replicaId === node);
  say(
    isVoter
      ? `Node ${node} holds no partitions, but is still a voter. Run "odradek quorum remove-voter --id ${node}", then stop it.`
      : `Node ${node} holds no partitions: it can be stopped.`,
  );
  say(`To retire the stopped node permanently, run "odradek cluster unregister ${node}".`);
}
