/**
 * The commands that a move writes to a status topic: the `add` for a tick of a tracked schedule, and the position of a
 * tracked job that leaves the delay topic.
 *
 * Nodes are not subject to ACLs. So a status topic gets commands only from a delay topic that its `job.targets` names,
 * and a command can neither replace a job nor name a topic other than the record's target.
 */

import type { MetadataImage, TopicImage } from '../../core/cluster/metadata/image.ts';
import { readUtf8, utf8Bytes } from '../../core/protocol/bytes/utf8.ts';
import { FEATURE_LEVEL } from '../../core/protocol/feature-levels.ts';
import { DELAY_HEADER, DELAY_ID_BYTES_MAX, JOB_ID_HEADER } from '../protocol/delay-headers.ts';
import {
  commandRecord,
  decodeCommand,
  statusTopicOf,
  trackingOf,
  trackingText,
} from '../protocol/job-tracking.ts';
import { JOB_COMMAND, type JobCommand } from '../protocol/messages/update-jobs.ts';
import type { JobPosition } from './delay-index.ts';
import type { DelayRecord } from './delay-record.ts';
import type { OutgoingRecord } from './routing.ts';

const DELAYED_SUFFIX = '.delayed';
const PRIORITY_MAX = 2 ** 31 - 1;
/** The limit of the `options` of a job command. */
const OPTIONS_BYTES_MAX = 2048;

/** Returns the reason why the owner of a queue's jobs would reject an `add`, if there is one. */
export type CheckAdd = (command: JobCommand, queue: string, image: MetadataImage) => Error | undefined;

/** Returns the name of the status topic that tracks the ticks of a delay topic. */
export const statusTopicOfTicks = ({ name }: TopicImage): string =>
  statusTopicOf(name.slice(0, -DELAYED_SUFFIX.length));

/**
 * Returns the command that adds `job` for a tick of a tracked schedule, or the reason why there is none. The status
 * topic need not exist yet.
 */
export function tickCommand(
  schedule: DelayRecord,
  job: OutgoingRecord,
  topic: TopicImage,
  image: MetadataImage,
  checkAdd: CheckAdd,
): OutgoingRecord | string {
  if (!topic.name.endsWith(DELAYED_SUFFIX)) return 'only the delay topic of a queue can track a schedule';
  if (job.partition !== undefined)
    return `a tracked schedule cannot have the header ${DELAY_HEADER.partition}`;
  const given = objectIn(schedule.track ?? '');
  const { attempts, backoff, priority = -1, ...unknown } = given ?? {};
  const isValid = Number.isInteger(priority) && priority >= -1 && priority <= PRIORITY_MAX;
  if (!given || Object.keys(unknown).length > 0 || !isValid)
    return `the header ${DELAY_HEADER.track} must be a JSON object with at most attempts, backoff and a numeric priority`;
  if (priority >= 0 && job.key) return 'a job with a key cannot have a numeric priority';
  const id = idOf(job) ?? '';
  const options = JSON.stringify({
    attempts,
    backoff,
    schedule: id.slice(0, id.lastIndexOf('@')),
    skipIfUnfinished: schedule.skips || undefined,
  });
  if (id === '' || utf8Bytes(options) > OPTIONS_BYTES_MAX)
    return 'the id of the schedule is too long to track';
  const queue = topic.name.slice(0, -DELAYED_SUFFIX.length);
  // Each tick has its own record in the delay topic.
  const token = `${topic.id}-${schedule.offset}`;
  const headers = (job.headers ?? []).filter(({ key }) => key !== JOB_ID_HEADER);
  const jobs = [{ queue, topic: job.topic, key: job.key, value: job.value, headers, priority, options }];
  const record = commandRecord(token, { type: JOB_COMMAND.add, id, token, jobs }, FEATURE_LEVEL.jobRecords);
  const status = image.topicByName(statusTopicOf(queue));
  if (status && !accepts(status, topic, job))
    return `${status.name} is not a status topic with ${topic.name} and ${job.topic} in its job.targets`;
  // The owner could only drop an invalid command, because its transaction has committed.
  const problem = checkAdd(decodeCommand(record.value), queue, image);
  return problem?.message ?? { topic: statusTopicOf(queue), ...record };
}

/** Builds the command that reports a ticket's position. */
export type PlacedNotice = (position: Omit<JobPosition, 'topicId'>) => OutgoingRecord;

/** Returns undefined unless `job` is the ticket of a tracked job whose owner can be told its position. */
export function placedNotice(
  record: DelayRecord,
  job: OutgoingRecord,
  topic: TopicImage,
  image: MetadataImage,
): PlacedNotice | undefined {
  const tracking = trackingOf(record.headers);
  if (!tracking || record.isSchedule || image.featureLevel < FEATURE_LEVEL.jobRecords) return undefined;
  const status = image.topicByName(statusTopicOf(tracking.owner));
  const id = idOf(job);
  if (!status || !accepts(status, topic, job) || id === undefined) return undefined;
  return ({ partition, offset }) => ({
    topic: status.name,
    ...commandRecord(`${topic.id}:${record.offset}`, {
      type: JOB_COMMAND.placed,
      id,
      token: tracking.token,
      tracking: trackingText(tracking),
      topic: job.topic,
      partition,
      offset,
      dueAt: record.dueMs,
    }),
  });
}

const accepts = ({ config }: TopicImage, from: TopicImage, job: OutgoingRecord): boolean =>
  [from.name, job.topic].every((name) => config.jobs?.targets.includes(name));

function objectIn(json: string): { priority?: number; attempts?: unknown; backoff?: unknown } | undefined {
  try {
    return json.trimStart().startsWith('{') ? JSON.parse(json) : undefined;
  } catch {
    return undefined;
  }
}

/** Returns undefined if the id is too long for a command. */
function idOf({ headers = [] }: OutgoingRecord): string | undefined {
  const bytes = headers.findLast(({ key }) => key === JOB_ID_HEADER)?.value;
  const id = bytes ? readUtf8(bytes) : undefined;
  return id !== undefined && utf8Bytes(id) <= DELAY_ID_BYTES_MAX ? id : undefined;
}
