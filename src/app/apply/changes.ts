/** Compares one declared topic, queue or schedule with the cluster, and decides which differences lose data. Pure. */

import {
  canonicalTopicConfig,
  TOPIC_CONFIGS,
  topicConfigProblem,
} from '../../core/cluster/metadata/topic-config.ts';
import { PRIORITIES, queueTopicConfigs, queueTopicNames } from '../../queues/client/names.ts';
import { configsOf } from '../../queues/client/settings.ts';
import type { QueueModel, ScheduleTiming, TopicModel } from '../model.ts';
import type { MarkedPart } from './mark.ts';
import type {
  Affected,
  Change,
  Consent,
  DeclaredPart,
  Findings,
  Observed,
  ObservedConfigs,
  ObservedTopic,
} from './types.ts';

/** The cluster and the tools for reassignments set these, so they stay although they are not declared. */
const OPERATIONAL = /^keep\.tombstones$|\.throttled\.replicas$/;
const KEEP_TOMBSTONES = 'keep.tombstones';
const STATUS_RETENTION = 'job.status.retention.ms';
const NONE: ObservedConfigs = new Map();

interface Subject {
  readonly declared: DeclaredPart;
  readonly earlier: MarkedPart | undefined;
  /** Names the parts and applications that read it. */
  readonly readers: readonly string[];
}

/** Returns a text that is the same for a declared schedule and for its stored form. */
export const scheduleText = (
  json: string | undefined,
  timing: { readonly [Key in keyof ScheduleTiming]?: ScheduleTiming[Key] | null | undefined },
): string =>
  JSON.stringify([
    json,
    timing.cron ?? '',
    timing.everyMs,
    timing.timeZone ?? 'UTC',
    timing.key,
    timing.priority ?? 'normal',
  ]);

/** Adds the steps and problems of one part to `found`. */
export function changesOf(subject: Subject, observed: Observed, consent: Consent, found: Findings): void {
  const { part, topic, queue, schedule } = subject.declared;
  const { steps, problems } = found;
  const title = `The ${part.kind} ${part.name}`;
  if (schedule) {
    const stored = observed.schedules.get(schedule.queue)?.get(schedule.name);
    const isSame = stored === scheduleText(JSON.stringify(schedule.value), schedule.options);
    if (!isSame || subject.earlier?.timing !== part.timing) steps.push({ type: 'schedule', part, schedule });
  }
  if (!topic && !queue) return;
  const existing = observed.topics.get(part.name);
  const invalid = Object.entries(topic?.configs ?? {}).flatMap(
    ([name, value]) => topicConfigProblem(name, value) ?? [],
  );
  const misfits = [...invalid, ...misfitsOf(part, observed)];
  problems.push(...misfits.map((misfit) => `${title} cannot be applied: ${misfit}.`));
  if (misfits.length > 0) return;

  planLayout(subject, observed, consent, found);
  const losses: string[] = [];
  if (queue) losses.push(...planQueue(part, queue, observed, found));
  else if (topic && existing) {
    const { configs = NONE } = existing;
    // A mirror stores the defaults of its source, which is no drift.
    const unset = [...configs]
      .filter(([name, { value, fallback }]) => !OPERATIONAL.test(name) && value !== fallback)
      .map(([name]) => [name, null]);
    const set = Object.entries(topic.configs).map(([name, value]) => [
      name,
      canonicalTopicConfig(name, value),
    ]);
    // The cluster sets this only on a topic that is compacted already, and later nothing shows that keys have moved.
    const grows = (topic.partitions ?? 0) > existing.partitions;
    const implied = grows && !isCompacted(topic) ? [[KEEP_TOMBSTONES, 'true']] : [];
    const changes = differences(configs, Object.fromEntries([...unset, ...implied, ...set]));
    found.notes.push(...movedKeyWarnings(topic, existing));
    losses.push(...lossesOf(configs, changes));
    const retention = changes.find(({ name }) => name === 'retention.ms');
    const isByAge = retention && losses.every((loss) => loss.startsWith(`${retention.name} `));
    const affects =
      losses.length > 0
        ? [{ topic: part.name, olderThanMs: isByAge ? Number(retention.to) : undefined }]
        : [];
    if (changes.length > 0) steps.push({ type: 'alter', part, changes, affects });
    const { from } = changes.find(({ name, isReset }) => name === 'min.insync.replicas' && isReset) ?? {};
    if (Number(from) > (existing.replicationFactor >= 3 ? 2 : 1))
      problems.push(
        `${title} has min.insync.replicas=${from}, and its default is less durable. Declare the value that you want.`,
      );
  }
  for (const loss of losses)
    if (consent.deleteData) found.notes.push(`${title} loses data: ${loss}.`);
    else problems.push(`${title} would lose data: ${loss}. Declare the current value, or use --delete-data.`);
}

