/** The configs and the partition count that the scheduler requires of a delay topic, and job tracking of a status topic. */

import type { TopicImage } from '../../core/cluster/metadata/image.ts';
import { topicConfigOf } from '../../core/cluster/metadata/topic-config.ts';
import { itemsOf } from '../../core/cluster/metadata/topic-config-definition.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';

interface Config {
  readonly name: string;
  readonly value: string | null;
}

type ConfigLookup = (name: string) => string | undefined;

interface TopicKind {
  readonly name: string;
  /** A topic is of this kind if this config lists any targets. */
  readonly targetsKey: string;
  readonly targetsMax: number;
  readonly required: Readonly<Record<string, string>>;
  targetsIn(config: TopicImage['config']): readonly string[] | undefined;
  /** Names the configs that a topic of this kind cannot have, if it has any of them. */
  conflictIn(config: TopicImage['config'], get: ConfigLookup): string | undefined;
}

const DELAY_TOPIC: TopicKind = {
  name: 'a delay topic',
  targetsKey: 'delay.targets',
  targetsMax: 100,
  // Relative delays count from the record's timestamp, and retention would delete records before they are due.
  required: { 'cleanup.policy': 'compact', 'message.timestamp.type': 'LogAppendTime' },
  targetsIn: ({ delay }) => delay?.targets,
  conflictIn: (_, get) => (get('queue.group') ? 'a queue.group' : undefined),
};

const STATUS_TOPIC: TopicKind = {
  name: 'a status topic',
  targetsKey: 'job.targets',
  // A queue has five topics that are targets, so the flows of one queue can use 200 queues.
  targetsMax: 1_000,
  // Retention would delete the statuses of unfinished jobs, and workers would then skip those jobs.
  required: { 'cleanup.policy': 'compact', 'key.index.enable': 'true' },
  targetsIn: ({ jobs }) => jobs?.targets,
  conflictIn: ({ delay, queueGroup }) =>
    delay || queueGroup !== undefined ? 'delay.targets or a queue.group' : undefined,
};

const KINDS = [DELAY_TOPIC, STATUS_TOPIC];

const DELAY_DEFAULTS = {
  ...DELAY_TOPIC.required,
  // Delivered records take disk space, and a new leader's time, until their segment is closed and compacted.
  'segment.bytes': '33554432',
  'segment.ms': '60000',
  'delete.retention.ms': '600000',
  // The response to a producer's retry is reconstructed from the batch in the log.
  'min.compaction.lag.ms': '120000',
};
/** A leader that reads a record while it loads the log must still find the record's tombstone. */
const DELETE_RETENTION_MS_MIN = 60_000;

const isOfKind = ({ targetsKey }: TopicKind, configs: readonly Config[]): boolean =>
  configs.some(({ name, value }) => name === targetsKey && itemsOf(value ?? '').length > 0);

export const hasDelayTargets = (configs: readonly Config[]): boolean => isOfKind(DELAY_TOPIC, configs);

/** Returns the defaults of a delay topic that the configs lack, if they describe one. */
export function delayDefaultsFor(configs: readonly Config[]): Config[] {
  if (!hasDelayTargets(configs)) return [];
  const missing = Object.entries(DELAY_DEFAULTS).filter(
    ([name]) => !configs.some((own) => own.name === name),
  );
  return missing.map(([name, value]) => ({ name, value }));
}

/**
 * Validates the configs of a new topic, or changes to those of an existing one.
 * @throws KafkaError
 */
export function checkConfigs(changes: readonly Config[], existing?: TopicImage): void {
  const get: ConfigLookup = (name) => {
    const change = changes.findLast((each) => each.name === name);
    return change ? (change.value ?? undefined) : existing?.configs.get(name);
  };
  for (const kind of KINDS) {
    const problem = problemOf(kind, get, existing);
    if (problem) throw new KafkaError('INVALID_CONFIG', problem);
  }
}

function problemOf(kind: TopicKind, get: ConfigLookup, existing: TopicImage | undefined): string | undefined {
  const { name, targetsKey, targetsMax } = kind;
  if (!existing && !get(targetsKey)) return undefined;
  const config = topicConfigOf({ get });
  const targets = kind.targetsIn(config);
  if (existing && Boolean(kind.targetsIn(topicConfigOf(existing.configs))) !== Boolean(targets))
    return `${targetsKey} cannot be added to or removed from an existing topic; create a new topic`;
  if (!targets) return undefined;
  if (targets.length > targetsMax) return `${targetsKey} may name at most ${targetsMax} topics`;
  for (const [key, value] of Object.entries(kind.required))
    if (get(key) !== value) return `${name} requires ${key}=${value}`;
  if (Number(get('delete.retention.ms') ?? 0) < DELETE_RETENTION_MS_MIN)
    return `${name} requires a delete.retention.ms of at least ${DELETE_RETENTION_MS_MIN}`;
  const conflict = kind.conflictIn(config, get);
  return conflict && `${name} cannot have ${conflict}`;
}

/**
 * With one partition, one leader sees all records of an id, whichever partitioner their producers use, and a flow is
 * stored in one batch.
 */
export function checkPartitions(configs: readonly Config[], count: number): void {
  const kind = KINDS.find((each) => isOfKind(each, configs));
  if (kind && count !== 1)
    throw new KafkaError('INVALID_PARTITIONS', `${kind.name} must have exactly one partition, not ${count}`);
}
