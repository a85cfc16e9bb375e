import { ERROR_CODE } from '../../../protocol/errors/errors.ts';
import { AlterReplicaLogDirs } from '../../../protocol/messages/alter-replica-log-dirs.ts';
import { serves } from '../serves.ts';

/** A node has one log directory, so a valid request names the directory in which the replica already is. */
export const alterReplicaLogDirs = serves(AlterReplicaLogDirs, ({ config, image, nodeId }, { dirs }) => {
  const errorOf = (path: string, topic: string, index: number): number => {
    if (path !== config.logDir) return ERROR_CODE.LOG_DIR_NOT_FOUND;
    const partition = image().topicByName(topic)?.partitions[index];
    if (!partition) return ERROR_CODE.UNKNOWN_TOPIC_OR_PARTITION;
    // kafka-reassign-partitions retries this error until a new replica exists.
    return partition.replicas.includes(nodeId) ? ERROR_CODE.NONE : ERROR_CODE.REPLICA_NOT_AVAILABLE;
  };
  const results = dirs.flatMap(({ path, topics }) =>
    topics.map(({ name, partitions }) => ({
      topicName: name,
      partitions: partitions.map((partitionIndex) => ({
        partitionIndex,
        errorCode: errorOf(path, name, partitionIndex),
      })),
    })),
  );
  return { throttleTimeMs: 0, results };
});
