/** Validates a command before it reaches the job table. */

import type { MetadataImage, TopicImage } from '../../cluster/metadata/image.ts';
import { DELAY_HEADER_PREFIX, DELAY_MS_MAX } from '../../protocol/delay-headers.ts';
import { KafkaError } from '../../protocol/errors.ts';
import {
  contentBytesOf,
  FLOW_LIMITS,
  JOB_COMMAND,
  JOB_PROGRESS_BYTES_MAX,
  type JobCommand,
} from '../../protocol/messages/update-jobs.ts';
import { sizeAsBatch } from '../../protocol/record-batch-builder.ts';
import { utf8Bytes } from '../../protocol/utf8.ts';
import { parseJson } from './tracked-job.ts';

/** The headers that a job gains on its way to the queue, besides its id and its queue's name. */
const ADDED_BYTES = 512;
const TYPES: ReadonlySet<number> = new Set(Object.values(JOB_COMMAND));

const invalid = (message: string) => new KafkaError('INVALID_RECORD', message);
const isTopicOf = (queue: string, topic: string) => [queue, `${queue}.high`, `${queue}.low`].includes(topic);
const isTime = (ms: number) => ms >= 0 && ms <= DELAY_MS_MAX;

/** True if the command can give a redriven dead letter a status. */
export const mayReopen = ({ type }: JobCommand): boolean =>
  type === JOB_COMMAND.start || type === JOB_COMMAND.redriven;

/** Returns the reason why a command cannot run, if there is one. */
export function checkCommand(command: JobCommand): KafkaError | undefined {
  const { type, id, token, text } = command;
  if (!TYPES.has(type)) return invalid(`the job command ${type} is unknown`);
  if (type === JOB_COMMAND.flush) return undefined;
  if (id === '' || id.startsWith('odradek.'))
    return invalid('a job id must not be empty or start with "odradek."');
  if (!isTime(command.delayMs) || !isTime(command.dueAt)) return invalid('a time is out of range');
  if (type === JOB_COMMAND.add) return checkFlow(command);
  if (mayReopen(command) && !isTopicOf(command.queue, command.topic))
    return invalid(`${command.topic} is not a topic of the queue ${command.queue}`);
  if (type === JOB_COMMAND.progress && utf8Bytes(text ?? '') > JOB_PROGRESS_BYTES_MAX)
    return invalid(`the progress of a job may have at most ${JOB_PROGRESS_BYTES_MAX} bytes`);
  const isJson = type === JOB_COMMAND.progress || type === JOB_COMMAND.complete;
  if (isJson && text !== null && parseJson(text) === undefined)
    return invalid('the progress and the result of a job must be JSON');
  return token === '' ? invalid('a job command requires a token') : undefined;
}

function checkFlow(command: JobCommand): KafkaError | undefined {
  const { token, jobs } = command;
  // A dot separates the token of a parent from the index of its child.
  if (!/^[\w-]{1,64}$/.test(token)) return invalid('a token must have 1 to 64 letters, digits and hyphens');
  if (jobs[0]?.parent !== -1) return invalid('the first job of a flow must be its root');
  const depths: number[] = [];
  for (const { queue, topic, parent, delayMs, dueAt, headers } of jobs) {
    if (!isTopicOf(queue, topic)) return invalid(`${topic} is not a topic of the queue ${queue}`);
    const depth = depths.length === 0 ? 0 : (depths[parent] ?? Number.NaN) + 1;
    if (!(depth < FLOW_LIMITS.depth))
      return invalid(`a child must follow its parent, in at most ${FLOW_LIMITS.depth} levels`);
    depths.push(depth);
    if (!isTime(delayMs) || !isTime(dueAt)) return invalid('a time is out of range');
    if (headers.some(({ key }) => key.startsWith(DELAY_HEADER_PREFIX)))
      return invalid(`headers that start with "${DELAY_HEADER_PREFIX}" are reserved`);
  }
  return jobs.length > 1 && contentBytesOf(command) > FLOW_LIMITS.bytes
    ? new KafkaError('MESSAGE_TOO_LARGE', `the jobs of a flow may have ${FLOW_LIMITS.bytes} bytes together`)
    : undefined;
}

/** Returns the reason why a topic would reject one of the added jobs, so that the caller learns of it at once. */
export function checkTargets(
  { id, jobs }: JobCommand,
  status: TopicImage,
  image: MetadataImage,
): KafkaError | undefined {
  for (const job of jobs) {
    const forbidden = whyForbidden(job.topic, status);
    if (forbidden !== undefined) return new KafkaError('INVALID_CONFIG', forbidden);
    const target = image.topicByName(job.topic);
    const strictest =
      target && target.config.maxMessageBytes < status.config.maxMessageBytes ? target : status;
    const sizeBytes = sizeAsBatch(job) + ADDED_BYTES + utf8Bytes(id) + status.name.length;
    if (sizeBytes > strictest.config.maxMessageBytes)
      return new KafkaError(
        'MESSAGE_TOO_LARGE',
        `the job needs ${sizeBytes} bytes, but max.message.bytes of ${strictest.name} is ${strictest.config.maxMessageBytes}`,
      );
  }
  return undefined;
}

/** Nodes are not subject to ACLs, so a status topic writes only to the topics that its config names. */
export const whyForbidden = (topic: string, status: TopicImage): string | undefined =>
  status.config.jobs?.targets.includes(topic)
    ? undefined
    : `the topic ${JSON.stringify(topic)} is not in job.targets of ${status.name}`;
