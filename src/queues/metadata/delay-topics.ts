/** The configs and the partition count on which the scheduler relies in a delay topic. */

import type { TopicImage } from '../../core/cluster/metadata/image.ts';
import { topicConfigOf } from '../../core/cluster/metadata/topic-config.ts';
import { itemsOf } from '../../core/cluster/metadata/topic-config-definition.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';

interface Config {
  readonly name: string;
  readonly value: string | null;
}

/** Relative delays count from the record's timestamp, and retention would delete records before they are due. */
const REQUIRED = { 'cleanup.policy': 'compact', 'message.timestamp.type': 'LogAppendTime' };
const DEFAULTS = {
  ...REQUIRED,
  // Delivered records take disk space, and a new leader's time, until their segment is closed and compacted.
  'segment.bytes': '33554432',
  'segment.ms': '60000',
  'delete.retention.ms': '600000',
  // The response to a producer's retry is reconstructed from the batch in the log.
  'min.compaction.lag.ms': '120000',
};
/** A leader that reads a record while it loads the log must still find the record's tombstone. */
const DELETE_RETENTION_MS_MIN = 60_000;
const TARGETS_MAX = 100;

export const hasDelayTargets = (configs: readonly Config[]): boolean =>
  configs.some(({ name, value }) => name === 'delay.targets' && itemsOf(value ?? '').length > 0);

/** Returns the defaults of a delay topic that the configs lack, if they describe one. */
export function delayDefaultsFor(configs: readonly Config[]): Config[] {
  if (!hasDelayTargets(configs)) return [];
  const missing = Object.entries(DEFAULTS).filter(([name]) => !configs.some((own) => own.name === name));
  return missing.map(([name, value]) => ({ name, value }));
}

/**
 * Validates the configs of a new topic, or changes to those of an existing one.
 * @throws KafkaError
 */
export function checkDelayConfigs(changes: readonly Config[], existing?: TopicImage): void {
  const get = (name: string) => {
    const change = changes.findLast((each) => each.name === name);
    return change ? (change.value ?? undefined) : existing?.configs.get(name);
  };
  const invalid = (message: string) => new KafkaError('INVALID_CONFIG', message);
  if (!existing && !get('delay.targets')) return;
  const { delay } = topicConfigOf({ get });
  if (existing && Boolean(topicConfigOf(existing.configs).delay) !== Boolean(delay))
    throw invalid('delay.targets cannot be added to or removed from an existing topic; create a new topic');
  if (!delay) return;
  if (delay.targets.length > TARGETS_MAX)
    throw invalid(`delay.targets may name at most ${TARGETS_MAX} topics`);
  for (const [name, value] of Object.entries(REQUIRED))
    if (get(name) !== value) throw invalid(`a delay topic requires ${name}=${value}`);
  if (Number(get('delete.retention.ms') ?? 0) < DELETE_RETENTION_MS_MIN)
    throw invalid(`a delay topic requires a delete.retention.ms of at least ${DELETE_RETENTION_MS_MIN}`);
  if (get('queue.group')) throw invalid('a delay topic cannot have a queue.group');
}

/** With one partition, all records of an id meet, whichever partitioner their producers use. */
export function checkDelayPartitions(count: number): void {
  if (count !== 1)
    throw new KafkaError('INVALID_PARTITIONS', `a delay topic must have exactly one partition, not ${count}`);
}
