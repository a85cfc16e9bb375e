/** Shows the plan and the result of `odradek restore`. */

import { bytesOf } from '../../backups/runner/manifest.ts';
import type { RestorePlan, RestoreResult } from '../../backups/runner/restore/restore.ts';
import { listOf } from '../../backups/runner/restore/topic-plan.ts';
import { printable } from '../../core/platform/text/printable.ts';
import { note, say, table } from '../output.ts';
import { sizeText } from '../partition-table.ts';

/** Prints the plan, except with `--json`, and then its gaps and warnings. */
export function showPlan(plan: RestorePlan, json: boolean): void {
  if (!json) say([printable(headingOf(plan)), ...tablesOf(plan), ...partsOf(plan).map(printable)].join('\n'));
  for (const { topic, partition, baseOffset, endOffset, reason } of plan.gaps)
    note(`gap: ${topic}-${partition} lacks the offsets ${baseOffset} to ${endOffset - 1}: ${reason}`);
  for (const warning of plan.warnings) note(`warning: ${warning}`);
}

function headingOf({ manifest, targetClusterId, untilMs, earlierId }: RestorePlan): string {
  const into = targetClusterId === manifest.clusterId ? 'the same cluster' : `cluster ${targetClusterId}`;
  const heading = `backup ${manifest.id} of cluster ${manifest.clusterId}, into ${into}`;
  if (untilMs === undefined) return heading;
  return `${heading} as of ${new Date(untilMs).toISOString()} (backup before that time: ${earlierId ?? 'none'})`;
}

function tablesOf({ topics, groups }: RestorePlan): string[] {
  const topicRows = topics.map(({ name, partitions, replicationFactor, records, sizeBytes, replaces }) => [
    name,
    partitions.length,
    replicationFactor,
    records,
    sizeText(sizeBytes),
    replaces ? 'replace' : 'create',
  ]);
  const groupRows = groups.map(({ groupId, kind, pending, repeated, notes }) => [
    groupId,
    kind,
    pending,
    repeated,
    notes.join('; '),
  ]);
  return [
    ...(topics.length > 0
      ? [table(['topic', 'partitions', 'replicas', 'records', 'size', 'action'], topicRows)]
      : []),
    ...(groups.length > 0
      ? ['', table(['consumer', 'kind', 'pending', 'repeated', 'notes'], groupRows)]
      : []),
  ];
}

function partsOf(plan: RestorePlan): string[] {
  const { newUsers, acls, quotas } = accessOf(plan);
  return [
    ...(newUsers.length > 0 ? [`new users: ${listOf(newUsers)}`] : []),
    ...(acls > 0 ? [`ACLs: ${acls}`] : []),
    ...(quotas > 0 ? [`quotas: ${quotas}`] : []),
  ];
}

function accessOf({ image, parts, newUsers }: RestorePlan): {
  newUsers: readonly string[];
  acls: number;
  quotas: number;
} {
  return {
    newUsers,
    acls: parts.has('acls') ? image.acls.size : 0,
    quotas: parts.has('quotas') ? image.clientQuotas.size : 0,
  };
}

/** Returns the last line of a restore. */
export function resultText({ topics, parts, gaps }: RestorePlan, result: RestoreResult): string {
  if (topics.length === 0 && parts.size > 0)
    return `restored ${[...parts].join(', ')} (groups: ${result.groups})`;
  const records = topics.reduce((sum, topic) => sum + topic.records, 0);
  const counts = `topics: ${topics.length}, groups: ${result.groups}${gaps.length > 0 ? `, gaps: ${gaps.length}` : ''}`;
  return `restored ${records} records from ${sizeText(bytesOf(topics))} (${counts})`;
}

/** Returns the output of `--json`. */
export function summaryOf(plan: RestorePlan, result: RestoreResult | undefined): object {
  const { manifest, targetClusterId, topics, groups, gaps, warnings, losses } = plan;
  return {
    backupId: manifest.id,
    earlierBackupId: plan.earlierId,
    sourceClusterId: manifest.clusterId,
    clusterId: targetClusterId,
    isDryRun: !result,
    topics: topics.map(({ name, partitions, replicationFactor, records, sizeBytes, replaces }, index) => ({
      name,
      partitions: partitions.length,
      replicationFactor,
      records,
      sizeBytes,
      replaces,
      ...result?.topics[index],
    })),
    groups: result?.groups,
    consumers: groups.map(({ groupId, kind, pending, repeated, ahead = 0, notes, positions }) => ({
      groupId,
      kind,
      pending,
      repeated,
      ahead,
      notes,
      offsets: positions.map(({ topic, partition, offset }) => ({ topic, partition, offset })),
    })),
    ...accessOf(plan),
    gaps,
    warnings,
    losses,
  };
}
