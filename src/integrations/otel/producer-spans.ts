/** The span of a `send` or `sendMany` call, whose context the records carry to their consumers. */

import {
  type Attributes,
  context,
  type Link,
  type Span,
  SpanKind,
  type Tracer,
  trace,
} from '@opentelemetry/api';
import type { Delivery } from '../../core/client/producer/accumulator.ts';
import type { ProducerRecord } from '../../core/client/producer/record.ts';
import { headersOf, isSerialized, recordError } from '../../core/client/producer/record-serializer.ts';
import type { RecordHeader } from '../../core/protocol/records/record-batch-builder.ts';
import { DELAY_HEADER } from '../../queues/protocol/delay-headers.ts';
import {
  contextHeaders,
  extract,
  LINKS_MAX,
  linkHeaders,
  linkTo,
  positionAttributes,
  recordFailure,
  startSpan,
  withHeaders,
} from './conventions.ts';

type AnyRecord = ProducerRecord<unknown, unknown>;

/** Implements `ClientTracer.send`. A record that already has a trace context keeps it, and the span links to it. */
export function traceSend<R extends AnyRecord>(
  tracer: Tracer,
  attributes: Attributes,
  records: readonly R[],
  delivery: Delivery,
): { records: readonly R[]; delivery: Delivery } {
  if (records.length === 0) return { records, delivery };
  const parsed = records.map(parse);
  const links = parsed.flatMap(({ link }) => link ?? []);
  const kind = links.length === records.length ? SpanKind.CLIENT : SpanKind.PRODUCER;
  const parent = context.active();
  const span = startSpan(
    tracer,
    'send',
    records,
    { kind, attributes, links: links.slice(0, LINKS_MAX) },
    parent,
  );
  if (records.length > 1) span.setAttribute('messaging.batch.message_count', records.length);
  else if (records[0]?.value === null) span.setAttribute('messaging.kafka.message.tombstone', true);
  const added = contextHeaders(trace.setSpan(parent, span));
  const traced = parsed.map(({ record, headers, link }) => {
    if (headers === undefined) return record;
    if (link !== undefined) return copyOf(record, headers);
    // Every run of a schedule copies its headers, so a trace that it carried would never end.
    const isSchedule = headers.some(({ key }) => key === DELAY_HEADER.cron || key === DELAY_HEADER.everyMs);
    return copyOf(record, withHeaders(headers, isSchedule ? linkHeaders(span) : added));
  });
  return { records: traced, delivery: endingDelivery(span, records.length, delivery) };
}

/** Ends the span once all records are settled. The first failure becomes its status. */
function endingDelivery(span: Span, count: number, inner: Delivery): Delivery {
  let left = count;
  let failure: Error | undefined;
  const settle = () => {
    if (--left > 0) return;
    if (failure) recordFailure(span, failure);
    // Ending a span calls the application's processors, which must not run in the middle of the sender's work.
    void Promise.resolve().then(() => span.end());
  };
  return {
    delivered(tag, topic, partition, offset, appendTimeMs, ignored) {
      if (count === 1) span.setAttributes(positionAttributes({ partition, offset }));
      settle();
      inner.delivered(tag, topic, partition, offset, appendTimeMs, ignored);
    },
    failed(tag, error) {
      failure ??= error;
      settle();
      inner.failed(tag, error);
    },
  };
}

/** Reads a record's headers. An invalid record is forwarded, so that the producer rejects it with its usual error. */
function parse<R extends AnyRecord>(
  record: R,
): { record: R; headers?: readonly RecordHeader[]; link?: Link | undefined } {
  if (recordError(record)) return { record };
  let headers: readonly RecordHeader[];
  try {
    const { headers: input = [] } = record;
    headers = isSerialized(record) ? record.serializedHeaders : headersOf(input);
  } catch (error) {
    return { record: copyOf(record, failingHeaders(error)) };
  }
  return { record, headers, link: linkTo(extract(headers)) };
}

/** Repeats an error for the producer. The original headers may be an iterator, which would now appear to be empty. */
function failingHeaders(error: unknown): Iterable<RecordHeader> {
  return {
    [Symbol.iterator]() {
      throw error;
    },
  };
}

/** Names each field, because spreading skips the getters of a class. */
function copyOf<R extends AnyRecord>(record: R, headers: Iterable<RecordHeader>): R {
  if (isSerialized(record)) return { ...record, serializedHeaders: headers };
  const { topic, key, value, partition, timestamp, expectedEndOffset } = record;
  return { ...record, topic, key, value, partition, timestamp, expectedEndOffset, headers };
}
