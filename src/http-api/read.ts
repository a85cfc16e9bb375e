/** The operations that read a topic: a range, a long poll, and Server-Sent Events. */

import type { HttpResponse } from '../platform/ports.ts';
import { FROM } from '../protocol/messages/subscribe.ts';
import { ZERO_UUID } from '../protocol/uuid.ts';
import { excerpt } from '../values/json.ts';
import { JSON_TYPE } from './body.ts';
import { parseCursor } from './cursor.ts';
import { badRequest, HttpError } from './errors.ts';
import { textBytes, timestampOf } from './fields.ts';
import type { Call, HttpApiHost } from './host.ts';
import type { Services } from './produce.ts';
import { Reader } from './reader.ts';
import { FORMATS, RecordPrinter } from './record-text.ts';
import { authorize, findTopic, noPartition, noTopic } from './topics.ts';

export const EVENTS_TYPE = 'text/event-stream';
export const ISOLATION_LEVELS = ['read_committed', 'read_uncommitted'] as const;
export const PAGE = { recordsDefault: 1000, recordsMax: 100_000, waitMsMax: 60_000 };
const PAGE_CHARS = 2 ** 20;
/** A page ends after this long even if a key filter has matched nothing yet, so that it reports its progress. */
const SCAN_MS_MAX = 5000;
const CREDIT_BYTES = 2 ** 18;
/** The id after a position was out of range. An EventSource reconnects with it, gets a 410, and gives up. */
const LOST_ID = 'out-of-range';
const CHUNK_CHARS = 2 ** 15;
const RECONNECT_MS = { min: 500, jitter: 2500 };

export async function readRecords(call: Call, services: Services): Promise<HttpResponse> {
  const { query, host, from } = call;
  const { clock } = host.context;
  const limit = query.integer('limit', PAGE.recordsMax, 1) ?? PAGE.recordsDefault;
  const waitMs = query.integer('waitMs', PAGE.waitMsMax) ?? 0;
  if (waitMs > 0) countConnection(call);
  // Pushed bytes count against the quota even if the page has no room for them.
  const reader = await openReader(call, services, 'earliest', Math.min(CREDIT_BYTES, limit * 1024));
  const startMs = clock.monotonicMs();
  const records: string[] = [];
  let chars = 0;
  const isFull = () => records.length >= limit || chars >= PAGE_CHARS;
  while (!from.caller.closed) {
    for await (const record of reader.available()) {
      records.push(record);
      chars += record.length;
      if (isFull()) break;
    }
    const { isAtEnd } = reader;
    const leftMs = startMs + Math.max(waitMs, isAtEnd ? 0 : SCAN_MS_MAX) - clock.monotonicMs();
    if (isFull() || leftMs <= 0 || (isAtEnd && records.length > 0)) break;
    if (chars > 0) call.hold(chars);
    await reader.wait(leftMs);
  }
  const body = `{"records":[${records.join()}],"cursor":"${reader.cursor}","atEnd":${reader.isAtEnd}}\n`;
  // A streamed body counts against the node's buffer budget until the client has read it.
  if (chars > CHUNK_CHARS)
    return { status: 200, contentType: JSON_TYPE, body: '', stream: (write) => write(body) };
  return { status: 200, contentType: JSON_TYPE, body };
}

export async function followEvents(call: Call, services: Services): Promise<HttpResponse> {
  const {
    host,
    from: { caller },
  } = call;
  countConnection(call);
  const reader = await openReader(call, services, 'latest', CREDIT_BYTES);
  const stream: HttpResponse['stream'] = async (write) => {
    let sentCursor = reader.cursor;
    // An id without data moves the position from which an EventSource resumes, and fires no event.
    let text = `${retryField(host)}id: ${sentCursor}\n\n`;
    try {
      while (!caller.closed) {
        for await (const record of reader.available()) {
          sentCursor = reader.cursor;
          text += `id: ${sentCursor}\ndata: ${record}\n\n`;
          if (text.length < CHUNK_CHARS) continue;
          await write(text);
          text = '';
          if (caller.closed) return;
        }
        const { cursor } = reader;
        if (cursor !== sentCursor) text += `id: ${cursor}\n\n`;
        sentCursor = cursor;
        await write(text || ':\n\n');
        text = '';
        await reader.wait();
      }
    } catch (error) {
      const failure = call.report(error);
      if (failure.code === 'OFFSET_OUT_OF_RANGE') text += `id: ${LOST_ID}\n`;
      await write(text + failureEvent(failure));
    }
  };
  return { status: 200, contentType: EVENTS_TYPE, body: '', headers: { 'x-accel-buffering': 'no' }, stream };
}

