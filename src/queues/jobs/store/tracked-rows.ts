/** How the store keeps tracked jobs: their rows and their indexes. A change here requires a new `STORE_VERSION`. */

import { JOB_STATES } from '../../protocol/messages/list-jobs.ts';
import type { Key } from '../../trees/keys.ts';
import { packRow, unpackRow } from '../../trees/row-codec.ts';
import { type JobState, NO_OPTIONS, parentTokenOf, TrackedJob, WITH_FLOW } from '../tracked-job.ts';
import type { RowKind, Rows } from './rows.ts';

type KeyOf = (job: TrackedJob) => Key | undefined;

const listKey = ({ listedAtMs, order }: TrackedJob): Key => [listedAtMs, order];
const positionKey = ({ queue, topic, partition, offset, order }: TrackedJob): Key => [
  queue,
  topic,
  partition,
  offset,
  order,
];

/** The jobs in each state, in the order in which they entered it. */
const LISTS = Object.fromEntries(
  JOB_STATES.map((state): [JobState, KeyOf] => [
    state,
    (job) => (job.state === state ? listKey(job) : undefined),
  ]),
) as Record<JobState, KeyOf>;

/** Why a parent may have to wait for a child. A `restartable` one was cancelled only along with its flow. */
export type Awaited = 'unfinished' | 'failed' | 'restartable';

function awaitedAs({ isFinished, state, error, hasContent }: TrackedJob): Awaited | undefined {
  if (!isFinished) return 'unfinished';
  if (state === 'failed') return state;
  const isWithFlow = error === WITH_FLOW.cancelled || error === WITH_FLOW.failed;
  return state === 'cancelled' && isWithFlow && hasContent ? 'restartable' : undefined;
}

const INDEXES = {
  ...LISTS,
  ids: (job) => (job.hasId ? [job.id] : undefined),
  /** The jobs that wait for their id. */
  behind: (job) => (job.behindOrder > 0 ? [job.id, job.behindOrder] : undefined),
  /** The children that a parent may have to wait for. The deeper descendants of a job are adjacent, parents first. */
  awaited(job) {
    const parent = parentTokenOf(job.token);
    if (parent === undefined) return undefined;
    const kind = awaitedAs(job);
    return kind && [kind, parent, job.token.length, job.token.slice(parent.length)];
  },
  /** The unfinished jobs of each schedule. */
  ticks: (job) =>
    job.options.schedule === undefined || job.isFinished ? undefined : [job.options.schedule, job.order],
  held: (job) => (job.isHeld ? [job.priority, job.lineOrder, job.order] : undefined),
  /** The jobs with a numeric priority whose ticket has not been started. */
  ticketed(job) {
    const isWaiting =
      job.priority >= 0 && job.state === 'waiting' && job.lease === undefined && job.hasId && !job.isHeld;
    return isWaiting && (job.offset >= 0 || job.unsent?.destination === job.topic) ? [job.order] : undefined;
  },
  unsent: ({ unsent }) => unsent && [unsent.destination, unsent.order],
  /** The tickets in a queue for which no worker has a lease. */
  placed: (job) =>
    job.offset >= 0 && job.state !== 'running' && !job.isFinished ? positionKey(job) : undefined,
  /** A job that was promoted in its key's order has no due time. It stays delayed, so that this can be repeated. */
  due: (job) =>
    job.state === 'delayed' && !job.unsent && job.dueAt !== undefined ? [job.dueAt, job.order] : undefined,
  /** The jobs whose content is in their status, as below the feature level of job records. */
  inline: (job) => (!job.isContentStored && job.content && !job.isFinished ? [job.order] : undefined),
  /** The failed jobs with a dead letter. */
  dead: (job) => (job.isDead && !job.unsent ? [job.queue, job.listedAtMs, job.order] : undefined),
  /** The tickets that have become dead letters, or should. */
  rejected: (job) => (job.isDead && job.offset >= 0 ? positionKey(job) : undefined),
  /** The failed jobs without a dead letter, which can expire. */
  discarded: (job) => (job.state === 'failed' && !job.isDead && !job.unsent ? listKey(job) : undefined),
} satisfies Record<string, KeyOf>;

export type TrackedRows = Rows<TrackedJob, keyof typeof INDEXES>;

const fieldsOf = (job: TrackedJob) =>
  [
    job.id,
    job.queue,
    job.topic,
    job.addedAt,
    JOB_STATES.indexOf(job.state),
    job.options === NO_OPTIONS ? null : job.options,
    job.isContentStored ? null : job.content,
    job.unsent && ([job.unsent.destination, job.unsent.order, job.unsent.detail] as const),
    job.attempts,
    job.children,
    job.priority,
    job.turn,
    job.partition,
    job.offset,
    job.earlierAttempts,
    job.listedAtMs,
    job.order,
    job.lineOrder,
    job.behindOrder,
    job.savedOrder,
    job.hasId,
    job.isOpen,
    job.isHeld,
    job.isUpdated,
    job.isDead,
    job.isLeaseOpen,
    job.isContentStored,
    job.lease,
    job.startedAt,
    job.finishedAt,
    job.dueAt,
    job.error,
    job.progress,
    job.name,
    job.request,
    job.parent,
    job.movedFrom,
    job.asideKey,
  ] as const;

function decode(token: string, bytes: Uint8Array): TrackedJob {
  const row = unpackRow<ReturnType<typeof fieldsOf>>(bytes);
  const job = new TrackedJob(row[0], token, row[1], row[2], row[3]);
  job.state = job.listedAs = JOB_STATES[row[4]] as JobState;
  job.options = row[5] ?? NO_OPTIONS;
  job.content = row[6] ?? undefined;
  job.attempts = row[8];
  job.children = row[9];
  job.priority = row[10];
  job.turn = row[11];
  job.partition = row[12];
  job.offset = row[13];
  job.earlierAttempts = row[14];
  job.listedAtMs = row[15];
  job.order = row[16];
  job.lineOrder = row[17];
  job.behindOrder = row[18];
  job.savedOrder = row[19];
  job.hasId = row[20];
  job.isOpen = row[21];
  job.isHeld = row[22];
  job.isUpdated = row[23];
  job.isDead = row[24];
  job.isLeaseOpen = row[25];
  job.isContentStored = row[26];
  job.lease = row[27];
  job.startedAt = row[28];
  job.finishedAt = row[29];
  job.dueAt = row[30];
  job.error = row[31];
  job.progress = row[32];
  job.name = row[33];
  job.request = row[34];
  job.parent = row[35];
  job.movedFrom = row[36];
  job.asideKey = row[37];
  const ticket = row[7];
  job.unsent = ticket && { ...job.ticket(ticket[2]), destination: ticket[0], order: ticket[1] };
  return job;
}

export const TRACKED_ROWS: RowKind<TrackedJob, keyof typeof INDEXES> = {
  name: 'tracked',
  keyOf: ({ token }) => token,
  encode: (job) => packRow(fieldsOf(job)),
  decode,
  indexes: INDEXES,
};
