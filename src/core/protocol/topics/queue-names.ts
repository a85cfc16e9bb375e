/** The names and configs of a queue's topics, which clients and nodes share. */

/** The topics of a queue. Only `normal` always exists. */
export type QueueTopicNames = Readonly<
  Record<'high' | 'normal' | 'low' | 'delayed' | 'replies' | 'status' | 'dead', string>
>;

export function queueTopicNames(queue: string): QueueTopicNames {
  return {
    high: `${queue}.high`,
    normal: queue,
    low: `${queue}.low`,
    delayed: `${queue}.delayed`,
    replies: `${queue}.replies`,
    status: `${queue}.status`,
    dead: `dlq.${queue}`,
  };
}

/** Reverses `queueTopicNames`. */
export function parseQueueTopic(topic: string): { queue: string; part: keyof QueueTopicNames } {
  if (topic.startsWith('dlq.')) return { queue: topic.slice('dlq.'.length), part: 'dead' };
  const [, queue = topic, part = 'normal'] = /^(.+)\.(high|low|delayed|replies|status)$/.exec(topic) ?? [];
  return { queue, part: part as keyof QueueTopicNames };
}

/** A caller reads its reply within moments, so replies need to outlast only an outage. */
export const REPLY_RETENTION_MS = 3_600_000;
/** The config of a status topic that lists the topics to which it delivers jobs. */
export const JOB_TARGETS = 'job.targets';

/** Returns the topics of a queue to which a status topic delivers. */
export function jobTargetsOf(queue: string): string[] {
  const { normal, high, low, delayed, dead } = queueTopicNames(queue);
  return [normal, high, low, delayed, dead];
}

/** The default `max.message.bytes`, plus room for the headers that a job gains when it fails. */
const MOVED_JOB_BYTES_MAX = 1_048_588 + 16_384;

/** Returns the configs with which a topic of a queue is created. */
export function queueTopicConfigs(
  queue: string,
  role: keyof QueueTopicNames,
): Record<string, string | number | boolean> {
  const unlimited = { 'retention.ms': -1, 'retention.bytes': -1 };
  const roomy = { 'max.message.bytes': MOVED_JOB_BYTES_MAX };
  const { normal, high, low } = queueTopicNames(queue);
  switch (role) {
    case 'delayed':
      return { ...roomy, 'delay.targets': [normal, high, low].join(',') };
    case 'replies':
      return { 'retention.ms': REPLY_RETENTION_MS, 'segment.ms': REPLY_RETENTION_MS };
    case 'status':
      return {
        'queue.name': queue,
        [JOB_TARGETS]: jobTargetsOf(queue).join(','),
        'cleanup.policy': 'compact',
        'key.index.enable': true,
        // A flow is stored in one batch.
        'max.message.bytes': 16 * 2 ** 20,
        // A new leader reads the whole log, so replaced statuses should be compacted away soon.
        'segment.bytes': 32 * 2 ** 20,
        'segment.ms': 3_600_000,
        'delete.retention.ms': 600_000,
        // A caller that follows a job must find its final status, even if the id has been reused.
        'min.compaction.lag.ms': 120_000,
      };
    case 'dead':
      return { ...unlimited, ...roomy, 'errors.deadletterqueue.group.enable': true };
    default:
      return { ...unlimited, 'queue.group': queue };
  }
}