/** Reports a transient error in a stream, because an EventSource gives up after any status other than 200. */
export const reconnectResponse = (host: HttpApiHost, error: HttpError): HttpResponse => ({
  status: 200,
  contentType: EVENTS_TYPE,
  body: retryField(host) + failureEvent(error),
});

/** Each reader gets its own delay, so that the readers of a failed node do not all return at once. */
const retryField = ({ random }: HttpApiHost): string =>
  `retry: ${RECONNECT_MS.min + Math.floor(random.float() * RECONNECT_MS.jitter)}\n`;

const failureEvent = (error: HttpError): string => `event: failure\ndata: ${JSON.stringify(error)}\n\n`;

async function openReader(
  call: Call,
  { schemas, leaders }: Services,
  defaultStart: string,
  creditBytes: number,
): Promise<Reader> {
  const { query, request, name: topic, host } = call;
  authorize(call, 'read', topic);
  query.exclusive('from', 'offset');
  const start = startOf(query.text('from') ?? defaultStart);
  const partition = query.integer('partition');
  const [offset, endOffset] = ['offset', 'endOffset'].map((name) =>
    query.integer(name, Number.MAX_SAFE_INTEGER),
  );
  if (partition === undefined && (offset ?? endOffset) !== undefined)
    throw badRequest('offset and endOffset require the parameter partition');
  // An EventSource reconnects with its original URL, so the header overrides the query.
  const resumed = request.headers['last-event-id'] || query.text('cursor');
  if (resumed === LOST_ID) throw outOfRange('the position is no longer in the log');
  const cursor = resumed ? parseCursor(resumed) : undefined;
  let partitions = Array.from(cursor?.positions ?? [], ([index, position]) => ({
    partition: index,
    ...position,
  }));
  if (cursor && partition !== undefined && (partitions.length > 1 || !cursor.positions.has(partition)))
    throw badRequest(`the cursor does not belong to a request for partition ${partition}`);
  const isolationLevel = query.choice('isolation', ISOLATION_LEVELS) === 'read_committed' ? 1 : 0;
  if (!cursor && partition !== undefined) {
    const found = await findTopic(host, topic, partition);
    if (!found) throw noTopic(topic);
    if (partition >= found.partitions.length) throw noPartition(topic, partition);
    partitions = [
      {
        partition,
        offset: offset ?? (await leaders.offsetAt(found.id, partition, start, isolationLevel)),
        leaderEpoch: -1,
      },
    ];
  }
  const format = query.choice('format', FORMATS);
  const printer = new RecordPrinter(
    topic,
    format,
    format === 'schema' ? await schemas.open(call) : undefined,
  );
  const reader = new Reader(call, printer, endOffset);
  await reader.open({
    topic,
    topicId: cursor?.topicId ?? ZERO_UUID,
    partitions,
    // A partition that is not in the cursor was created later, so it is read from its beginning.
    from: partition !== undefined ? FROM.listedOnly : cursor ? FROM.earliest : start,
    isolationLevel,
    creditBytes,
    keys: query.all('key').map(textBytes),
    keyPrefixes: query.all('keyPrefix').map(textBytes),
  });
  // The subscription would report this only after a page has ended.
  for (const [index, position] of reader.beyondEnd)
    if (position.offset > (await leaders.offsetAt(parseCursor(reader.cursor).topicId, index, FROM.latest, 0)))
      throw outOfRange(`the offset ${position.offset} is beyond the end of partition ${index}`);
  return reader;
}

const outOfRange = (cause: string): HttpError =>
  new HttpError(410, 'OFFSET_OUT_OF_RANGE', `${cause}; start again with the parameter from`);

function countConnection({ host, from }: Call): void {
  const exceeded = host.countConnection(from.caller);
  if (exceeded)
    throw new HttpError(429, 'THROTTLING_QUOTA_EXCEEDED', `the caller exceeds limits.${exceeded}`);
}

function startOf(text: string): number {
  if (text === 'earliest' || text === 'latest') return FROM[text];
  try {
    // A bare number is rejected, because it could mean an offset or a time.
    if (!/^\d+$/.test(text)) return timestampOf(text.replace(/ (?=\d\d:\d\d$)/, '+'));
  } catch {
    // The message below lists all forms.
  }
  throw badRequest(
    `from must be earliest, latest or a time such as 2026-01-31T09:00:00Z, not ${excerpt(text)}`,
  );
}
