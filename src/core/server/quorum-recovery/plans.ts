/**
 * The two offline steps of a quorum recovery: one survivor becomes the only voter of a new generation of the quorum,
 * and the other survivors join it. Each step is planned first, so that the operator can review it. The caller must
 * hold the lock of the data directory.
 */

import { encodeSnapshot } from '../../cluster/metadata/snapshot.ts';
import { checkNotSuperseded } from '../../cluster/raft/generation-fence.ts';
import { formatQuorumId, parseQuorumId, supersedes } from '../../cluster/raft/quorum-id.ts';
import { isSame } from '../../cluster/raft/types.ts';
import { uuidFrom, ZERO_UUID } from '../../protocol/bytes/uuid.ts';
import { GENERATION_ENTRIES } from '../../protocol/messages/metadata.ts';
import { addressOf } from '../membership/voter-addresses.ts';
import {
  chooseReplicas,
  type PartitionOutcome,
  recoveredImage,
  rewoundOffsets,
  type Survivor,
} from './recovered-image.ts';
import {
  QuorumRecoveryError,
  type RecoveryPorts,
  replaceMetadataLog,
  type StoppedNode,
  withLogs,
} from './stopped-node.ts';

/**
 * The number of elections that the survivor may have missed. It cannot be much higher, because the 31-bit epoch of the
 * transaction coordinator is 4,096 times the Raft epoch. This value allows about 100 recoveries.
 */
const RAFT_EPOCH_JUMP = 5000;

/** A change that has not been made yet. */
export interface Plan<Preview> {
  readonly preview: Preview;
  /** Makes the change durable, and resolves with the id of the recovered quorum. */
  apply(): Promise<string>;
}

/** What a recovery keeps and what it may lose. */
export interface RecoveryPreview {
  readonly lostNodes: readonly number[];
  /** The other nodes, which must join the recovered quorum. */
  readonly survivingNodes: readonly number[];
  readonly topics: number;
  readonly groups: number;
  readonly partitions: readonly {
    readonly topic: string;
    readonly partition: number;
    readonly outcome: PartitionOutcome;
    /** The node from whose replica the partition continues. */
    readonly leader: number | null;
    /** The end offset of this node's replica. */
    readonly localEndOffset: number | null;
  }[];
  readonly rewoundOffsets: readonly {
    readonly groupId: string;
    readonly topic: string;
    readonly partition: number;
    readonly from: number;
    readonly to: number;
  }[];
  /** The transactional ids whose open transactions are aborted. */
  readonly abortedTransactions: readonly string[];
}

/** What a node gives up when it joins a recovered quorum. */
export interface JoinPreview {
  /** The number of metadata log entries that this node has beyond those that the recovery preserved. */
  readonly newerEntries: number;
}

/**
 * Plans to make a node the only voter. Returns undefined if it is the only voter already.
 * @param lost The nodes whose data is gone. The default is all other voters.
 * @throws QuorumRecoveryError, RaftError
 */
export async function planRecovery(
  ports: RecoveryPorts,
  node: StoppedNode,
  lost: readonly number[] = node.voterSet.voters.map(({ id }) => id).filter((id) => id !== node.self.id),
): Promise<Plan<RecoveryPreview> | undefined> {
  const { self, image, voterSet } = node;
  await checkNotSuperseded(ports.disk, node.raftDir);
  if (image.index === 0)
    throw new QuorumRecoveryError(
      `the metadata log of node ${self.id} is empty; run the recovery on a node that kept its data`,
    );
  if (voterSet.voters.every((voter) => isSame(voter, self))) return undefined;
  checkLost(node, lost);
  const endOffsets = await withLogs(
    ports,
    node.dataDir,
    (logs) =>
      new Map([...logs.all()].filter((log) => !log.failed).map((log) => [log.name, log.logEndOffset])),
  );
  const survivor: Survivor = {
    self,
    image,
    lost,
    nowWallMs: ports.clock.wallMs(),
    endOffsetOf: ({ topicId, partition }) => endOffsets.get(`${topicId}-${partition}`),
  };
  return { preview: previewOf(survivor), apply: () => recover(ports, node, survivor) };
}

