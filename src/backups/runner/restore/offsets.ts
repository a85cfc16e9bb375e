/** Restores the offsets of groups into topics that the cluster already has. */

import { inOrder } from '../../../core/cluster/metadata/in-order.ts';
import { findApps } from '../../../core/cluster/metadata/streams-apps.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import { DescribeTopicOrigins } from '../../../core/protocol/messages/topic-origins.ts';
import { metadataOfMovedOffset } from '../../../streams/admin/streams-semantics.ts';
import type { Contents } from './contents.ts';
import { type GroupPlan, isSinkIn, type Position } from './group-plan.ts';
import type { Backup } from './history.ts';
import type { RestoreOptions } from './options.ts';
import { RestoreError, type Target } from './target.ts';
import type { TargetFacts } from './target-facts.ts';
import { listOf } from './topic-plan.ts';

/** The offsets of an existing topic. */
interface Log {
  /** For each partition, the offset below which it has the same records as the topic in the backup. */
  readonly sharedEnds: readonly number[] | undefined;
  readonly ends: readonly number[];
}

/** Plans the offsets. Without `overwrite`, an offset that a group already has is kept. @throws RestoreError */
export async function planOffsets(
  target: Target,
  { manifest, image }: Backup,
  facts: TargetFacts,
  options: RestoreOptions,
): Promise<Contents> {
  const unknown = [
    ...(options.groups ?? []).filter((id) => !image.groups.has(id)).map((id) => `group "${id}"`),
    ...(options.topics ?? []).filter((name) => !image.topicIds.has(name)).map((name) => `topic "${name}"`),
  ];
  if (unknown.length > 0) throw new RestoreError(`the backup ${manifest.id} has no ${unknown[0]}`);
  const apps = new Set(findApps(image, facts).map(({ id }) => id));
  const logs = new Map<string, Log>();
  const [absent, foreign, kept] = [new Set<string>(), new Set<string>(), new Set<string>()];
  const [warnings, losses, groups]: [string[], string[], GroupPlan[]] = [[], [], []];
  for (const [groupId, { kind, owner, offsets }] of inOrder(image.groups)) {
    if (options.groups && !options.groups.includes(groupId)) continue;
    const isShare = kind === 'share';
    const live = facts.groups.get(groupId);
    const stored = isShare
      ? [...(image.shareStates.get(groupId) ?? [])].map(([topicId, states]) => ({
          topicId,
          places: inOrder(states).map(([partition, { startOffset }]) => ({
            partition,
            offset: startOffset,
            metadata: '',
          })),
        }))
      : inOrder(offsets).map(([topicId, commits]) => ({
          topicId,
          places: inOrder(commits).map(([partition, { offset, metadata }]) => ({
            partition,
            offset,
            metadata,
          })),
        }));
    const positions: Position[] = [];
    let [pending, repeated] = [0, 0];
    for (const { topicId, places } of stored) {
      const topic = image.topics.get(topicId)?.name ?? '';
      if (options.topics && !options.topics.includes(topic)) continue;
      const log = logs.get(topic) ?? (await describeLog(target, facts, topic, topicId));
      if (log) logs.set(topic, log);
      else absent.add(topic);
      for (const { partition, offset: wanted, metadata } of places) {
        const end = log?.ends[partition];
        if (end === undefined || wanted < 0) continue;
        const current = live?.offsets.find(
          (each) => each.topic === topic && each.partition === partition,
        )?.offset;
        if (current !== undefined && !options.overwrite) {
          if (current !== wanted) kept.add(groupId);
          continue;
        }
        if (!log?.sharedEnds) foreign.add(topic);
        const offset = Math.min(wanted, end, log?.sharedEnds?.[partition] ?? end);
        positions.push({
          topic,
          partition,
          offset,
          metadata: offset === wanted ? metadata : metadataOfMovedOffset([metadata]),
          ranges: [],
        });
        pending += end - offset;
        repeated += Math.max(0, (current ?? 0) - offset);
      }
    }
    if (positions.length === 0) continue;
    if (apps.has(groupId) && !options.groups) {
      warnings.push(
        `The offsets of the streams application ${groupId} are not restored, because they belong to its state`,
      );
      continue;
    }
    if (apps.has(groupId))
      losses.push(
        `The streams application ${groupId} would count records twice or miss them, because it keeps its current state. Restore its topics instead`,
      );
    if (live?.hasMembers)
      throw new RestoreError(
        `the group ${groupId} has members, whose commits would overwrite the offsets; stop them first`,
      );
    const other = isSinkIn(image, groupId) ? 'sink' : 'group';
    const own = isShare ? 'share group' : other;
    groups.push({
      groupId,
      kind: apps.has(groupId) ? 'streams' : own,
      isShare,
      owner,
      positions,
      pending,
      repeated,
      notes: [],
    });
  }
  if (absent.size > 0)
    warnings.push(
      `The cluster lacks these topics, so their offsets are not restored: ${listOf([...absent].sort())}`,
    );
  if (kept.size > 0)
    warnings.push(
      `These groups keep the offsets that they have, unless you add --overwrite: ${listOf([...kept])}`,
    );
  if (foreign.size > 0)
    losses.push(
      `These topics were recreated, or restored below feature level ${FEATURE_LEVEL.topicOrigins}, so the offsets may refer to other records and skip them: ${listOf([...foreign].sort())}`,
    );
  return { topics: [], groups, warnings, losses };
}

/** Commits the planned offsets. */
export async function restoreOffsets({ admin }: Target, groups: readonly GroupPlan[]): Promise<void> {
  for (const { groupId, isShare, positions } of groups)
    await (isShare ? admin.alterShareOffsets(groupId, positions) : admin.alterOffsets(groupId, positions));
}

async function describeLog(
  target: Target,
  facts: TargetFacts,
  topic: string,
  sourceId: string,
): Promise<Log | undefined> {
  const existing = facts.topics.get(topic);
  if (!existing) return undefined;
  const { topicId, partitionCount } = existing;
  const partitions = Array.from({ length: partitionCount }, (_, partition) => ({ topic, partition }));
  const ends = (await target.admin.listOffsets(partitions, 'latest')).map(({ offset }) => offset);
  if (topicId === sourceId) return { ends, sharedEnds: ends };
  const { origins } = await target
    .retry((attempt) => target.cluster.sendAny(DescribeTopicOrigins, { topic, topicId }, attempt))
    .catch((error: unknown) => {
      if (error instanceof KafkaError && error.code === 'UNSUPPORTED_VERSION') return { origins: [] };
      throw error;
    });
  return { ends, sharedEnds: origins.find((origin) => origin.topicId === sourceId)?.endOffsets };
}
