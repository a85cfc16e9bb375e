/** Validates a command before it reaches the job table. */

import type { MetadataImage, TopicImage } from '../../core/cluster/metadata/image.ts';
import { utf8Bytes } from '../../core/protocol/bytes/utf8.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL, levelMessage } from '../../core/protocol/feature-levels.ts';
import { sizeAsBatch } from '../../core/protocol/records/record-batch-builder.ts';
import { DELAY_HEADER_PREFIX, DELAY_MS_MAX } from '../protocol/delay-headers.ts';
import { statusTopicOf } from '../protocol/job-tracking.ts';
import { JOB_STATES } from '../protocol/messages/list-jobs.ts';
import {
  contentBytesOf,
  FLOW_LIMITS,
  HELD_JOBS,
  JOB_COMMAND,
  JOB_PROGRESS_BYTES_MAX,
  type JobCommand,
  ONE_JOB,
} from '../protocol/messages/update-jobs.ts';
import { parseJson, parseOptions } from './job-format.ts';

/** The headers that a job gains on its way to the queue, besides its id and its queue's name. */
const ADDED_BYTES = 512;
const TYPES: ReadonlySet<number> = new Set(Object.values(JOB_COMMAND));

const invalid = (message: string) => new KafkaError('INVALID_RECORD', message);
const isTopicOf = (queue: string, topic: string) => [queue, `${queue}.high`, `${queue}.low`].includes(topic);
const isTime = (ms: number) => ms >= 0 && ms <= DELAY_MS_MAX;
const isId = (id: string) => id !== '' && !id.startsWith('odradek.');

const CLEANABLE: readonly string[] = [HELD_JOBS, ...JOB_STATES.filter((state) => state !== 'running')];
/** The depth of a flow below the feature level of job records. */
const EARLIER_DEPTH_MAX = 16;

/** True if the command can give a redriven dead letter a status. */
export const mayReopen = ({ type }: JobCommand): boolean =>
  type === JOB_COMMAND.start || type === JOB_COMMAND.redriven;

/** True if the command creates jobs. */
export const isAdding = ({ type }: JobCommand): boolean =>
  type === JOB_COMMAND.add || type === JOB_COMMAND.addChildren;

/** Returns the reason why a command cannot run, if there is one. `owner` is the queue of the status topic. */
export function checkCommand(
  command: JobCommand,
  owner: string,
  hasRecords: boolean,
): KafkaError | undefined {
  const { type, id, token, text, topic, jobs } = command;
  if (!TYPES.has(type)) return invalid(`the job command ${type} is unknown`);
  if (!hasRecords && needsRecords(command))
    return new KafkaError(
      'UNSUPPORTED_VERSION',
      levelMessage(FEATURE_LEVEL.jobRecords, 'this use of jobs requires'),
    );
  if (!isTime(command.delayMs) || !isTime(command.dueAt)) return invalid('a time is out of range');
  if (type === JOB_COMMAND.flush) return undefined;
  if (type === JOB_COMMAND.clean)
    return CLEANABLE.some((state) => text === state || text === ONE_JOB + state)
      ? undefined
      : invalid(`jobs that are ${JSON.stringify(text)} cannot be cleaned`);
  if (!isId(id)) return invalid('a job id must not be empty or start with "odradek."');
  if (jobs.some(({ headers }) => headers.some(({ key }) => key.startsWith(DELAY_HEADER_PREFIX))))
    return invalid(`headers that start with "${DELAY_HEADER_PREFIX}" are reserved`);
  if (isAdding(command)) return checkFlow(command, owner, hasRecords ? FLOW_LIMITS.depth : EARLIER_DEPTH_MAX);
  const isMoving = type === JOB_COMMAND.reschedule && topic !== '';
  if ((mayReopen(command) || isMoving) && !isTopicOf(command.queue, topic))
    return invalid(`${topic} is not a topic of the queue ${command.queue}`);
  if (type === JOB_COMMAND.update && jobs.length !== 1) return invalid('an update requires the new content');
  const isChange = type >= JOB_COMMAND.update && type <= JOB_COMMAND.rerun;
  if (isChange && command.request === '' && (type !== JOB_COMMAND.update || command.lease === ''))
    return invalid('a change of a job requires a request id');
  if (type === JOB_COMMAND.progress && utf8Bytes(text ?? '') > JOB_PROGRESS_BYTES_MAX)
    return invalid(`the progress of a job may have at most ${JOB_PROGRESS_BYTES_MAX} bytes`);
  const isJson = type === JOB_COMMAND.progress || type === JOB_COMMAND.complete;
  if (isJson && text !== null && parseJson(text) === undefined)
    return invalid('the progress and the result of a job must be JSON');
  return token === ''
    ? invalid('a job command requires a token')
    : isMoving
      ? checkPriority(command, owner)
      : undefined;
}