function checkLost({ self, image, voterSet: { voters } }: StoppedNode, lost: readonly number[]): void {
  for (const id of lost) {
    if (id === self.id)
      throw new QuorumRecoveryError(`node ${id} cannot be lost, because this is its data directory`);
    if (!image.brokers.has(id) && !voters.some((voter) => voter.id === id))
      throw new QuorumRecoveryError(`the cluster has no node ${id}; correct the list of lost nodes`);
  }
  const left = voters.filter((voter) =>
    voter.id === self.id ? isSame(voter, self) : !lost.includes(voter.id),
  );
  if (left.length > voters.length / 2)
    throw new QuorumRecoveryError(
      `voters ${left.map(({ id }) => id).join(', ')} are a majority; start them instead, which loses no data`,
    );
}

function previewOf(survivor: Survivor): RecoveryPreview {
  const { self, image, lost } = survivor;
  return {
    lostNodes: lost,
    survivingNodes: image
      .sortedBrokers()
      .flatMap(({ id }) => (id === self.id || lost.includes(id) ? [] : id)),
    topics: image.topics.size,
    groups: image.groups.size,
    partitions: image.sortedTopics().flatMap(({ name: topic, partitions }) =>
      partitions.map((each) => {
        const { outcome, isr } = chooseReplicas(survivor, each);
        const leader = outcome === 'no-replica' ? null : (isr[0] ?? null);
        return {
          topic,
          partition: each.partition,
          outcome,
          leader,
          localEndOffset: survivor.endOffsetOf(each) ?? null,
        };
      }),
    ),
    rewoundOffsets: Array.from(rewoundOffsets(survivor), ({ topicId, ...rewound }) => ({
      ...rewound,
      topic: image.topics.get(topicId)?.name ?? topicId,
    })),
    abortedTransactions: [...image.openTransactions].flatMap(([id, { state }]) =>
      state === 'Ongoing' ? id : [],
    ),
  };
}

async function recover(ports: RecoveryPorts, node: StoppedNode, survivor: Survivor): Promise<string> {
  const { self, image, voterSet } = node;
  const before = parseQuorumId(node.quorumId);
  const generation = before.generation + 1;
  const nonce = uuidFrom(ports.random.bytes(16)).slice(0, 6);
  const quorumId = formatQuorumId(
    { clusterId: before.clusterId, generation, sourceIndex: image.index },
    nonce,
  );
  // The other voters keep vacant slots, so that their replacements become voters as after a disk replacement.
  const vacant = [...voterSet.voters, ...voterSet.vacant].filter(({ id }) => id !== self.id);
  const base = {
    index: generation * GENERATION_ENTRIES,
    epoch: node.epoch + RAFT_EPOCH_JUMP,
    voterSet: { voters: [{ ...self, endpoint: addressOf(image, self.id) }], vacant },
  };
  await replaceMetadataLog(ports, node, quorumId, base, [
    ...encodeSnapshot(recoveredImage(survivor, base.index)),
  ]);
  return quorumId;
}

/**
 * Plans to make a node an observer of a recovered quorum. It keeps its directory id and its partition logs. Returns
 * undefined if the node belongs to that quorum already.
 * @throws QuorumRecoveryError
 */
export function planJoin(
  ports: RecoveryPorts,
  node: StoppedNode,
  quorumId: string,
): Plan<JoinPreview> | undefined {
  const { generation, sourceIndex } = parseQuorumId(quorumId);
  if (generation === 0)
    throw new QuorumRecoveryError(
      'the quorum id is not valid; copy it from the output of "odradek quorum recover"',
    );
  if (quorumId === node.quorumId) return undefined;
  if (!supersedes(quorumId, node.quorumId))
    throw new QuorumRecoveryError(
      `quorum ${quorumId} does not succeed this node's quorum ${node.quorumId}; the node can join it only with an empty data directory`,
    );
  // The old voters serve only as addresses at which to find the leader. No node has this directory id.
  const voters = node.voterSet.voters
    .filter(({ id }) => id !== node.self.id)
    .map((voter) => ({ ...voter, directoryId: ZERO_UUID }));
  return {
    preview: { newerEntries: Math.max(0, node.image.index - sourceIndex) },
    apply: async () => {
      await replaceMetadataLog(
        ports,
        node,
        quorumId,
        { index: 0, epoch: 0, voterSet: { voters, vacant: [] } },
        [],
      );
      return quorumId;
    },
  };
}
