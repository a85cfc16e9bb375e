/** A tracked job, and its record in the status topic. */

import { textBytes } from '../../protocol/job-tracking.ts';
import type { RecordHeader } from '../../protocol/record-batch-builder.ts';
import type { RecordData } from '../../protocol/record-decoder.ts';
import { readUtf8 } from '../../protocol/utf8.ts';
import type { RecordContent } from '../scheduler/routing.ts';

const UNFINISHED = ['waiting', 'delayed', 'waiting-children', 'running', 'retrying'] as const;
const FINAL = ['completed', 'failed', 'cancelled'] as const;

export type FinalState = (typeof FINAL)[number];
export type JobState = (typeof UNFINISHED)[number] | FinalState;

/** The record that a job becomes in its queue. */
export interface JobContent {
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: readonly RecordHeader[];
}

/** Until a job is in its queue, its status record has these two headers, followed by the job's own. */
const CONTENT_HEADERS = { key: 'odradek.job.key', value: 'odradek.job.value' };
/** About the heap of a job without its texts and content. */
const JOB_BYTES = 400;

export class TrackedJob {
  readonly id: string;
  readonly token: string;
  readonly queue: string;
  readonly topic: string;
  readonly addedAt: number;
  state: JobState = 'waiting';
  attempts = 0;
  dueAt: number | undefined = undefined;
  startedAt: number | undefined = undefined;
  finishedAt: number | undefined = undefined;
  error: string | undefined = undefined;
  /** JSON text. */
  progress: string | undefined = undefined;
  /** A JSON member, such as `"result":1`. */
  result: string | undefined = undefined;
  name: string | undefined = undefined;
  /** The id of the parent. */
  parent: string | undefined = undefined;
  children = 0;
  /** The token of the request that cancelled the job. */
  cancelledBy: string | undefined = undefined;
  /** The position of the one record that may run. It is -1 while it is unknown, and then any record may. */
  partition = -1;
  offset = -1;
  /** Set until the job is known to be in its queue. */
  content: JobContent | undefined = undefined;
  /** The position is durable once the status topic's high watermark has reached this offset. It is not stored. */
  placedOffset = 0;
  /** The number of unfinished children. It is not stored. */
  pendingChildren = 0;
  /** The memory that is charged for the job. */
  bytes = 0;

  constructor(id: string, token: string, queue: string, topic: string, addedAt: number) {
    this.id = id;
    this.token = token;
    this.queue = queue;
    this.topic = topic;
    this.addedAt = addedAt;
  }

  get isFinished(): boolean {
    return (FINAL as readonly string[]).includes(this.state);
  }

  get sizeBytes(): number {
    const { id, error = '', progress = '', name = '', content } = this;
    let bytes = JOB_BYTES + id.length + error.length + progress.length + name.length;
    if (!content) return bytes;
    for (const { key, value } of content.headers) bytes += 150 + key.length + (value?.length ?? 0);
    return bytes + 300 + (content.key?.length ?? 0) + (content.value?.length ?? 0);
  }

  /** Returns the status record. Its value is the JSON that `JobStatus` of the client describes. */
  toRecord(key = this.id): RecordContent {
    const { token, topic, partition, offset, cancelledBy, progress, result, content } = this;
    const text = JSON.stringify({
      id: this.id,
      queue: this.queue,
      state: this.state,
      attempts: this.attempts,
      addedAt: this.addedAt,
      dueAt: this.dueAt,
      startedAt: this.startedAt,
      finishedAt: this.finishedAt,
      error: this.error,
      name: this.name,
      parent: this.parent,
      children: this.children || undefined,
      tracking: { token, topic, partition, offset, cancelledBy },
    });
    // These two are spliced in as text, so that their numbers are never rounded.
    const raw = (progress === undefined ? '' : `,"progress":${progress}`) + (result ? `,${result}` : '');
    const headers = content && [
      { key: CONTENT_HEADERS.key, value: content.key },
      { key: CONTENT_HEADERS.value, value: content.value },
      ...content.headers,
    ];
    return {
      key: textBytes(key),
      value: textBytes(raw === '' ? text : `${text.slice(0, -1)}${raw}}`),
      headers: headers ?? [],
    };
  }

  /** Reads a status record, without its result. Returns undefined if a producer has written something else. */
  static from({ value, headers }: Pick<RecordData, 'value' | 'headers'>): TrackedJob | undefined {
    const json = value ? readUtf8(value) : '';
    const stored = parseJson(json);
    const { id, queue, state, tracking } = Object(stored);
    const { token, topic, partition, offset, cancelledBy } = Object(tracking);
    const isValid =
      [id, queue, token, topic].every((each) => typeof each === 'string') &&
      [partition, offset].every(Number.isSafeInteger) &&
      (UNFINISHED.includes(state) || FINAL.includes(state));
    if (!isValid) return undefined;
    const number = (name: string) => (Number.isSafeInteger(stored[name]) ? stored[name] : undefined);
    const text = (name: string) => (typeof stored[name] === 'string' ? stored[name] : undefined);
    const job = new TrackedJob(id, token, queue, topic, number('addedAt') ?? 0);
    job.state = state;
    job.attempts = number('attempts') ?? 0;
    job.dueAt = number('dueAt');
    job.startedAt = number('startedAt');
    job.finishedAt = number('finishedAt');
    job.error = text('error');
    job.progress = stored.progress === undefined ? undefined : memberText(json, 'progress');
    job.name = text('name');
    job.parent = text('parent');
    job.children = Math.min(number('children') ?? 0, 99_999);
    job.cancelledBy = typeof cancelledBy === 'string' ? cancelledBy : undefined;
    job.partition = partition;
    job.offset = offset;
    const [key, content, ...own] = headers;
    if (key?.key === CONTENT_HEADERS.key && content?.key === CONTENT_HEADERS.value)
      job.content = copyOf({ key: key.value, value: content.value, headers: own });
    return job;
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

/** Returns a member of a valid JSON object as it is written, because parsing it would round long numbers. */
function memberText(json: string, name: string): string | undefined {
  let depth = 0;
  let start: number | undefined;
  let previous = '';
  for (const { 0: token, index } of json.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\]:,]/g)) {
    if (depth === 1 && token === ':' && previous === `"${name}"`) start = index + 1;
    if (depth === 1 && start !== undefined && (token === ',' || token === '}'))
      // The copy keeps the slice from holding the whole status, with its result, in memory.
      return readUtf8(textBytes(json.slice(start, index)));
    if (token === '{' || token === '[') depth++;
    if (token === '}' || token === ']') depth--;
    previous = token;
  }
  return undefined;
}

/** Returns undefined if the text is not JSON. */
export function parseJson(text: string): ReturnType<typeof JSON.parse> {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
