/** Formats a queue's figures, and finds the queues that need attention. */

import type { QueueDescription } from '../../client/index.ts';
import { displayQueueName } from '../../queues/client/bullmq/bullmq-names.ts';
import type { Problem } from '../cluster/problems.ts';
import { count, counted, duration, shortCount } from '../text/format.ts';
import { queuePath } from './names.ts';

export type Figure = {
  [Field in keyof QueueDescription]-?: QueueDescription[Field] extends number | null ? Field : never;
}[keyof QueueDescription];

const NAMES_MAX = 3;

/** Returns a figure, or null if there is none or it is incomplete. */
export const figureOf = (queue: QueueDescription, field: Figure): number | null =>
  queue.uncounted.includes(field) ? null : queue[field];

/** Formats a figure. An incomplete one is a dash, because a number would be mistaken for the whole. */
export function figureText(queue: QueueDescription, field: Figure): string {
  const figure = figureOf(queue, field);
  return figure === null ? '–' : field === 'oldestAgeMs' ? duration(figure) : shortCount(figure);
}

/** Formats the sum of counts for a confirmation, such as ` (currently 7)`, unless one of them is incomplete. */
export const currently = (queue: QueueDescription, ...fields: Figure[]): string =>
  fields.some((field) => figureOf(queue, field) === null)
    ? ''
    : ` (currently ${count(fields.reduce((sum, field) => sum + (queue[field] ?? 0), 0))})`;

/** Returns the overview's warnings. Each covers all queues with that kind of problem. */
export function queueProblems(queues: readonly QueueDescription[]): Problem[] {
  const sum = (of: readonly QueueDescription[], field: 'waiting' | 'dead') =>
    of.reduce((total, queue) => total + queue[field], 0);
  const waiting = queues.filter((queue) => queue.waiting > 0);
  const unattended = waiting.filter((queue) => !queue.paused && figureOf(queue, 'workers') === 0);
  const paused = waiting.filter((queue) => queue.paused);
  const reported = queues.filter(({ problems }) => problems.length > 0);
  const dead = queues.filter((queue) => queue.dead > 0);
  return [
    ...warning(
      unattended,
      `${counted(sum(unattended, 'waiting'), 'job')} waiting without a worker`,
      'Start a worker, or check the logs of those that have stopped.',
    ),
    ...warning(
      paused,
      `${counted(sum(paused, 'waiting'), 'job')} waiting in ${paused.length > 1 ? 'paused queues' : 'a paused queue'}`,
      'No worker starts a job until its queue is resumed.',
    ),
    ...warning(
      reported,
      `${counted(reported.length, 'queue')} with problems`,
      reported[0]?.problems[0] ?? '',
    ),
    ...warning(
      dead,
      counted(sum(dead, 'dead'), 'dead letter'),
      'These jobs have failed permanently. Redrive or purge them.',
      'dead',
    ),
  ];
}

function warning(
  queues: readonly QueueDescription[],
  what: string,
  next: string,
  ...tab: string[]
): Problem[] {
  const names = queues.map(({ name }) => displayQueueName(name));
  if (!queues[0]) return [];
  const at = names.length === 1 ? queuePath(queues[0].name, ...tab) : ['queues'];
  const others = names.splice(NAMES_MAX).length;
  const more = others > 0 ? ` and ${count(others)} more` : '';
  return [{ level: 'warning', what: `${what}: ${names.join(', ')}${more}`, next, at }];
}
