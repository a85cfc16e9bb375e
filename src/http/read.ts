/** The operations that read a topic: a range and a long poll. It also opens the readers of event streams. */

import type { HttpResponse } from '../core/platform/ports.ts';
import { ZERO_UUID } from '../core/protocol/bytes/uuid.ts';
import { FROM } from '../core/protocol/messages/subscribe.ts';
import { awaitedTopic } from '../queues/metadata/queue-topics.ts';
import { excerpt } from '../values/json.ts';
import { checkSession } from './authentication.ts';
import { JSON_TYPE } from './body.ts';
import { cursorText, parseCursor } from './cursor.ts';
import { badRequest, outOfRange } from './errors.ts';
import { base64Bytes, textBytes, timestampOf } from './fields.ts';
import { type Call, countConnection } from './host.ts';
import type { Services } from './produce.ts';
import type { Query } from './query.ts';
import { Reader } from './reader.ts';
import { FORMATS, RecordPrinter } from './record-text.ts';
import { findTopic, noPartition, noTopic } from './topics.ts';

export const ISOLATION_LEVELS = ['read_committed', 'read_uncommitted'] as const;
export const PAGE = { recordsDefault: 1000, recordsMax: 100_000, waitMsMax: 60_000 };
const PAGE_CHARS = 2 ** 20;
/** A page ends after this long even if a key filter has matched nothing yet, so that it reports its progress. */
const SCAN_MS_MAX = 5000;
export const CREDIT_BYTES = 2 ** 18;
/** The id after a position was out of range. An EventSource reconnects with it, gets a 410, and gives up. */
export const LOST_ID = 'out-of-range';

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
    for await (const { text } of reader.available()) {
      records.push(text);
      chars += text.length;
      reader.keep(chars);
      if (isFull()) break;
    }
    const { isAtEnd } = reader;
    const leftMs = startMs + Math.max(waitMs, isAtEnd ? 0 : SCAN_MS_MAX) - clock.monotonicMs();
    if (isFull() || leftMs <= 0 || (isAtEnd && records.length > 0)) break;
    if (chars > 0) call.budget.setBufferedBytes(chars);
    await reader.wait(leftMs);
  }
  if (records.length === 0) checkSession(call);
  const body = `{"records":[${records.join()}],"cursor":"${cursorText(reader.cursor)}","atEnd":${reader.isAtEnd}}\n`;
  return { status: 200, contentType: JSON_TYPE, body };
}

export async function openReader(
  call: Call,
  services: Services,
  defaultStart: string,
  creditBytes: number,
): Promise<Reader> {
  const { query, request, name: topic, host } = call;
  const { leaders, checkpoints } = services;
  query.exclusive('from', 'offset', 'last');
  query.exclusive('partition', 'last');
  const last = query.integer('last', undefined, 1);
  const start = startOf(query.text('from') ?? (last === undefined ? defaultStart : 'latest'));
  const partition = query.integer('partition');
  const [offset, endOffset] = ['offset', 'endOffset'].map((name) =>
    query.integer(name, Number.MAX_SAFE_INTEGER),
  );
  if (partition === undefined && (offset ?? endOffset) !== undefined)
    throw badRequest('offset and endOffset require the parameter partition');
  // An EventSource reconnects with its original URL, so the header overrides the query.
  const resumed = request.headers['last-event-id'] || query.text('cursor');
  if (resumed === LOST_ID) throw outOfRange('the position is no longer in the log');
  const cursor = resumed ? await checkpoints.resolve(parseCursor(resumed)) : undefined;
  let partitions = Array.from(cursor?.positions ?? [], ([index, position]) => ({
    partition: index,
    ...position,
  }));
  if (cursor && partition !== undefined && (partitions.length > 1 || !cursor.positions.has(partition)))
    throw badRequest(`the cursor does not belong to a request for partition ${partition}`);
  const isolationLevel = isolationOf(query);
  if (!cursor && partition !== undefined) {
    const found = (await findTopic(host, topic, partition)) ?? awaitedTopic(host.context.image(), topic);
    if (!found) throw noTopic(topic);
    if (partition >= found.partitions.length) throw noPartition(topic, partition);
    partitions = [
      {
        partition,
        offset:
          offset ??
          ('isAwaited' in found ? 0 : await leaders.offsetAt(found.id, partition, start, isolationLevel)),
        leaderEpoch: -1,
      },
    ];
  }
  const reader = new Reader(call, await openPrinter(call, services), endOffset);
  await reader.open({
    topic,
    topicId: cursor?.topicId ?? ZERO_UUID,
    partitions,
    // A partition that is not in the cursor was created later, so it is read from its beginning.
    from: partition !== undefined ? FROM.listedOnly : cursor ? FROM.earliest : start,
    isolationLevel,
    creditBytes,
    keys: keysOf(query),
    keyPrefixes: query.all('keyPrefix').map(textBytes),
    ...(last !== undefined && !cursor && { last }),
  });
  // The cursor of a status topic may have the id of its queue's main topic.
  const topicId = host.context.image().topicByName(topic)?.id ?? reader.cursor.topicId;
  // The subscription would report this only after a page has ended.
  for (const [index, { offset }] of reader.beyondEnd) {
    const isBeyond = async () => offset > (await leaders.offsetAt(topicId, index, FROM.latest, 0));
    if (!(await isBeyond())) continue;
    // That end may be a deposed leader's.
    await host.context.catchUp.confirm();
    if (await isBeyond()) throw outOfRange(`the offset ${offset} is beyond the end of partition ${index}`);
  }
  return reader;
}

export const isolationOf = (query: Query): number =>
  query.choice('isolation', ISOLATION_LEVELS) === 'read_committed' ? 1 : 0;

export const keysOf = (query: Query): Uint8Array[] => [
  ...query.all('key').map(textBytes),
  ...query.all('keyBase64').map((text) => {
    try {
      // An unescaped plus sign arrives as a space.
      return base64Bytes(text.replace(/[- ]/g, '+').replaceAll('_', '/'));
    } catch {
      throw badRequest(`keyBase64 must be base64 or base64url, not ${excerpt(text)}`);
    }
  }),
];

export async function openPrinter(call: Call, { schemas }: Services): Promise<RecordPrinter> {
  const format = call.query.choice('format', FORMATS);
  return new RecordPrinter(call, format, format === 'schema' ? await schemas.open(call) : undefined);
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
