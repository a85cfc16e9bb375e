import { ZERO_UUID } from '../../../../../src/core/protocol/bytes/uuid.ts';
import type { FetchRequest, FetchResponse } from '../../../../../src/core/protocol/messages/fetch.ts';
import type { Complete } from '../../../../../src/core/protocol/schema.ts';
import {
  FetchSessionCache,
  type FetchSessionLimits,
} from '../../../../../src/core/server/apis/fetch-sessions/cache.ts';

type Request = Complete<FetchRequest>;
export type Fetched = FetchResponse['responses'][number]['partitions'][number];

export const newCache = (limits: Partial<FetchSessionLimits> = {}) =>
  new FetchSessionCache({ float: () => 0.5, bytes: (length) => new Uint8Array(length) }, limits);

/** Builds a fetch request. `partitions` and `forgotten` are written as `topic/partition`. */
export function request(
  sessionId: number,
  sessionEpoch: number,
  partitions: readonly string[],
  forgotten: readonly string[] = [],
): Request {
  const named = partitions.map((name) => ({
    ...topicOf(name),
    partitions: [{ ...POSITION, partition: partitionOf(name) }],
  }));
  const forgottenTopicsData = forgotten.map((name) => ({
    ...topicOf(name),
    partitions: [partitionOf(name)],
  }));
  return { ...LIMITS, sessionId, sessionEpoch, topics: named, forgottenTopicsData };
}

/** Builds a response in which `read` supplies the fields of each partition. */
export function fetched(
  topics: Request['topics'],
  read: (name: string) => Partial<Fetched> = () => ({}),
): FetchResponse {
  const responses = topics.map(({ topic, topicId, partitions }) => ({
    topic,
    topicId,
    partitions: partitions.map(({ partition }) => ({
      ...NOTHING_NEW,
      partitionIndex: partition,
      ...read(`${topic}/${partition}`),
    })),
  }));
  return { throttleTimeMs: 0, errorCode: 0, responses };
}

export const namesIn = (
  topics: readonly { readonly topic?: string; readonly partitions: readonly object[] }[],
): string[] =>
  topics.flatMap(({ topic, partitions }) =>
    partitions.map((each) => {
      const { partition, partitionIndex = partition } = each as {
        partition?: number;
        partitionIndex?: number;
      };
      return `${topic}/${partitionIndex}`;
    }),
  );

const topicOf = (name: string) => ({ topic: name.split('/')[0] ?? '', topicId: ZERO_UUID });
const partitionOf = (name: string) => Number(name.split('/')[1]);

const POSITION = {
  currentLeaderEpoch: -1,
  fetchOffset: 0,
  lastFetchedEpoch: -1,
  logStartOffset: -1,
  partitionMaxBytes: 100,
  replicaDirectoryId: ZERO_UUID,
  highWatermark: 0,
};
const LIMITS = {
  clusterId: null,
  replicaId: -1,
  replicaState: { replicaId: -1, replicaEpoch: -1 },
  maxWaitMs: 10,
  minBytes: 1,
  maxBytes: 1_000,
  isolationLevel: 0,
  rackId: '',
};
const NOTHING_NEW: Fetched = {
  partitionIndex: 0,
  errorCode: 0,
  highWatermark: 0,
  lastStableOffset: 0,
  logStartOffset: 0,
  divergingEpoch: { epoch: -1, endOffset: -1 },
  currentLeader: { leaderId: -1, leaderEpoch: -1 },
  preferredReadReplica: -1,
  records: [],
};
