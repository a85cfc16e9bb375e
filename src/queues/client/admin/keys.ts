/** Merges the largest keys of a fair queue's partitions. `Admin` loads this module on demand. */

import type { AdminCalls } from '../../../core/client/admin/calls.ts';
import { check, integer, object } from '../../../core/client/option-rules.ts';
import { CALL_RULES, type CallOptions } from '../../../core/client/waiting.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import {
  backlogOf,
  LISTED_KEYS_MAX,
  type ListedShareKey,
  ListShareKeys,
} from '../../protocol/messages/list-share-keys.ts';
import { checkQueueName, PRIORITIES, queueTopicNames } from '../names.ts';
import { isForeign } from '../ownership.ts';
import { unsupported } from '../unsupported.ts';
import { atLeader, type PartitionRef } from './partition-reads.ts';
import { QueueSurvey } from './survey.ts';

/** The options for listing the keys of a queue. */
export interface ListQueueKeysOptions extends CallOptions {
  /** The maximum number of keys to return, from 1 to 100. Default 20. */
  readonly limit?: number | undefined;
}

/** The unfinished jobs of one key, over all partitions and priorities. Delayed jobs are not counted. */
export interface QueueKey {
  /** The first 1,024 bytes of the key, or null for the jobs without a key. */
  readonly key: Uint8Array | null;
  /** The number of jobs that wait for a worker or for the key's limits. */
  readonly waiting: number;
  /** The number of jobs that workers hold. */
  readonly running: number;
  /** The number of jobs that wait for a short backoff. */
  readonly retrying: number;
  /** The end of the key's postponement or of its used-up rate limit in milliseconds since the epoch, or null. */
  readonly limitedUntilMs: number | null;
}

/** The result of `listQueueKeys`. */
export interface QueueKeys {
  /** The keys with the most unfinished jobs, the largest first. */
  readonly keys: readonly QueueKey[];
  /** False if a leader has not indexed its whole backlog yet, or still counts cancelled jobs of a very large one. */
  readonly isExact: boolean;
}

const OPTIONS = object({ ...CALL_RULES, limit: integer(1, LISTED_KEYS_MAX) });

export async function listQueueKeys(
  calls: AdminCalls,
  queue: string,
  options: ListQueueKeysOptions,
): Promise<QueueKeys> {
  checkQueueName(queue);
  check('listQueueKeys', OPTIONS, options);
  const { limit = 20 } = options;
  const survey = await QueueSurvey.open(calls, [queue]);
  if (survey.partitionsOf(queue).length === 0)
    throw new KafkaError('UNKNOWN_TOPIC_OR_PARTITION', `there is no queue "${queue}"`);
  const partitions = PRIORITIES.map((priority) => queueTopicNames(queue)[priority])
    .filter((topic) => topic === queue || !isForeign(queue, survey.ownerOf(topic)))
    .flatMap((topic) => survey.partitionsOf(topic));
  const lists = await Promise.all(partitions.map((of) => keysIn(calls, queue, of, limit, [])));
  const candidates = merged(lists.flatMap(({ keys }) => keys)).slice(0, LISTED_KEYS_MAX);
  // A key that is large in one partition can be too small for the list of another.
  const remainders = await Promise.all(
    lists.flatMap(({ of, keys, hasMore }) => {
      const missing = candidates
        .map(({ hash }) => hash)
        .filter((hash) => !keys.some((each) => each.hash === hash));
      return hasMore && missing.length > 0 ? keysIn(calls, queue, of, missing.length, missing) : [];
    }),
  );
  return {
    keys: merged([...candidates, ...remainders.flatMap(({ keys }) => keys)])
      .slice(0, limit)
      .map(({ key, waiting, running, retrying, limitedUntilMs }) => ({
        key: key && new Uint8Array(key),
        waiting,
        running,
        retrying,
        limitedUntilMs: limitedUntilMs || null,
      })),
    isExact: [...lists, ...remainders].every(({ isExact }) => isExact),
  };
}

async function keysIn(
  calls: AdminCalls,
  groupId: string,
  of: PartitionRef,
  keysMax: number,
  hashes: number[],
) {
  const request = { groupId, topic: of.topic, partition: of.partition, keysMax, hashes };
  try {
    return { of, ...(await atLeader(calls, of, (id) => calls.cluster.send(id, ListShareKeys, request))) };
  } catch (error) {
    if (error instanceof KafkaError && error.code === 'UNSUPPORTED_VERSION')
      throw unsupported(FEATURE_LEVEL.keyFairness, 'listing the keys of a queue requires');
    throw error;
  }
}

/** Adds up the entries of each key, and returns the largest first. The first entry of a key provides its bytes. */
function merged(entries: readonly ListedShareKey[]): ListedShareKey[] {
  const sums = new Map<number, ListedShareKey>();
  for (const entry of entries) {
    const sum = sums.get(entry.hash);
    sums.set(
      entry.hash,
      sum
        ? {
            ...sum,
            waiting: sum.waiting + entry.waiting,
            running: sum.running + entry.running,
            retrying: sum.retrying + entry.retrying,
            limitedUntilMs: Math.max(sum.limitedUntilMs, entry.limitedUntilMs),
          }
        : entry,
    );
  }
  return [...sums.values()].sort((a, b) => backlogOf(b) - backlogOf(a) || a.hash - b.hash);
}
