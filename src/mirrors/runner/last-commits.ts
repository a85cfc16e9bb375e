/**
 * Copies the outcome of the last transaction of each transactional id. A two-phase sink, such as Flink's, commits that
 * transaction again when it resumes from a savepoint.
 */

import { inRequests } from '../../backups/runner/restore/target.ts';
import { addTo } from '../../core/client/grouping.ts';
import { forEachConcurrently } from '../../core/platform/worker-pool.ts';
import { ERROR_CODE, KafkaError } from '../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL, levelMessage } from '../../core/protocol/feature-levels.ts';
import { DescribeProducers } from '../../core/protocol/messages/describe-producers.ts';
import { DescribeTransactions } from '../../core/protocol/messages/describe-transactions.ts';
import { ListTransactions } from '../../core/protocol/messages/list-transactions.ts';
import { type LastCommit, type MirroredTopic, PromoteMirror } from '../protocol/messages/mirror.ts';
import { type PartitionPair, pairsOf } from './choice.ts';
import { MirrorError, type RemoteCluster, succeeded } from './remote-cluster.ts';

/** What a partition of the source knows about a transactional producer. */
interface Trace {
  readonly pair: PartitionPair;
  readonly producerEpoch: number;
  readonly lastSequence: number;
  readonly lastTimestamp: number;
}

const CONCURRENCY = 32;
/** Flink can use a new id for each checkpoint, and a savepoint has only the newest ones. */
const PRODUCERS_MAX = 10_000;

/** Copies the commits of the producers that have written to promoted `topics`, and describes what it leaves out. */
export async function copyLastCommits(
  source: RemoteCluster,
  target: RemoteCluster,
  topics: readonly MirroredTopic[],
): Promise<{ count: number; notes: string[] }> {
  const pairs = pairsOf(
    topics.filter((each) => source.topics.get(each.name)?.topicId === each.sourceTopicId),
  );
  const traces = await tracesIn(source, pairs);
  const newest = [...traces]
    .map(([id, all]) => ({ id, atMs: Math.max(...all.map(({ lastTimestamp }) => lastTimestamp)) }))
    .sort((a, b) => b.atMs - a.atMs)
    .slice(0, PRODUCERS_MAX)
    .map(({ id }) => id);
  if (newest.length === 0) return { count: 0, notes: [] };
  const states = await describeIds(source, newest);
  // The ends are read last, so that every commit seen above is within them.
  const incomplete = new Set<PartitionPair>();
  await forEachConcurrently(pairs, CONCURRENCY, async (pair) => {
    if ((await source.offsetOf(pair.from, 'end')) !== pair.topic.endOffsets[pair.to.partition])
      incomplete.add(pair);
  });
  const notes = new Set<string>();
  if (traces.size > newest.length)
    notes.add(`the transactions of the ${traces.size - newest.length} oldest producers`);
  if (states.length < newest.length)
    notes.add(
      `the transactions of ${newest.length - states.length} producers whose ids the source does not list; allow DESCRIBE on its transactional ids, and repeat the command`,
    );
  const commits = states.flatMap(
    ({ transactionalId, transactionState, producerId, producerEpoch }): LastCommit[] => {
      const last = traces.get(producerId)?.filter((each) => each.producerEpoch === producerEpoch) ?? [];
      if (!transactionState.endsWith('Commit') || last.length === 0) return [];
      const late = last.find(({ pair }) => incomplete.has(pair));
      if (late) {
        notes.add(`the transactions in ${late.pair.topic.name}: the source has records that the copy lacks`);
        return [];
      }
      // A commit that raises the epoch (KIP-890) leaves no sequence number in the new one.
      const wasRaised = last.every(({ lastSequence }) => lastSequence < 0);
      return [{ transactionalId, producerId, producerEpoch: producerEpoch - Number(wasRaised) }];
    },
  );
  for (const lastCommits of inRequests(commits))
    await target.sendAny(PromoteMirror, { topics: [], lastCommits }).catch((cause: unknown) => {
      if (!(cause instanceof KafkaError && cause.code === 'UNSUPPORTED_VERSION')) throw cause;
      throw new MirrorError(levelMessage(FEATURE_LEVEL.copiedCommits, 'they require'), { cause });
    });
  return { count: commits.length, notes: [...notes] };
}

/** Returns the producers that have ended a transaction in these partitions, by producer id. */
async function tracesIn(
  source: RemoteCluster,
  pairs: readonly PartitionPair[],
): Promise<Map<number, Trace[]>> {
  const traces = new Map<number, Trace[]>();
  await forEachConcurrently(pairs, CONCURRENCY, async (pair) => {
    const { topics } = await source.send(source.leaderOf(pair.from).leaderId, DescribeProducers, {
      topics: [{ name: pair.from.topic, partitionIndexes: [pair.from.partition] }],
    });
    for (const partition of topics.flatMap(({ partitions }) => partitions))
      for (const producer of succeeded(partition).activeProducers)
        if (producer.coordinatorEpoch >= 0) addTo(traces, producer.producerId, { ...producer, pair });
  });
  return traces;
}

/** Each broker lists the transactional ids that it coordinates. */
async function describeIds(source: RemoteCluster, producerIds: readonly number[]) {
  const states = [];
  for (const nodeId of source.nodeIds)
    for (const producerIdFilters of inRequests(producerIds)) {
      const listed = await source.send(nodeId, ListTransactions, {
        stateFilters: [],
        producerIdFilters,
        durationFilter: -1,
        transactionalIdPattern: null,
      });
      if (listed.errorCode === ERROR_CODE.NOT_COORDINATOR) break;
      const transactionalIds = succeeded(listed).transactionStates.map((each) => each.transactionalId);
      const { transactionStates } = await source.send(nodeId, DescribeTransactions, { transactionalIds });
      states.push(...transactionStates.map(succeeded));
    }
  return states;
}