const needsRecords = ({ type, rerun, jobs }: JobCommand): boolean =>
  type >= JOB_COMMAND.update ||
  rerun ||
  jobs.some(
    ({ id, priority, options, isOpen }) => id !== null || priority >= 0 || options !== null || isOpen,
  );

/** Only the owner orders jobs by number, and it sees only its own. */
const checkPriority = (job: { priority: number; queue: string }, owner: string): KafkaError | undefined =>
  job.priority < 0 || job.queue === owner
    ? undefined
    : invalid(`a numeric priority requires a job of ${owner}, which tracks it, not of ${job.queue}`);

function checkFlow(command: JobCommand, owner: string, depthMax: number): KafkaError | undefined {
  const { type, token, jobs } = command;
  const hasRoot = type === JOB_COMMAND.add;
  // A dot separates the token of a parent from the index of its child.
  if (!/^[\w-]{1,64}$/.test(token)) return invalid('a token must have 1 to 64 letters, digits and hyphens');
  if (hasRoot && (jobs[0]?.parent !== -1 || jobs[0].id !== null))
    return invalid('the first job of a flow must be its root');
  if (command.rerun && (command.replace || jobs.length !== 1))
    return invalid('rerun requires a single job, and excludes replace');
  const ids = jobs.length > 1 || !hasRoot ? new Set([command.id]) : undefined;
  const depths: number[] = [];
  for (const job of jobs) {
    const { id, queue, topic, parent, delayMs, dueAt, options } = job;
    if (!isTopicOf(queue, topic)) return invalid(`${topic} is not a topic of the queue ${queue}`);
    const isTop = hasRoot ? depths.length === 0 : parent === -1;
    const depth = isTop ? 0 : (depths[parent] ?? Number.NaN) + 1;
    if (!(depth < depthMax)) return invalid(`a child must follow its parent, in at most ${depthMax} levels`);
    depths.push(depth);
    if (!isTime(delayMs) || !isTime(dueAt)) return invalid('a time is out of range');
    if (id !== null && (!isId(id) || ids?.has(id)))
      return invalid(`the jobId ${JSON.stringify(id)} is reserved, or occurs twice in the flow`);
    if (id !== null) ids?.add(id);
    if (!parseOptions(options)) return invalid('the options of a job are invalid');
    const problem = checkPriority(job, owner);
    if (problem) return problem;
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
    const sizeBytes = sizeAsBatch(job) + ADDED_BYTES + utf8Bytes(job.id ?? id) + status.name.length;
    if (sizeBytes > strictest.config.maxMessageBytes)
      return new KafkaError(
        'MESSAGE_TOO_LARGE',
        `the job needs ${sizeBytes} bytes, but max.message.bytes of ${strictest.name} is ${strictest.config.maxMessageBytes}`,
      );
  }
  return undefined;
}

/** Validates an `add` that the scheduler is going to write to a status topic, which need not exist yet. */
export function checkAdd(command: JobCommand, owner: string, image: MetadataImage): KafkaError | undefined {
  const status = image.topicByName(statusTopicOf(owner));
  return checkCommand(command, owner, true) ?? (status && checkTargets(command, status, image));
}

/** Nodes are not subject to ACLs, so a status topic writes only to the topics that its config names. */
export const whyForbidden = (topic: string, status: TopicImage): string | undefined =>
  status.config.jobs?.targets.includes(topic)
    ? undefined
    : `the topic ${JSON.stringify(topic)} is not in job.targets of ${status.name}`;
