/** Registers the real OpenTelemetry SDK, and reads the spans that it exports. */
import { context, propagation, trace } from '@opentelemetry/api';
import {
  InMemorySpanExporter,
  NodeTracerProvider,
  type ReadableSpan,
  SimpleSpanProcessor,
} from '@opentelemetry/sdk-trace-node';
import { afterAll, beforeAll, beforeEach, vi } from 'vitest';
import { PATIENCE } from '../../patience.ts';

const exporter = new InMemorySpanExporter();

export function useSdk(): void {
  beforeAll(() => new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register());
  beforeEach(() => exporter.reset());
  afterAll(() => {
    for (const api of [trace, context, propagation]) api.disable();
  });
}

export const inSpan = <T>(name: string, action?: () => T): Promise<Awaited<T> | undefined> =>
  trace
    .getTracer('test')
    .startActiveSpan(name, (span) => Promise.resolve(action?.()).finally(() => span.end()));

export const spans = (name: string): ReadableSpan[] =>
  exporter.getFinishedSpans().filter((span) => span.name === name);

function pathOf({ name, parentSpanContext: parentId }: ReadableSpan): string {
  if (!parentId) return name;
  const parent = exporter.getFinishedSpans().find((span) => span.spanContext().spanId === parentId.spanId);
  return `${parent ? pathOf(parent) : parentId.spanId} > ${name}`;
}

/** Returns the ancestry of each span with this name, such as `request > send orders`. A foreign span appears as its id. */
export const paths = (name: string): string[] => spans(name).map(pathOf);

export const eventually = (check: () => unknown) => vi.waitFor(check, { ...PATIENCE, interval: 10 });
