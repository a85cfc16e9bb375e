/** Gives the controller's operations access to the disks of the brokers and to the quorum. */

import type { OperationPorts } from '../../cluster/controller/operations/driver.ts';
import type { MetadataImage } from '../../cluster/metadata/image.ts';
import type { SendToNode } from '../../cluster/metadata/leader-client.ts';
import type { RaftNode } from '../../cluster/raft/raft-node.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import { DescribeLogDirs } from '../../protocol/messages/describe-log-dirs.ts';
import { addressOf } from './voter-addresses.ts';

const TIMEOUT_MS = 3_000;

export function operationPorts(raft: RaftNode, image: () => MetadataImage, send: SendToNode): OperationPorts {
  return {
    async describeDisk(brokerId) {
      const [dir] = (await send(brokerId, DescribeLogDirs, { topics: null }, TIMEOUT_MS)).results;
      if (!dir) throw new KafkaError('BROKER_NOT_AVAILABLE');
      const { totalBytes, usableBytes, trashBytes, topics } = dir;
      return {
        space: totalBytes > 0 ? { totalBytes, usableBytes, trashBytes } : undefined,
        logs: new Map(
          topics.map(({ name, partitions }) => [
            name,
            new Map(partitions.map(({ partitionIndex, partitionSize }) => [partitionIndex, partitionSize])),
          ]),
        ),
      };
    },

    async changeVoter({ node: id, isVoter }) {
      const directoryId = (isVoter ? image().broker(id) : raft.voters.find((voter) => voter.id === id))
        ?.directoryId;
      if (directoryId === undefined) throw new KafkaError('VOTER_NOT_FOUND');
      const voter = { id, directoryId };
      await raft.changeVoters(
        isVoter
          ? { kind: 'add', voter: { ...voter, endpoint: addressOf(image(), id) } }
          : { kind: 'remove', voter },
        TIMEOUT_MS,
      );
    },
  };
}