const isCompacted = (topic: TopicModel | undefined): boolean =>
  topic?.configs['cleanup.policy']?.includes('compact') ?? false;

/** Warns if compaction starts on a topic whose keys may have moved. The cluster does not record added partitions. */
function movedKeyWarnings(
  topic: TopicModel,
  { configs = NONE, partitions, isUnused }: ObservedTopic,
): string[] {
  const startsCompaction = isCompacted(topic) && !configs.get('cleanup.policy')?.value.includes('compact');
  if (!startsCompaction || partitions === 1 || isUnused) return [];
  const subject = `Warning: if the topic ${topic.name} has ever gained partitions`;
  const isKept = (topic.configs[KEEP_TOMBSTONES] ?? configs.get(KEEP_TOMBSTONES)?.value) === 'true';
  return [
    isKept
      ? `${subject}, a moved key can have two rows in a view. Choose a new name for a topic that views read.`
      : `${subject}, deleted keys can reappear, and a moved key can have two rows in a view. Declare configs: { '${KEEP_TOMBSTONES}': true }, or choose a new name if views read it.`,
  ];
}

/** A queue cannot use a plain topic, and the topic of a queue deletes the records that its workers finish. */
function misfitsOf({ kind, name }: MarkedPart, { topics }: Observed): string[] {
  const owner = topics.get(name)?.queue;
  if (kind !== 'queue') return owner ? [`its topic belongs to the queue ${owner}; choose another name`] : [];
  return Object.values(queueTopicNames(name))
    .filter((topic) => topics.has(topic) && topics.get(topic)?.queue !== name)
    .map(
      (topic) =>
        `the topic ${topic} was not created for it; choose another name, or see "odradek queues adopt --help"`,
    );
}

function planLayout(
  { declared, earlier, readers }: Subject,
  { topics }: Observed,
  consent: Consent,
  found: Findings,
): void {
  const { part, topic, queue } = declared;
  const { name } = part;
  const { partitions, replicationFactor } = topic ?? queue ?? {};
  const title = `The ${part.kind} ${name}`;
  const existing = topics.get(name);
  if (!existing) {
    const configs = topic?.configs ?? queueTopicConfigs(name, 'normal');
    const layout = { partitions: partitions ?? (queue ? 1 : -1), replicationFactor: replicationFactor ?? -1 };
    found.steps.push({ type: 'create', part, topic: { name, ...layout, configs } });
    if (earlier?.topicId !== undefined)
      found.notes.push(`${title} was deleted since it was applied, and starts empty.`);
    return;
  }
  // A restore into a smaller cluster lowers the factor, and that must not prevent a deployment.
  if (replicationFactor !== undefined && replicationFactor !== existing.replicationFactor)
    found.notes.push(
      `Warning: the ${part.kind} ${name} keeps its replication factor of ${existing.replicationFactor}, not ${replicationFactor}. Change it with "odradek topics move ${queue ? '--queue ' : ''}${name} --replication-factor ${replicationFactor}".`,
    );
  if (partitions === undefined) return;
  if (partitions < existing.partitions)
    found.problems.push(
      `${title} has ${existing.partitions} partitions, which cannot be reduced to ${partitions}. Declare ${existing.partitions}, or choose a new name.`,
    );
  const isTable = isCompacted(topic) && (part.kind !== 'topic' || readers.length > 0);
  if (partitions > existing.partitions && isTable)
    found.problems.push(
      `${title} cannot get more partitions, because a moved key would have two rows. Choose a new name.`,
    );
  else if (partitions > existing.partitions && !consent.moveKeys)
    found.problems.push(
      `${title} would get more partitions, which moves keys and breaks their order${readers.length > 0 ? ` for ${readers.join(', ')}` : ''}. Choose a new name, or use --move-keys.`,
    );
  for (const each of queue ? PRIORITIES.map((priority) => queueTopicNames(name)[priority]) : [name]) {
    const from = topics.get(each)?.partitions ?? partitions;
    if (from < partitions) found.steps.push({ type: 'grow', part, topic: each, from, to: partitions });
  }
}

