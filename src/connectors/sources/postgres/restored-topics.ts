/**
 * Continues in restored topics. With `walRetentionMs`, the slot is not ahead of a restored position, so it no longer
 * reveals a restore. Replaying it into topics that are not from the same moment would repeat or skip changes.
 */

import { lineageOf } from '../../../core/client/cluster/lineage.ts';
import { progressTopicOf } from '../../../core/protocol/reading/progress.ts';
import { SourceError } from '../errors.ts';
import type { Retention } from '../state.ts';
import type { StateStore } from '../state-store.ts';
import { findTopic, type SourceContext } from '../writer.ts';
import { lost } from './slot.ts';

/** A large restore stores the origins of its topics in consecutive requests, each with its own time. */
const SAME_RESTORE_MS = 60_000;

/**
 * Returns what the position of a new session holds for `walRetentionMs`.
 * @throws SourceError `POSITION_LOST` if the state topic was replaced
 */
export async function retentionOf(context: SourceContext, store: StateStore): Promise<Retention | undefined> {
  const { stateTopic, standbyMirror, walRetentionMs } = context.settings;
  const stored = store.position?.retention;
  if (!stored && walRetentionMs === undefined) return undefined;
  const stateTopicId = await stateTopicIdOf(context);
  if (stored && stored.stateTopicId !== stateTopicId) {
    // The lineage does not tell a restore from the forced promotion of a mirror without a consistent cut.
    if (standbyMirror === undefined)
      throw new SourceError('POSITION_LOST', `${stateTopic} was restored or promoted`, {
        advice:
          'If one restore has returned all topics of the source without gaps, run the command once with --replay, which loses no change. Otherwise, run it once with --resync. Then start the source again.',
      });
    await adoptRestoredTopics(context, store, stored);
  }
  return walRetentionMs === undefined ? undefined : (stored ?? { stateTopicId, checkpoints: [] });
}

/**
 * Makes the state refer to the restored topics, so that they get no new snapshot. A missing topic still gets one.
 * @throws SourceError `POSITION_LOST` unless the topics were replaced together with the state topic, or none was
 */
export async function adoptRestoredTopics(
  context: SourceContext,
  store: StateStore,
  retention: Retention,
): Promise<void> {
  const { client, settings } = context;
  const { stateTopic, outbox } = settings;
  const stateTopicId = await stateTopicIdOf(context);
  const state = await lineageOf(client.internalCluster(), stateTopic, stateTopicId);
  const isStateReplaced = stateTopicId !== retention.stateTopicId;
  // A table without a fingerprint gets a snapshot anyway.
  const tables = store.tables.filter(({ fingerprint, topicId }) => fingerprint && topicId);
  const topics = tables.flatMap(({ topic }) => [topic, progressTopicOf(topic)]);
  for (const topic of new Set([...topics, ...(outbox?.topics ?? []), ...(outbox?.queues ?? [])])) {
    const topicId = await findTopic(client, topic);
    if (topicId === undefined) continue;
    const { restoredMs, origins } = await lineageOf(client.internalCluster(), topic, topicId);
    const table = tables.find((each) => each.topic === topic);
    const isSame = table?.topicId === topicId;
    const isCopy = !isSame && origins.some((origin) => origin.topicId === table?.topicId);
    const fits = isStateReplaced
      ? (!table || isCopy) && Math.abs(restoredMs - state.restoredMs) <= SAME_RESTORE_MS
      : !table || isSame;
    if (!fits) throw lost(`${topic} and ${stateTopic} were not restored or promoted together`);
    if (table) store.set({ ...table, topicId });
  }
  retention.stateTopicId = stateTopicId;
}

async function stateTopicIdOf({ client, settings }: SourceContext): Promise<string> {
  const [{ topicId }] = await client.admin().describeTopics([settings.stateTopic]);
  return topicId;
}
