/** The configs and the partition count on which job tracking relies in a queue's status topic. */

import type { TopicImage } from '../../core/cluster/metadata/image.ts';
import { topicConfigOf } from '../../core/cluster/metadata/topic-config.ts';
import { itemsOf } from '../../core/cluster/metadata/topic-config-definition.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';

interface Config {
  readonly name: string;
  readonly value: string | null;
}

/** Retention would delete the statuses of unfinished jobs, and workers would then skip those jobs. */
const REQUIRED = { 'cleanup.policy': 'compact', 'key.index.enable': 'true' };
/** A leader that reads a status while it loads the log must still find the status's tombstone. */
const DELETE_RETENTION_MS_MIN = 60_000;
/** A queue has five topics that are targets, so the flows of one queue can use 200 queues. */
const TARGETS_MAX = 1_000;

export const hasJobTargets = (configs: readonly Config[]): boolean =>
  configs.some(({ name, value }) => name === 'job.targets' && itemsOf(value ?? '').length > 0);

/**
 * Validates the configs of a new topic, or changes to those of an existing one.
 * @throws KafkaError
 */
export function checkStatusConfigs(changes: readonly Config[], existing?: TopicImage): void {
  const get = (name: string) => {
    const change = changes.findLast((each) => each.name === name);
    return change ? (change.value ?? undefined) : existing?.configs.get(name);
  };
  const invalid = (message: string) => new KafkaError('INVALID_CONFIG', message);
  if (!existing && !get('job.targets')) return;
  const { jobs, delay, queueGroup } = topicConfigOf({ get });
  if (existing && Boolean(topicConfigOf(existing.configs).jobs) !== Boolean(jobs))
    throw invalid('job.targets cannot be added to or removed from an existing topic; create a new topic');
  if (!jobs) return;
  if (jobs.targets.length > TARGETS_MAX) throw invalid(`job.targets may name at most ${TARGETS_MAX} topics`);
  for (const [name, value] of Object.entries(REQUIRED))
    if (get(name) !== value) throw invalid(`a status topic requires ${name}=${value}`);
  if (Number(get('delete.retention.ms') ?? 0) < DELETE_RETENTION_MS_MIN)
    throw invalid(`a status topic requires a delete.retention.ms of at least ${DELETE_RETENTION_MS_MIN}`);
  if (delay || queueGroup !== undefined)
    throw invalid('a status topic cannot have delay.targets or a queue.group');
}

/** With one partition, one leader decides on all ids, and a flow is stored in one batch. */
export function checkStatusPartitions(count: number): void {
  if (count !== 1)
    throw new KafkaError(
      'INVALID_PARTITIONS',
      `a status topic must have exactly one partition, not ${count}`,
    );
}
