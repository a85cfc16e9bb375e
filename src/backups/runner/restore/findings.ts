/** Describes what the operator must know about the planned topics. Pure: no I/O. */

import { addTo } from '../../../core/client/grouping.ts';
import { queueOf } from '../../../queues/metadata/queue-topics.ts';
import { bytesOf } from '../manifest.ts';
import type { History } from './history.ts';
import type { RestoreOptions } from './options.ts';
import type { PartitionPlan } from './survey.ts';
import type { TargetFacts } from './target-facts.ts';
import { listOf, SCHEMAS_TOPIC, type TopicPlan } from './topic-plan.ts';

/** The surprises of a plan. A loss prevents the restore unless the operator accepts it. */
export interface Findings {
  readonly warnings: string[];
  readonly losses: string[];
}

interface Facts {
  readonly history: History;
  readonly target: TargetFacts;
  readonly options: RestoreOptions;
  readonly topics: readonly TopicPlan[];
}

/** Examines the planned topics. */
export function examineTopics(facts: Facts): Findings {
  const findings: Findings = { warnings: [], losses: [] };
  for (const topic of facts.topics) {
    examineRetention(topic, findings);
    examinePointInTime(topic, facts.history, findings);
  }
  examineEmptiness(facts, findings);
  examineLeftOut(facts, findings);
  examineQueues(facts, findings);
  examineWriters(facts, findings);
  return findings;
}

const timeText = (ms: number): string => new Date(ms).toISOString();

function examineRetention({ name, config, partitions, records }: TopicPlan, { warnings }: Findings): void {
  const old = partitions.reduce((sum, { oldRecords }) => sum + oldRecords, 0);
  if (old > 0)
    warnings.push(
      `Retention will delete old records soon after the restore, up to ${old} of the ${records} in ${name}, unless you add --config ${name}:retention.ms=-1`,
    );
  if (
    config.retentionBytes >= 0 &&
    partitions.some(({ segments }) => bytesOf(segments) > config.retentionBytes)
  )
    warnings.push(
      `Retention may delete records of ${name} right after the restore, unless you add --config ${name}:retention.bytes=-1`,
    );
  if (config.tiering?.isCopyDisabled)
    warnings.push(
      `All records of ${name} will be on local disks, because it has remote.log.copy.disable=true. To upload them, add ` +
        `--config ${name}:remote.log.copy.disable=false --config ${name}:local.retention.ms=3600000`,
    );
}

function examinePointInTime(
  topic: TopicPlan,
  { backup, earlier }: History,
  { warnings, losses }: Findings,
): void {
  const { name, queue, partitions } = topic;
  const exact = earlier
    ? `For an exact state, restore the backup ${earlier.manifest.id} without --until`
    : 'There is no backup from before that time';
  const spanText = ({ partition, missing }: PartitionPlan) =>
    missing ? `${name}-${partition} at offsets ${missing.baseOffset} to ${missing.endOffset - 1}` : [];
  const lacking = partitions.filter(({ endsInMissing }) => endsInMissing).flatMap(spanText);
  // Nobody waits for a reply across a restore.
  if (lacking.length > 0 && name !== `${queue}.replies`)
    losses.push(
      `Records that may have existed at the point in time were deleted before a backup could copy them: ${listOf(lacking)}. ${exact}`,
    );
  else if (earlier && partitions.some(({ missing }) => missing))
    warnings.push(`No backup has these deleted records: ${listOf(partitions.flatMap(spanText))}`);
  const erased = partitions.flatMap(({ partition, isErasedSince }) =>
    isErasedSince ? `${name}-${partition}` : [],
  );
  if (erased.length > 0)
    losses.push(
      `Jobs or dead letters that may have existed at the point in time were erased before a backup could copy them: ${listOf(erased)}. ${exact}`,
    );
  if (partitions.some(({ isCompactedSince }) => isCompactedSince))
    losses.push(
      `Compaction may have removed values that ${name} had at the point in time. ${exact}. A min.compaction.lag.ms above the interval of backups keeps such values for later backups`,
    );
  const hidden = partitions.flatMap(({ partition, hiddenRecords, selection }) =>
    hiddenRecords > 0
      ? `${hiddenRecords} in ${name}-${partition} after offset ${selection.plainEndOffset}`
      : [],
  );
  if (hidden.length > 0)
    warnings.push(
      'Records with timestamps before the point in time are left out, because they follow one with a much later timestamp. ' +
        `If its producer's clock is wrong, choose a later time or restore without --until: ${listOf(hidden)}`,
    );
  const returns = partitions.some(
    ({ ranges: [first, second] }) => first && second && first.baseOffset < second.backup.startOffset,
  );
  if (earlier && returns && queue === undefined)
    warnings.push(
      `${name} gets back the records that were deleted between ${timeText(earlier.manifest.timeMs)} and ${timeText(backup.manifest.timeMs)}`,
    );
}

