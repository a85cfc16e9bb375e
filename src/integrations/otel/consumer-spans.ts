/** The `poll` and `process` spans of one consumer, worker or streams task. */

import {
  type Attributes,
  type Context,
  context,
  type Link,
  type Span,
  SpanKind,
  type Tracer,
  trace,
} from '@opentelemetry/api';
import type { ConsumerTracer, ProcessSpan, TracedRecord } from '../../core/client/tracing.ts';
import {
  contextHeaders,
  extract,
  LINKS_MAX,
  linkIn,
  linkTo,
  positionAttributes,
  recordFailure,
  startSpan,
  withHeaders,
} from './conventions.ts';

/** The consumer of each record that the application holds, so that `tracing.process` can name its group. */
export type Origins = WeakMap<TracedRecord, ConsumerSpans>;

export class ConsumerSpans implements ConsumerTracer {
  readonly #tracer: Tracer;
  readonly #attributes: Attributes;
  readonly #origins: Origins;
  readonly #startsTraces: boolean;
  /** The record in the body of a `for await` loop, unless `process` has taken over its span. */
  #current: { readonly record: TracedRecord; readonly span: ProcessSpan } | undefined;

  constructor(tracer: Tracer, attributes: Attributes, origins: Origins, startsTraces = false) {
    this.#startsTraces = startsTraces;
    this.#tracer = tracer;
    this.#attributes = attributes;
    this.#origins = origins;
  }

  async poll<R extends TracedRecord>(polling: Promise<R[]>, startTime: number): Promise<R[]> {
    const parent = context.active();
    // The span is created afterward, so that an idle consumer creates none.
    const spanOf = (records: readonly R[]): Span => {
      const attributes = { ...this.#attributes, 'messaging.batch.message_count': records.length };
      const options = { kind: SpanKind.CLIENT, startTime, attributes, links: linksOf(records) };
      return startSpan(this.#tracer, 'poll', records, options, parent);
    };
    const records = await polling.catch((error: { readonly code?: unknown } | undefined) => {
      // These two errors are how an application stops a poll.
      if (error?.code === 'CLOSED' || error?.code === 'ABORTED') throw error;
      const span = spanOf([]);
      recordFailure(span, error);
      span.end();
      throw error;
    });
    for (const record of records) this.#origins.set(record, this);
    if (records.length > 0) spanOf(records).end();
    return records;
  }

  iterate<R extends TracedRecord>(records: AsyncIterator<R>): AsyncIterator<R> {
    return {
      next: async () => {
        this.#takeCurrent()?.end();
        const result = await records.next();
        if (result.done) return result;
        this.#origins.set(result.value, this);
        this.#current = { record: result.value, span: this.start(result.value) };
        return result;
      },
      return: async () => {
        this.#takeCurrent()?.end();
        return records.return?.() ?? { done: true, value: undefined };
      },
    };
  }

  async process<T>(record: TracedRecord, handler: () => T | PromiseLike<T>): Promise<T> {
    const span = (this.#current?.record === record ? this.#takeCurrent() : undefined) ?? this.start(record);
    try {
      // Query builders start their work in `then`, so the result is awaited within the span too.
      return await span.run(async () => await handler());
    } catch (error) {
      span.fail(error);
      throw error;
    } finally {
      span.end();
    }
  }

  start(record: TracedRecord, jobId?: string): ProcessSpan {
    return this.#start(record, extract(record.headers), jobId);
  }

  resume(record: TracedRecord): ProcessSpan | undefined {
    const parent = extract(record.headers);
    return trace.getSpanContext(parent) && this.#start(record, parent);
  }

  within(headers: TracedRecord['headers'], action: () => void): void {
    context.with(extract(headers), action);
  }

  #takeCurrent(): ProcessSpan | undefined {
    const span = this.#current?.span;
    this.#current = undefined;
    return span;
  }

  #start(record: TracedRecord, parent: Context, jobId?: string): ProcessSpan {
    const link = linkTo(parent) ?? linkIn(record.headers);
    const attributes = {
      ...this.#attributes,
      ...positionAttributes(record),
      'messaging.message.id': jobId,
      'odradek.delivery.count': record.deliveryCount,
    };
    const options = {
      kind: SpanKind.CONSUMER,
      attributes,
      links: link ? [link] : [],
      root: this.#startsTraces,
    };
    const span = startSpan(this.#tracer, 'process', [record], options, parent);
    const active = trace.setSpan(parent, span);
    return {
      run: (action) => context.with(active, action),
      inject: (headers) => withHeaders(headers, contextHeaders(active)),
      fail: (error) => recordFailure(span, error),
      end: () => span.end(),
    };
  }
}

function linksOf(records: readonly TracedRecord[]): Link[] {
  const links: Link[] = [];
  for (const record of records) {
    const link = linkTo(extract(record.headers));
    if (link)
      links.push({
        ...link,
        attributes: { 'messaging.destination.name': record.topic, ...positionAttributes(record) },
      });
    if (links.length === LINKS_MAX) break;
  }
  return links;
}
