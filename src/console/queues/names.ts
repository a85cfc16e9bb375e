/** Lets routes and ACLs use BullMQ's names of queues, such as `{mail}` for `--7Bmail--7D`. */

import { displayQueueName, parseQueueName } from '../../queues/client/bullmq/bullmq-names.ts';

/** Splits the name of a queue's topic, group or transactional id. */
const RESOURCE = /^(dlq\.)?(.*?)(\.(?:high|low|delayed|replies|removed|status|worker\.))?$/s;

/** Returns the route of a queue's page. */
export const queuePath = (queue: string, ...tab: string[]): string[] => [
  'queues',
  displayQueueName(queue),
  ...tab,
];

/** Returns the queue that a text names. A text that is too long stays as it is, and fails where it is used. */
export function queueNamed(text: string): string {
  try {
    return parseQueueName(text);
  } catch {
    return text;
  }
}

/** Returns the stored name of a resource such as `{mail}.status`. */
export const resourceNamed = (text: string): string =>
  text.replace(RESOURCE, (_, prefix = '', queue = '', suffix = '') => prefix + queueNamed(queue) + suffix);

/** Returns BullMQ's name of the queue that a resource belongs to, if that differs from the stored name. */
export function mappedQueueOf(resource: string): string | undefined {
  const queue = RESOURCE.exec(resource)?.[2] ?? '';
  const shown = displayQueueName(queue);
  return shown === queue ? undefined : shown;
}
