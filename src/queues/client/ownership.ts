/** Keeps a queue from using an unrelated topic that has the name of one of its own. Brokers report the owner. */

import type { AdminCalls } from '../../core/client/admin/calls.ts';
import { ClientError } from '../../core/client/errors.ts';
import { registerTwin } from '../../core/platform/process/twin-classes.ts';
import { ZERO_UUID } from '../../core/protocol/bytes/uuid.ts';
import { Metadata } from '../../core/protocol/messages/metadata.ts';
import { type QueueTopicNames, queueTopicNames } from './names.ts';

type TopicRole = keyof QueueTopicNames;

/** A topic with the name of one of a queue's topics does not belong to that queue. */
export class ForeignTopicError extends ClientError {
  readonly role: TopicRole;

  constructor(queue: string, role: TopicRole) {
    super('INVALID_CONFIG', problemOf(queue, role));
    this.role = role;
  }
}
registerTwin('ForeignTopicError', ForeignTopicError);

/** `owner` is null if the broker is too old to report it. */
export const isForeign = (queue: string, owner: string | null | undefined): boolean =>
  (owner ?? queue) !== queue;

/** Looks the topics up. Returns those that belong to the queue, and an error for each other one that exists. */
export async function lookUpTopics(
  calls: AdminCalls,
  queue: string,
  roles: readonly TopicRole[],
): Promise<{ owned: TopicRole[]; foreign: ForeignTopicError[] }> {
  const names = queueTopicNames(queue);
  const topics = roles.map((role) => ({ topicId: ZERO_UUID, name: names[role] }));
  const response = await calls.retry(() =>
    calls.cluster.sendHedged(Metadata, { topics, allowAutoTopicCreation: false }),
  );
  const ownerOf = (role: TopicRole) => response.topics.find(({ name }) => name === names[role])?.queue;
  return {
    owned: roles.filter((role) => ownerOf(role) === queue),
    foreign: roles
      .filter((role) => isForeign(queue, ownerOf(role)))
      .map((role) => new ForeignTopicError(queue, role)),
  };
}

export async function foreignTopics(
  calls: AdminCalls,
  queue: string,
  roles: readonly TopicRole[],
): Promise<ForeignTopicError[]> {
  return (await lookUpTopics(calls, queue, roles)).foreign;
}

/** @throws ForeignTopicError if the topic exists and does not belong to the queue */
export async function checkOwner(calls: AdminCalls, queue: string, role: TopicRole): Promise<void> {
  const [error] = await foreignTopics(calls, queue, [role]);
  if (error) throw error;
}

function problemOf(queue: string, role: TopicRole): string {
  const topic = queueTopicNames(queue)[role];
  const adopt = `odradek queues adopt ${queue}`;
  if (role === 'normal')
    return `the topic ${topic} was not created as a queue, so it keeps finished jobs, its retention may delete unfinished ones, and BullMQ workers do not run its records; if it holds only jobs, run "${adopt}"`;
  const mark = (config: string) =>
    `; if it is the queue's, run "odradek topics alter ${topic} --config ${config}"`;
  const remedies: Partial<Record<TopicRole, string>> = {
    high: `; if its records are jobs, run "${adopt} --priority high"`,
    low: `; if its records are jobs, run "${adopt} --priority low"`,
    dead: mark('errors.deadletterqueue.group.enable=true'),
    delayed: '',
    status: '',
  };
  const remedy = remedies[role] ?? mark(`queue.name=${queue}`);
  return `the queue ${queue} needs the name ${topic}, but a topic that does not belong to it has that name; give the queue another name or delete that topic${remedy}`;
}
