import type { MetadataImage } from '../../../cluster/metadata/image.ts';
import { resolveTopic } from '../../../cluster/metadata/resolve-topic.ts';
import type { AnyApi } from '../../../protocol/api.ts';
import { ZERO_UUID } from '../../../protocol/bytes/uuid.ts';
import {
  CreatePartitions,
  type CreatePartitionsRequest,
} from '../../../protocol/messages/create-partitions.ts';
import { CreateTopics, type CreateTopicsRequest } from '../../../protocol/messages/create-topics.ts';
import { DeleteTopics, type DeleteTopicsRequest } from '../../../protocol/messages/delete-topics.ts';

interface Mutating {
  /** The first Kafka version of the API that supports THROTTLING_QUOTA_EXCEEDED. */
  readonly rejectedSince: number;
  /** Counts the partitions that a request creates or deletes. */
  readonly count: (request: never, image: MetadataImage, defaultPartitions: number) => number;
}

const MUTATING: ReadonlyMap<number, Mutating> = new Map<number, Mutating>([
  [CreateTopics.key, { rejectedSince: 6, count: created }],
  [DeleteTopics.key, { rejectedSince: 5, count: deleted }],
  [CreatePartitions.key, { rejectedSince: 3, count: added }],
]);

/**
 * Counts a request's partition mutations (KIP-599). Returns undefined if the API creates and deletes no
 * partitions.
 */
export function mutationsOf(
  api: AnyApi,
  request: unknown,
  image: MetadataImage,
  defaultPartitions: number,
): { readonly count: number; readonly rejectedSince: number } | undefined {
  const mutating = MUTATING.get(api.key);
  return mutating && { ...mutating, count: mutating.count(request as never, image, defaultPartitions) };
}

function created(
  { topics, validateOnly }: CreateTopicsRequest,
  _: MetadataImage,
  defaultPartitions: number,
): number {
  if (validateOnly) return 0;
  return sum(
    topics.map(
      ({ numPartitions, assignments }) =>
        assignments.length || (numPartitions > 0 ? numPartitions : defaultPartitions),
    ),
  );
}

function deleted({ topics, topicNames = [] }: DeleteTopicsRequest, image: MetadataImage): number {
  const named = topicNames.map((name) => ({ name, topicId: ZERO_UUID }));
  return sum(
    [...topics, ...named].map(
      ({ name, topicId }) => resolveTopic(image, topicId, name ?? '')?.partitions.length ?? 0,
    ),
  );
}

function added({ topics, validateOnly }: CreatePartitionsRequest, image: MetadataImage): number {
  if (validateOnly) return 0;
  return sum(
    topics.map(({ name, count }) =>
      Math.max(0, count - (image.topicByName(name)?.partitions.length ?? count)),
    ),
  );
}

const sum = (counts: readonly number[]): number => counts.reduce((total, count) => total + count, 0);