/** A setting of a queue that is stored as a config of one of its topics. */
interface QueueRetention {
  readonly name: keyof QueueModel['settings'];
  readonly role: 'status' | 'dead';
  readonly config: string;
  readonly value: number;
}

export function queueRetentionsOf({ settings }: QueueModel): [status: QueueRetention, dead: QueueRetention] {
  const { statusRetentionMs = Number(TOPIC_CONFIGS.get(STATUS_RETENTION)?.default) } = settings;
  return [
    { name: 'statusRetentionMs', role: 'status', config: STATUS_RETENTION, value: statusRetentionMs },
    {
      name: 'deadLetterRetentionMs',
      role: 'dead',
      config: 'retention.ms',
      value: settings.deadLetterRetentionMs ?? -1,
    },
  ];
}

/** Returns the losses. */
function planQueue(part: MarkedPart, queue: QueueModel, observed: Observed, { steps }: Findings): string[] {
  const names = queueTopicNames(queue.name);
  const { normal, delayed, dead, status } = names;
  const wanted = queueRetentionsOf(queue);
  const stored = observed.settings.get(queue.name) ?? NONE;
  const affects: Affected[] = [];
  const retentions = wanted.flatMap(({ name, role, config, value }): Change[] => {
    const configs = observed.topics.get(names[role])?.configs;
    const [change] = configs ? differences(configs, { [config]: value }) : [];
    if (change && isLower(change.to, change.from)) affects.push({ topic: names[role], olderThanMs: value });
    return change ? [{ ...change, name }] : [];
  });
  const changes = [...differences(stored, configsOf(queue.settings)), ...retentions];
  const isPrepared =
    [normal, delayed, dead, status].every((topic) => observed.topics.has(topic)) &&
    stored.get('errors.deadletterqueue.topic.name')?.fallback !== undefined;
  const settings = { deadLetterRetentionMs: null, ...queue.settings, statusRetentionMs: wanted[0].value };
  if (changes.length > 0 || !isPrepared)
    steps.push({ type: 'configure', part, queue: { ...queue, settings }, changes, affects });
  return retentions.flatMap(({ name, from, to }) => fall(name, from, to));
}

/** A config that is null or undefined in `wanted` is reset. */
function differences(
  stored: ObservedConfigs,
  wanted: Readonly<Record<string, string | number | null | undefined>>,
): Change[] {
  return Object.entries(wanted).flatMap(([name, value]): Change[] => {
    const { value: from, fallback } = stored.get(name) ?? {};
    if (value === null || value === undefined)
      return fallback === undefined ? [] : [{ name, from, to: fallback, isReset: true }];
    const isSame = typeof value === 'number' ? Number(from) === value : from === value;
    return isSame ? [] : [{ name, from, to: String(value), isReset: false }];
  });
}

/** Compares two limits. A negative one is no limit. */
export const isLower = (limit: string, than = '-1'): boolean =>
  Number(limit) >= 0 && (Number(than) < 0 || Number(limit) < Number(than));

/** Describes a limit that becomes lower. */
function fall(name: string, from = '-1', to = '-1'): string[] {
  return isLower(to, from) ? [`${name} falls from ${Number(from) < 0 ? 'unlimited' : from} to ${to}`] : [];
}

function lossesOf(configs: ObservedConfigs, changes: readonly Change[]): string[] {
  const before = (name: string) => configs.get(name)?.value;
  const after = (name: string) => changes.find((change) => change.name === name)?.to ?? before(name);
  const has = (at: typeof before, policy: string) => at('cleanup.policy')?.includes(policy) ?? false;
  const ends = (name: string) => before(name) === 'true' && after(name) !== 'true';
  const losses: string[] = [];
  if (has(after, 'delete'))
    for (const name of ['retention.ms', 'retention.bytes'])
      losses.push(...fall(name, has(before, 'delete') ? before(name) : '-1', after(name)));
  if (has(after, 'compact') && !has(before, 'compact'))
    losses.push('compaction keeps only the last record of each key');
  else if (has(after, 'compact')) {
    for (const name of ['delete.retention.ms', 'min.compaction.lag.ms'])
      losses.push(...fall(name, before(name), after(name)));
    if (ends(KEEP_TOMBSTONES)) losses.push('its tombstones expire');
  }
  if (ends('remote.storage.enable')) losses.push('its records in tiered storage are deleted');
  return losses;
}
