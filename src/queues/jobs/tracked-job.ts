/** The record of a tracked job, as its owner holds it in memory. */

import type { JobContent, StoredJobOptions } from '../protocol/job-tracking.ts';
import type { JOB_STATES } from '../protocol/messages/list-jobs.ts';
import type { Row } from './store/rows.ts';

export type JobState = (typeof JOB_STATES)[number];
export type FinalState = Extract<JobState, 'completed' | 'failed' | 'cancelled'>;

/** A copy of a job that has yet to be written to its queue, its delay topic or its dead-letter topic. */
export interface Ticket {
  readonly job: TrackedJob;
  readonly turn: number;
  /** The queue's topic in which the job runs, and the topic to write now. */
  readonly topic: string;
  readonly destination: string;
  /** The error of a dead letter with its stack. It is not in the log. */
  readonly detail?: string | undefined;
  /** The place among the tickets of this store. It is 0 until the job is saved. */
  order: number;
}

/** What the dead letter of a job states. */
export interface Failure {
  readonly error: string;
  readonly attempts: number;
}

/** The place of a ticket that was written. The position is -1 in a delay topic. */
export type TicketPlace = Readonly<
  Pick<TrackedJob, 'queue' | 'topic' | 'token' | 'turn' | 'partition' | 'offset'> & {
    /** True if the ticket stays, and only its backoff is withdrawn. */
    onlyBackoff?: boolean;
    /** True for a second copy of the current ticket. Once a worker has had it, it may have replaced the first. */
    onlyUndelivered?: boolean;
    /** If set, the ticket becomes a dead letter. */
    failure?: Failure;
  }
>;

/** The reasons of jobs that were cancelled only along with their flow. They run again if their parent does. */
export const WITH_FLOW = { cancelled: 'its parent was cancelled', failed: 'its flow has failed' } as const;

export const NO_OPTIONS: StoredJobOptions = {};
/** About the heap of a job without its texts and content. */
const JOB_BYTES = 1_200;

export const isFinal = (state: JobState): state is FinalState =>
  state === 'completed' || state === 'failed' || state === 'cancelled';

export function parentTokenOf(token: string): string | undefined {
  return token.includes('.') ? token.slice(0, token.lastIndexOf('.')) : undefined;
}

export class TrackedJob implements Row {
  readonly id: string;
  readonly token: string;
  readonly queue: string;
  topic: string;
  addedAt: number;
  state: JobState = 'waiting';
  attempts = 0;
  dueAt: number | undefined = undefined;
  startedAt: number | undefined = undefined;
  finishedAt: number | undefined = undefined;
  error: string | undefined = undefined;
  /** JSON text. */
  progress: string | undefined = undefined;
  /** A JSON member, such as `"result":1`. It is dropped once it is written. */
  result: string | undefined = undefined;
  name: string | undefined = undefined;
  options = NO_OPTIONS;
  /** The numeric priority, or -1. */
  priority = -1;
  /** The last request that changed the job, so that its retry has no second effect. */
  request: string | undefined = undefined;

  /** False while the job waits for its id, and once a later job has taken that. */
  hasId = false;
  /** The number of jobs that wait for the id, as of the last write. A caller may want the result of the last one. */
  followers = 0;

  /** The id of the parent. */
  parent: string | undefined = undefined;
  children = 0;
  /** True while more children are expected. */
  isOpen = false;

  /** Only a ticket with this turn may run. `ticketStateOf` names the combinations of the fields from here to the lease. */
  turn = 0;
  /** The position of that ticket. It is -1 while it is unknown, and then any copy of it may run. */
  partition = -1;
  offset = -1;
  /** The position that the ticket has left for the delay topic, until its next one is known. */
  movedFrom: { readonly partition: number; readonly offset: number } | undefined = undefined;
  /** The position is durable once the status topic's high watermark has reached this offset. It is not stored. */
  placedOffset = 0;
  /** Set until the ticket or the dead letter is known to be written. */
  unsent: Ticket | undefined = undefined;
  /** True while the job waits for its turn by priority, without a ticket. */
  isHeld = false;
  /** True if the content has changed since the ticket was issued. */
  isUpdated = false;
  /** True while the job has a dead letter. */
  isDead = false;
  /** The attempts that the ticket's delivery count does not include. */
  earlierAttempts = 0;

  /** The last lease on the ticket. It is empty for a worker of an earlier release. */
  lease: string | undefined = undefined;
  /** True until the holder of that lease has reported how its attempt ended. */
  isLeaseOpen = false;
  /** The monotonic time of the last renewal. It is not stored. */
  renewedAtMs = 0;

  /** The content, while it is needed soon or is stored nowhere else. */
  content: JobContent | undefined = undefined;
  /** True if the content is stored under its own key. */
  isContentStored = false;
  /** The key of a second status record, if there is one. */
  asideKey: string | undefined = undefined;

  /** True while the relay refers to this object. */
  isRelayed = false;

  /** The fields of `TrackedStore`. The orders are numbers of one sequence, which differs between replicas. */
  indexKeys: Row['indexKeys'] = undefined;
  bytes = 0;
  isChargedAsRunning = false;
  listedAs: JobState | undefined = undefined;
  listedAtMs = 0;
  /** When the job entered its state, the priority line, and the line for its id, and when it was last saved. */
  order = 0;
  lineOrder = 0;
  behindOrder = 0;
  savedOrder = 0;

  constructor(id: string, token: string, queue: string, topic: string, addedAt: number) {
    this.id = id;
    this.token = token;
    this.queue = queue;
    this.topic = topic;
    this.addedAt = addedAt;
  }

  get isFinished(): boolean {
    return isFinal(this.state);
  }

  /** False if the only copy of the content is the ticket, as for a job that an earlier release has queued. */
  get hasContent(): boolean {
    return this.isContentStored || this.content !== undefined;
  }

  get sizeBytes(): number {
    const { id, error = '', progress = '', name = '', options, content } = this;
    // V8 needs up to two bytes for each character.
    let bytes = JOB_BYTES + 2 * (id.length + error.length + progress.length + name.length);
    if (options !== NO_OPTIONS) bytes += 150 + (options.schedule?.length ?? 0);
    if (!content) return bytes;
    for (const { key, value } of content.headers) bytes += 150 + key.length + (value?.length ?? 0);
    return bytes + 300 + (content.key?.length ?? 0) + (content.value?.length ?? 0);
  }

  /** Returns the ticket that the job's state calls for. */
  ticket(detail?: string): Ticket {
    const { state, queue, topic, turn, dueAt } = this;
    const destination =
      state === 'failed' ? `dlq.${queue}` : dueAt === undefined ? topic : `${queue}.delayed`;
    return { job: this, turn, topic, destination, detail, order: 0 };
  }
}

/** Copies a job's bytes, which would otherwise keep a whole request or batch in memory. */
export function copyOf({ key, value, headers }: JobContent): JobContent {
  const copy = (bytes: Uint8Array | null) => bytes && new Uint8Array(bytes);
  return {
    key: copy(key),
    value: copy(value),
    headers: headers.map((header) => ({ key: header.key, value: copy(header.value) })),
  };
}
