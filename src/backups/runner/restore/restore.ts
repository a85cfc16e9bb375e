/**
 * Restores a backup into a running cluster. Start reading here.
 *
 * The plan (`plan.ts`) computes the whole result first. A restore then stages its topics,
 * copies their records, restores the other metadata, and then publishes all topics
 * in one step. Every step is idempotent, so running the same plan again resumes an interrupted restore.
 */

import type { Cluster } from '../../../core/client/cluster/cluster.ts';
import type { MetadataImage } from '../../../core/cluster/metadata/image.ts';
import { forEachConcurrently } from '../../../core/platform/worker-pool.ts';
import { removalTopicOf } from '../../../queues/client/admin/removal-log.ts';
import { queueTopicNames } from '../../../queues/client/names.ts';
import { EndRestore, type StagedTopic } from '../../protocol/messages/restore.ts';
import { bytesOf } from '../manifest.ts';
import { replaceText } from './batch-rewriter.ts';
import { restoreOffsets } from './offsets.ts';
import { PartitionRestorer } from './partition-restorer.ts';
import { type RestorePlan, stageTopics } from './plan.ts';
import {
  restoreAccess,
  restoreClusterConfigs,
  restoreGroupConfigs,
  restoreOrigins,
  restorePositions,
} from './state.ts';
import { RestoreError, Target, type TargetOptions } from './target.ts';
import type { TopicPlan } from './topic-plan.ts';

export { LossError, planRestore, REJECTION, type RestorePlan } from './plan.ts';

/** Each large partition holds about 30 MiB in memory. */
const LARGE_AT_ONCE = 4;
const SMALL_AT_ONCE = 32;
const SMALL_BYTES_MAX = 1024 * 1024;

interface RunOptions extends TargetOptions {
  /** Called as the copy advances. The bytes include those of an earlier, interrupted run. */
  readonly onProgress?:
    | ((progress: { readonly bytes: number; readonly totalBytes: number }) => void)
    | undefined;
}

/** The outcome of a restore. */
export interface RestoreResult {
  readonly topics: readonly {
    readonly name: string;
    readonly topicId: string;
    readonly endOffsets: readonly number[];
  }[];
  /** The number of groups whose offsets or share state were restored. */
  readonly groups: number;
}

/** Executes a plan. After a failure, no topic has changed for clients, unless the final request was applied. */
export async function runRestore(
  cluster: Cluster,
  plan: RestorePlan,
  { signal, onRetry, onProgress }: RunOptions = {},
): Promise<RestoreResult> {
  const ended = new AbortController();
  const target = new Target(cluster, {
    onRetry,
    signal: signal ? AbortSignal.any([signal, ended.signal]) : ended.signal,
  });
  const stop = () => ended.abort();
  try {
    return await run(target, plan, onProgress, stop);
  } finally {
    stop();
  }
}

/** Lists the topics of unfinished restores. */
export function listRestores(cluster: Cluster): Promise<readonly StagedTopic[]> {
  return new Target(cluster).stagedTopics();
}

/** Discards the named topics of unfinished restores, or all of them. Returns their names. */
export async function cancelRestore(cluster: Cluster, names?: readonly string[]): Promise<string[]> {
  const target = new Target(cluster);
  const staged = (await target.stagedTopics()).filter(({ name }) => names?.includes(name) ?? true);
  const unknown = names?.find((name) => !staged.some((topic) => topic.name === name));
  if (unknown !== undefined)
    throw new RestoreError(`the topic "${unknown}" is not being restored; see "odradek restore --status"`);
  await target.send(EndRestore, {
    topics: staged.map(({ name, topicId }) => ({ name, topicId, publish: false })),
  });
  return staged.map(({ name }) => name);
}

async function run(
  target: Target,
  plan: RestorePlan,
  onProgress: RunOptions['onProgress'],
  stop: () => void,
): Promise<RestoreResult> {
  const { store, image, parts } = plan;
  // The configs of a topic may be valid only under the cluster's defaults.
  if (parts.has('configs')) await restoreClusterConfigs(target, plan);
  const staged = await stageTopics(target, plan);
  const stagedAs = (name: string) => {
    const topic = staged.get(name);
    if (!topic) throw new Error(`the controller did not stage the topic ${name}`);
    return topic;
  };
  const idOf = (name: string) => stagedAs(name).topicId;
  const totalBytes = bytesOf(plan.topics);
  let bytes = 0;
  const onBytes = (more: number) => {
    bytes += more;
    onProgress?.({ bytes, totalBytes });
  };
  const copies = plan.topics.flatMap((planned) => {
    const [topic, edit] = [stagedAs(planned.name), editOf(planned, image, staged)];
    return planned.partitions.map((each) => {
      const resumeOffset = plan.resumeOffsets.get(planned.name)?.[each.partition] ?? each.selection.endOffset;
      return new PartitionRestorer({ target, store, plan: each, resumeOffset, topic, edit, onBytes });
    });
  });
  await copyAll(copies, stop);
  if (parts.has('offsets')) await restoreOffsets(target, plan.groups);
  else await restorePositions(target, plan, idOf);
  await restoreGroupConfigs(target, plan);
  if (plan.storesOrigins) await restoreOrigins(target, plan, idOf);
  // Quotas come after the copy so that they do not throttle it, and ACLs before the topics become readable.
  await restoreAccess(target, plan);
  const topics = plan.topics.map(({ name, partitions }) => ({
    name,
    topicId: idOf(name),
    endOffsets: partitions.map(({ selection }) => selection.endOffset),
  }));
  if (topics.length > 0)
    await target.send(EndRestore, {
      topics: topics.map(({ name, topicId }) => ({ name, topicId, publish: true })),
    });
  return { topics, groups: plan.groups.filter(({ positions }) => positions.length > 0).length };
}

/** After one partition has failed, `stop` interrupts the others. */
async function copyAll(copies: readonly PartitionRestorer[], stop: () => void): Promise<void> {
  const complete = (copy: PartitionRestorer) => copy.complete();
  const small = copies.filter(({ sizeBytes }) => sizeBytes <= SMALL_BYTES_MAX);
  const large = copies.filter(({ sizeBytes }) => sizeBytes > SMALL_BYTES_MAX);
  await forEachConcurrently(small, SMALL_AT_ONCE, complete, stop);
  await forEachConcurrently(large, LARGE_AT_ONCE, complete, stop);
  // A partition with one replica or with flush=os may have lost records since it was copied.
  await forEachConcurrently(copies, SMALL_AT_ONCE, complete, stop);
}

/**
 * The list of a queue's redriven dead letters names their topic by its id. Clients follow the topic's origins, but
 * those of earlier releases do not: without the new id, their next redrive would run all those jobs twice.
 */
function editOf(
  { name }: TopicPlan,
  image: MetadataImage,
  staged: ReadonlyMap<string, StagedTopic>,
): ((batches: Uint8Array) => void) | undefined {
  const queue = name.slice(name.indexOf('.') + 1, name.lastIndexOf('.'));
  if (removalTopicOf(queue) !== name) return undefined;
  const { dead } = queueTopicNames(queue);
  const [oldId, newId] = [image.topicIds.get(dead), staged.get(dead)?.topicId];
  return oldId && newId ? (batches) => replaceText(batches, oldId, newId) : undefined;
}
