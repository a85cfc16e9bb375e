/** The names of the topics and headers that make up a queue. The share group has the name of the queue. */

import { ClientError } from '../../core/client/errors.ts';
import { shown } from '../../core/client/option-rules.ts';
import type { JobPriority } from './types.ts';

export {
  JOB_TARGETS,
  jobTargetsOf,
  type QueueTopicNames,
  queueTopicConfigs,
  queueTopicNames,
  REPLY_RETENTION_MS,
} from '../../core/protocol/topics/queue-names.ts';

/** The priorities, highest first. */
export const PRIORITIES: readonly JobPriority[] = ['high', 'normal', 'low'];

/** Rejects a name that is not a valid topic name, or that belongs to an auxiliary topic of another queue. */
export function checkQueueName(name: string): void {
  const invalid = (rule: string) =>
    new ClientError('INVALID_CONFIG', `queue: the name ${shown(name)} ${rule}`);
  if (typeof name !== 'string' || !/^[\w.-]{1,200}$/.test(name))
    throw invalid('must consist of 1 to 200 letters, digits, dots, underscores and hyphens');
  const [reserved] = /^dlq\.|\.(high|low|delayed|replies|removed)$/.exec(name) ?? [];
  if (reserved !== undefined)
    throw invalid(`uses "${reserved}", which is reserved for a queue's other topics`);
}
