/** OpenTelemetry's conventions for messaging: span names, attributes, and the trace context in record headers. */

import {
  type Attributes,
  type Context,
  type Link,
  propagation,
  ROOT_CONTEXT,
  type Span,
  type SpanOptions,
  SpanStatusCode,
  type TextMapGetter,
  type Tracer,
  trace,
} from '@opentelemetry/api';
import { errorWithCauses } from '../../core/client/error-report.ts';
import type { RecordHeader } from '../../core/protocol/records/record-batch-builder.ts';

/** The SDK's default limit. It would drop further links, so the client does not build them. */
export const LINKS_MAX = 128;

/** The headers of a context that consumers link to, but do not continue, have this prefix. */
const LINK_PREFIX = 'odradek.link.';

const OPERATION_TYPES = { send: 'send', poll: 'receive', process: 'process' };
const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** If a header is repeated, the last one applies, as with `Headers.lastHeader` in Kafka's Java client. */
const getter: TextMapGetter<readonly RecordHeader[]> = {
  keys: (headers) => headers.map(({ key }) => key),
  get(headers, name) {
    // Propagators ask for lower-case names, but other languages write names such as `X-B3-TraceId`.
    const value = headers.findLast(({ key }) => key === name || key.toLowerCase() === name)?.value;
    return value ? decoder.decode(value) : undefined;
  },
};

/**
 * Returns the context in which a record was produced. It ignores the active context, which in a consumer belongs
 * to whichever request happened to open the connection.
 */
export const extract = (headers: readonly RecordHeader[]): Context =>
  headers.length === 0 ? ROOT_CONTEXT : propagation.extract(ROOT_CONTEXT, headers, getter);

/** Returns the headers with which the runs of a schedule link to a span. They carry no baggage. */
export const linkHeaders = (span: Span): RecordHeader[] =>
  contextHeaders(trace.setSpan(ROOT_CONTEXT, span)).map(({ key, value }) => ({
    key: LINK_PREFIX + key,
    value,
  }));

/** Returns the link in the headers of `linkHeaders`. */
export function linkIn(headers: readonly RecordHeader[]): Link | undefined {
  const linking = headers.filter(({ key }) => key.startsWith(LINK_PREFIX));
  return linkTo(extract(linking.map(({ key, value }) => ({ key: key.slice(LINK_PREFIX.length), value }))));
}

/** Returns the headers that carry a context. */
export function contextHeaders(context: Context): RecordHeader[] {
  const fields: Record<string, string> = {};
  propagation.inject(context, fields);
  return Object.entries(fields).map(([key, value]) => ({ key, value: encoder.encode(value) }));
}

/** Appends `added`, and removes the headers with the same names, because consumers disagree on which one applies. */
export const withHeaders = (
  headers: readonly RecordHeader[],
  added: readonly RecordHeader[],
): RecordHeader[] => [
  ...headers.filter(({ key }) => !added.some((header) => header.key === key.toLowerCase())),
  ...added,
];

/** Returns a link to the span of a context, if it has one. */
export function linkTo(origin: Context): Link | undefined {
  const context = trace.getSpanContext(origin);
  return context && { context };
}

/** Starts the span of an operation on `records`. It names their topic if they have only one. */
export function startSpan(
  tracer: Tracer,
  operation: keyof typeof OPERATION_TYPES,
  records: readonly { readonly topic: string }[],
  options: SpanOptions,
  parent: Context,
): Span {
  const first = records[0]?.topic;
  const topic = records.every((record) => record?.topic === first) ? first : undefined;
  const attributes = {
    // Kafka clients report the same topics under this name, and tracing backends match the two sides by it.
    'messaging.system': 'kafka',
    'messaging.operation.name': operation,
    'messaging.operation.type': OPERATION_TYPES[operation],
    'messaging.destination.name': topic,
    ...options.attributes,
  };
  return tracer.startSpan(
    typeof topic === 'string' ? `${operation} ${topic}` : operation,
    { ...options, attributes },
    parent,
  );
}

export const positionAttributes = ({
  partition,
  offset,
}: {
  readonly partition: number;
  readonly offset: number;
}): Attributes => ({
  'messaging.destination.partition.id': partition < 0 ? undefined : String(partition),
  'messaging.kafka.offset': offset < 0 ? undefined : offset,
});

/** Marks a span as failed. A handler can throw any value. */
export function recordFailure(span: Span, error: unknown): void {
  const { code, name, message: own = error } = Object(error) as Record<string, unknown>;
  const message = error instanceof Error ? errorWithCauses(error) : own;
  span.setAttribute('error.type', [code, name].find((each) => typeof each === 'string') ?? '_OTHER');
  span.setStatus({ code: SpanStatusCode.ERROR, ...(typeof message === 'string' && { message }) });
  if (error instanceof Error) span.recordException(error);
}
