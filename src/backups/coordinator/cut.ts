/**
 * Takes the cut of a backup or a standby: a metadata image, and an end offset for every partition.
 *
 * While the leaders report their high watermarks, the transaction coordinator sends no markers and completes
 * no transaction. Every marker below the cut therefore belongs to a transaction that the image has decided,
 * and a transaction without a marker is committed exactly if the image has it in the state PrepareCommit.
 */

import type { MetadataLog } from '../../core/cluster/coordinator/group-log.ts';
import { type PartitionKey, partitionKey, toKeys } from '../../core/cluster/coordinator/partitions.ts';
import type { TransactionCoordinator } from '../../core/cluster/coordinator/transactions/coordinator.ts';
import { type MetadataImage, NO_LEADER, type TopicImage } from '../../core/cluster/metadata/image.ts';
import { asError } from '../../core/platform/as-error.ts';
import type { Clock } from '../../core/platform/ports.ts';
import type { RequestOf, ResponseOf } from '../../core/protocol/api.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { HTTP_STATE_TOPICS, SCHEMAS_TOPIC } from '../../core/protocol/topics/internal-topics.ts';
import { type Cut, isExcluded, type ListBackupOffsets } from '../protocol/messages/backups.ts';

/** Bounds the time for which an unresponsive leader can delay transaction markers. */
const LEADER_TIMEOUT_MS = 1_000;

export type Offsets = ResponseOf<typeof ListBackupOffsets>['partitions'][number];

/** The parts of the cluster from which a cut is taken. */
export interface CutSources {
  readonly log: MetadataLog;
  readonly transactions: Pick<TransactionCoordinator, 'withMarkersPaused'>;
  readonly clock: Clock;
  clusterId(): string;
  listBackupOffsets(
    leaderId: number,
    request: RequestOf<typeof ListBackupOffsets>,
    timeoutMs: number,
  ): Promise<ResponseOf<typeof ListBackupOffsets>>;
}

/**
 * Takes a cut. `held` is a committed image that contains the backup's hold.
 * @throws KafkaError, which is retriable
 */
export async function takeCut(
  sources: CutSources,
  held: MetadataImage,
  excluded: readonly string[] = [],
): Promise<{ readonly image: MetadataImage; readonly cut: Cut }> {
  const topicsOf = (image: MetadataImage): TopicImage[] => topicsIn(image, excluded);
  // A leader that has not applied the hold could delete records that groups have yet to read in the image.
  // This request also finds an unresponsive leader before any transaction waits for it.
  await gather(sources, topicsOf(held), held.index);
  return cutWhilePaused(sources, held, topicsOf);
}

/** Takes a cut of some topics, after `gather` has shown that their leaders respond. @throws KafkaError */
export function cutWhilePaused(
  sources: CutSources,
  held: MetadataImage,
  topicsOf: (image: MetadataImage) => TopicImage[],
): Promise<{ readonly image: MetadataImage; readonly cut: Cut }> {
  const { log, transactions, clock } = sources;
  const describe = (image: MetadataImage, offsets: ReadonlyMap<PartitionKey, Offsets>) =>
    describeTopics(image, topicsOf(image), offsets);
  return transactions.withMarkersPaused(async () => {
    const timeMs = Math.floor(clock.wallMs());
    // An empty entry commits all earlier ones, including the completion of transactions before the pause.
    const image = await log.propose([]);
    const topics = topicsOf(image);
    // Like a committed offset, a job's status must not be ahead of the job's record or of its results.
    const statuses = await gather(
      sources,
      topics.filter(({ config }) => config.jobs),
      held.index,
    );
    const offsets = new Map([...(await gather(sources, topics, held.index)), ...statuses]);
    // A schema is registered before its first use, so ending its topic last includes every record's schema.
    // The same holds for the claim of an idempotency key.
    const schemas = topics.filter(({ name }) => name === SCHEMAS_TOPIC || HTTP_STATE_TOPICS.includes(name));
    for (const [key, later] of await gather(sources, schemas, held.index)) offsets.set(key, later);
    // A successor of this coordinator would have sent markers in the meantime.
    const latest = await log.read();
    if (latest.topicIds.get(SCHEMAS_TOPIC) !== image.topicIds.get(SCHEMAS_TOPIC))
      throw new KafkaError('LEADER_NOT_AVAILABLE', `the topic ${SCHEMAS_TOPIC} has just been created`);
    const { featureLevel, index: metadataIndex } = image;
    const knownBackupIds = [...image.knownBackupIds];
    const clusterId = sources.clusterId();
    return {
      image,
      cut: {
        clusterId,
        timeMs,
        featureLevel,
        metadataIndex,
        knownBackupIds,
        topics: describe(image, offsets),
        knownLocations: [...image.backupLocations],
      },
    };
  });
}

/** Omits the topics that a restore has not published yet, and the partitions of excluded topics. */
const topicsIn = (image: MetadataImage, excluded: readonly string[]): TopicImage[] =>
  image
    .sortedTopics()
    .filter(({ name }) => image.topicIds.has(name))
    .map((topic) => (isExcluded(topic.name, excluded) ? { ...topic, partitions: [] } : topic));

/** Returns the offsets of all partitions, from leaders that have applied `metadataIndex`. @throws KafkaError */
export async function gather(
  sources: CutSources,
  topics: readonly TopicImage[],
  metadataIndex: number,
): Promise<Map<PartitionKey, Offsets>> {
  const byLeader = new Map<number, { topicId: string; partition: number; leaderEpoch: number }[]>();
  for (const { name, partitions } of topics) {
    for (const { topicId, partition, leader, leaderEpoch } of partitions) {
      if (leader === NO_LEADER)
        throw new KafkaError(
          'LEADER_NOT_AVAILABLE',
          `${name}-${partition} has no leader; start one of its replicas, or exclude the topic`,
        );
      if (!byLeader.has(leader)) byLeader.set(leader, []);
      byLeader.get(leader)?.push({ topicId, partition, leaderEpoch });
    }
  }
  const responses = await Promise.all(
    Array.from(byLeader, ([leaderId, partitions]) =>
      sources.listBackupOffsets(leaderId, { metadataIndex, partitions }, LEADER_TIMEOUT_MS).catch((cause) => {
        const message = `node ${leaderId} did not report its offsets: ${asError(cause).message}`;
        throw new KafkaError('LEADER_NOT_AVAILABLE', message, { cause });
      }),
    ),
  );
  const all = responses.flatMap(({ partitions }) => partitions);
  return new Map(all.map((each) => [partitionKey(each.topicId, each.partition), each]));
}

function describeTopics(
  image: MetadataImage,
  topics: readonly TopicImage[],
  offsets: ReadonlyMap<PartitionKey, Offsets>,
): Cut['topics'] {
  const committing = new Map<PartitionKey, number[]>();
  for (const { state, marker, partitions } of image.openTransactions.values()) {
    if (state !== 'PrepareCommit' || !marker) continue;
    for (const key of toKeys(partitions)) {
      if (!committing.has(key)) committing.set(key, []);
      committing.get(key)?.push(marker.producerId);
    }
  }
  return topics.map(({ name, id, config, partitions }) => ({
    name,
    topicId: id,
    isCompacted: config.isCompacted,
    partitions: partitions.map(({ partition, leader }) => {
      const key = partitionKey(id, partition);
      const reported = offsets.get(key);
      if (!reported) throw new Error(`node ${leader} omitted the offsets of ${name}-${partition}`);
      return { ...reported, leaderId: leader, committingProducerIds: committing.get(key) ?? [] };
    }),
  }));
}
