/** Follows a topic with Server-Sent Events. */

import type { HttpRequest, HttpResponse } from '../core/platform/ports.ts';
import { FEATURE_LEVEL } from '../core/protocol/feature-levels.ts';
import { PUSH_KEEPALIVE_MS } from '../core/protocol/messages/subscribe.ts';
import { EventIds, LISTED_PARTITIONS_MAX } from './checkpoints.ts';
import { cursorText, EXPIRED_MARK } from './cursor.ts';
import type { HttpError } from './errors.ts';
import { type Call, countConnection, type HttpApiHost } from './host.ts';
import type { Services } from './produce.ts';
import { CREDIT_BYTES, LOST_ID, openReader } from './read.ts';
import type { Reader } from './reader.ts';

export const EVENTS_TYPE = 'text/event-stream';
const CHUNK_CHARS = 2 ** 15;
const RECONNECT_MS = { min: 500, jitter: 2500 };

type Write = Parameters<NonNullable<HttpResponse['stream']>>[0];

export async function followEvents(call: Call, services: Services): Promise<HttpResponse> {
  const hasPositionEvents = call.query.choice('positions', ['false', 'true']) === 'true';
  countConnection(call);
  const reader = await openReader(call, services, 'latest', CREDIT_BYTES);
  const events = new EventStream(call, reader, new EventIds(services.checkpoints), hasPositionEvents);
  return {
    status: 200,
    contentType: EVENTS_TYPE,
    body: '',
    headers: { 'x-accel-buffering': 'no' },
    stream: (write) => events.run(write),
  };
}

class EventStream {
  readonly #call: Call;
  readonly #reader: Reader;
  readonly #ids: EventIds;
  readonly #hasPositionEvents: boolean;
  #text = '';
  /** The last cursor that was sent in full, unless a shorter id has followed it. */
  #sentCursor: string | undefined;
  #sentAtMs = 0;

  constructor(call: Call, reader: Reader, ids: EventIds, hasPositionEvents: boolean) {
    this.#call = call;
    this.#reader = reader;
    this.#ids = ids;
    this.#hasPositionEvents = hasPositionEvents;
  }

  async run(write: Write): Promise<void> {
    const { host, from } = this.#call;
    const { caller } = from;
    const flush = () => {
      const text = this.#text || ':\n\n';
      this.#text = '';
      return write(text);
    };
    this.#text = retryField(host);
    this.#addPosition();
    await flush();
    let failure: HttpError;
    try {
      while (!caller.closed) {
        for await (const { partition, text } of this.#reader.available()) {
          const id = this.#isWide && hasEventIds(host) ? await this.#shortId(partition) : this.#fullId();
          this.#text += `id: ${id}\ndata: ${text}\n\n`;
          if (this.#text.length >= CHUNK_CHARS) await flush();
          if (caller.closed) break;
        }
        // A long cursor is not worth sending each time that a filtered reader has skipped some records.
        if (!this.#isWide || host.context.clock.monotonicMs() - this.#sentAtMs >= PUSH_KEEPALIVE_MS)
          this.#addPosition();
        await flush();
        await this.#reader.wait();
      }
      failure = this.#call.closingError();
    } catch (error) {
      failure = this.#call.report(error);
    }
    const isLost = failure.code === 'OFFSET_OUT_OF_RANGE';
    this.#text += isLost
      ? `id: ${LOST_ID}\n${failureEvent(failure)}`
      : failureAt(host, failure, this.#fullId());
    await flush();
  }

  get #isWide(): boolean {
    return this.#reader.cursor.positions.size > LISTED_PARTITIONS_MAX;
  }

  #fullId(): string {
    this.#sentCursor = cursorText(this.#reader.cursor);
    return this.#sentCursor;
  }

  #shortId(partition: number): Promise<string> {
    this.#sentCursor = undefined;
    return this.#ids.after(partition, this.#reader.cursor);
  }

  /** An id without data moves the position from which an EventSource resumes, and fires no event. */
  #addPosition(): void {
    const sent = this.#sentCursor;
    const cursor = this.#fullId();
    this.#sentAtMs = this.#call.host.context.clock.monotonicMs();
    if (cursor === sent) return;
    const event = this.#hasPositionEvents ? `event: position\ndata: ${JSON.stringify({ cursor })}\n` : '';
    this.#text += `id: ${cursor}\n${event}\n`;
  }
}

/**
 * Returns an error as a stream, if an EventSource should see it. It gives up after any status other than 200, and then
 * hides both the cause and its position from the page.
 */
export function failureResponse(
  host: HttpApiHost,
  { headers }: HttpRequest,
  error: HttpError,
): HttpResponse | undefined {
  if (headers.accept !== EVENTS_TYPE) return undefined;
  const [id] = /^[\w-]+~[\w.~-]+$/.exec(headers['last-event-id'] ?? '') ?? [];
  const isReported = id?.endsWith(EXPIRED_MARK);
  const isNewlyExpired = error.status === 401 && isReported === false && hasEventIds(host);
  if (!error.retriable && !isNewlyExpired) return undefined;
  const event = id === undefined ? failureEvent(error) : failureAt(host, error, id);
  return { status: 200, contentType: EVENTS_TYPE, body: retryField(host) + event };
}

/** A node of an older release would reject the newer forms of an id. */
const hasEventIds = ({ context }: HttpApiHost): boolean =>
  context.image().featureLevel >= FEATURE_LEVEL.shortEventIds;

/** Each reader gets its own delay, so that the readers of a failed node do not all return at once. */
const retryField = ({ random }: HttpApiHost): string =>
  `retry: ${RECONNECT_MS.min + Math.floor(random.float() * RECONNECT_MS.jitter)}\n`;

const failureEvent = (error: HttpError, cursor?: string): string =>
  `event: failure\ndata: ${JSON.stringify({ ...error.toJSON(), cursor })}\n\n`;

function failureAt(host: HttpApiHost, error: HttpError, cursor: string): string {
  const mark = error.status === 401 && hasEventIds(host) ? EXPIRED_MARK : '';
  return `id: ${cursor}${mark}\n${failureEvent(error, cursor)}`;
}
