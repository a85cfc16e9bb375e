import { isCordoned } from '../../../cluster/metadata/broker-configs.ts';
import type { MetadataImage } from '../../../cluster/metadata/image.ts';
import { partitionsByTopic } from '../../../cluster/metadata/resolve-topic.ts';
import { ERROR_CODE } from '../../../protocol/errors/errors.ts';
import {
  DescribeLogDirs,
  type DescribeLogDirsResponse,
} from '../../../protocol/messages/describe-log-dirs.ts';
import type { ReplicaLogDescription } from '../../../storage/replication/types.ts';
import { deferredPermission } from '../auth/access-control.ts';
import { serves } from '../serves.ts';

type TopicResponse = DescribeLogDirsResponse['results'][number]['topics'][number];

/** The disk sizes to report if the real ones cannot be determined (KIP-827). */
const UNKNOWN_SPACE = { totalBytes: -1, usableBytes: -1 };

/** Describes the logs on this broker's disk. Requested logs that are not here are left out, as in Kafka. */
export const describeLogDirs = serves(
  DescribeLogDirs,
  async (context, { topics: requested, countsReplicas }, from) => {
    const { config, replicas, disk, image, nodeId } = context;
    if (countsReplicas) await context.catchUp.confirm();
    const wanted =
      requested && partitionsByTopic(requested.map(({ topic, partitions }) => [topic, partitions]));
    const topics = new Map<string, TopicResponse>();
    let isFull = false;
    for (const log of replicas.describeLogs()) {
      isFull ||= !log.hasRoom;
      if (wanted !== null && !wanted.get(log.topicName)?.has(log.partition)) continue;
      const topic = topics.get(log.topicName) ?? { name: log.topicName, partitions: [] };
      topics.set(log.topicName, topic);
      const tiers = log.tiers && (await log.tiers.describe());
      topic.partitions.push({ ...partitionResultOf(log), ...(tiers && { tiers }) });
    }
    const space = await disk.space(config.logDir).catch(() => UNKNOWN_SPACE);
    const trashBytes = context.trashBytes();
    const response = {
      errorCode: ERROR_CODE.NONE,
      logDir: config.logDir,
      topics: [...topics.values()],
      isFull,
      isCordoned: isCordoned(image(), nodeId),
      ...(trashBytes > 0 && { trashBytes }),
    };
    return {
      throttleTimeMs: 0,
      errorCode: ERROR_CODE.NONE,
      results: [{ ...response, ...space }],
      ...(countsReplicas && {
        replicaCounts: countReplicas(image(), deferredPermission(DescribeLogDirs, 'describe', context, from)),
      }),
    };
  },
);

function countReplicas({ brokers, topics }: MetadataImage, mayDescribe = (_topic: string) => true) {
  const counts = new Map(
    Array.from(brokers.keys(), (brokerId) => [brokerId, { brokerId, total: 0, hidden: 0 }]),
  );
  for (const { name, partitions } of topics.values()) {
    // The topics of restores and standbys begin with a tilde. No caller can describe them, whatever its permissions.
    const isHidden = !name.startsWith('~') && !mayDescribe(name);
    for (const id of partitions.flatMap(({ replicas }) => replicas)) {
      const count = counts.get(id);
      if (!count) continue;
      count.total++;
      if (isHidden) count.hidden++;
    }
  }
  return [...counts.values()];
}

function partitionResultOf(log: ReplicaLogDescription): TopicResponse['partitions'][number] {
  const { partition, sizeBytes, logStartOffset, logEndOffset, highWatermark, gaps } = log;
  return {
    partitionIndex: partition,
    partitionSize: sizeBytes,
    offsetLag: Math.max(0, highWatermark - logEndOffset),
    isFutureKey: false,
    logStartOffset,
    logEndOffset,
    ...(gaps && { gaps }),
  };
}