/** One empty topic is normal: for example, the results of a pipeline that had not started yet. */
function examineEmptiness({ history, topics }: Facts, { warnings, losses }: Findings): void {
  const ordinary = topics.filter(({ name }) => name !== SCHEMAS_TOPIC);
  if (ordinary.some(({ records }) => records > 0)) return;
  const replaced = ordinary.filter(({ replaces }) => replaces).map(({ name }) => name);
  const why = history.untilMs === undefined ? 'in the backup' : `from before ${timeText(history.untilMs)}`;
  if (replaced.length > 0)
    losses.push(`There are no records ${why}, so the restore would empty ${listOf(replaced)}`);
  else if (history.untilMs !== undefined) warnings.push(`There are no records ${why}`);
}

function examineLeftOut(
  { history: { backup, earlier }, target, options, topics }: Facts,
  findings: Findings,
): void {
  const { manifest, image } = backup;
  const selected = new Set(topics.map(({ source }) => source.name));
  if (!options.topics && manifest.excludedTopics?.length)
    findings.warnings.push(
      `These topics were excluded from the backup, and are not restored: ${listOf(manifest.excludedTopics)}`,
    );
  const deleted = (earlier?.manifest.topics ?? [])
    .filter(({ name, topicId }) => !image.topics.has(topicId) && (!options.topics || selected.has(name)))
    .map(({ name }) => name);
  if (deleted.length > 0)
    findings.losses.push(
      `These topics were deleted, possibly after the point in time, and only the backup ${earlier?.manifest.id} has their records: ${listOf(deleted)}`,
    );
  if (
    manifest.clusterId !== target.clusterId &&
    manifest.topics.some(({ name }) => name === SCHEMAS_TOPIC) &&
    !selected.has(SCHEMAS_TOPIC)
  )
    findings.warnings.push(
      target.topics.has(SCHEMAS_TOPIC)
        ? 'This cluster has its own schema registry, in which the schema ids of the restored records may mean other schemas'
        : `The records may require the schemas of the backup; restore them with --topic ${SCHEMAS_TOPIC}`,
    );
}

/** Jobs move between the topics of a queue. One that has moved since the backup would be in neither topic. */
function examineQueues({ history: { backup }, target, topics }: Facts, { warnings, losses }: Findings): void {
  const selected = new Set(topics.map(({ source }) => source.name));
  const others = backup.manifest.topics.filter(({ name }) => !selected.has(name));
  const queues = new Map<string, TopicPlan[]>();
  for (const topic of topics) if (topic.queue !== undefined) addTo(queues, topic.queue, topic);
  for (const [queue, own] of queues) {
    const missing = others
      .filter(({ topicId }) => {
        const topic = backup.image.topics.get(topicId);
        return topic && queueOf(backup.image, topic) === queue;
      })
      .map(({ name }) => name);
    if (missing.length === 0) continue;
    const text = `The queue ${queue} also consists of ${listOf(missing)}; add them with --topic`;
    if (own.some(({ replaces }) => replaces) && missing.some((name) => target.topics.has(name)))
      losses.push(`${text}. Otherwise the jobs that have moved between its topics are lost or repeated`);
    else warnings.push(text);
  }
}

/** Names the groups that may be ahead of their results, because their inputs are not restored. */
function examineWriters({ history, target, options, topics }: Facts, { warnings }: Findings): void {
  const { image, manifest } =
    history.untilMs === undefined ? history.backup : (history.earlier ?? history.backup);
  if (options.newName !== undefined || manifest.clusterId !== target.clusterId) return;
  const isKnown = history.untilMs === undefined || history.earlier !== undefined;
  const restored = new Set(topics.map(({ name }) => name));
  const ahead = [...target.groups]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .flatMap(([groupId, { offsets }]) => {
      const inputs = offsets.filter(({ topic, partition, offset }) => {
        const topicId = image.topicIds.get(topic) ?? '';
        const before =
          image.groups.get(groupId)?.offsets.get(topicId)?.get(partition)?.offset ??
          image.shareStates.get(groupId)?.get(topicId)?.get(partition)?.startOffset;
        return !restored.has(topic) && offset > ((isKnown && before) || 0);
      });
      return inputs.length === 0
        ? []
        : `${groupId} (${listOf([...new Set(inputs.map(({ topic }) => topic))])})`;
    });
  if (ahead.length > 0)
    warnings.push(
      'These groups keep their current offsets in topics that are not restored. If one of them writes to a restored ' +
        `topic, it will not write the lost results again, so restore its input too or reset its offsets: ${listOf(ahead)}`,
    );
}
