/**
 * OpenTelemetry tracing for the client. Only this entry point imports `@opentelemetry/api`, so applications and
 * bundlers that do not use it never look for that package.
 */

import { type TracerProvider, trace } from '@opentelemetry/api';
import type { Tracing } from '../../core/client/tracing.ts';
import { ConsumerSpans, type Origins } from './consumer-spans.ts';
import { recordFailure } from './conventions.ts';
import { traceSend } from './producer-spans.ts';

/** The options of `openTelemetry`. */
export interface OpenTelemetryOptions {
  /** The provider of the tracer. Defaults to the global provider, which may be registered later. */
  readonly tracerProvider?: TracerProvider;
}

/**
 * Returns the value for the client option `tracing`. Several clients can share it.
 *
 * ```ts
 * const client = new Odradek({ edition: 2027, bootstrap: 'ws://127.0.0.1:7001', tracing: openTelemetry() });
 * ```
 */
export function openTelemetry({ tracerProvider = trace }: OpenTelemetryOptions = {}): Tracing {
  // The package does not export its version, so this tests the newest function that is used.
  if (typeof trace.getActiveSpan !== 'function')
    throw new TypeError(
      'odradek/otel requires @opentelemetry/api 1.4 or later: npm install @opentelemetry/api@1',
    );
  const tracer = tracerProvider.getTracer('odradek');
  const origins: Origins = new WeakMap();
  const unknownOrigin = new ConsumerSpans(tracer, {}, origins);
  return {
    process: (record, handler) => (origins.get(record) ?? unknownOrigin).process(record, handler),
    failActiveSpan(error) {
      const span = trace.getActiveSpan();
      if (span) recordFailure(span, error);
    },
    forClient(clientId) {
      const client = { 'messaging.client.id': clientId };
      return {
        send: (records, delivery) => traceSend(tracer, client, records, delivery),
        consumer: (group, startsTraces) =>
          new ConsumerSpans(
            tracer,
            { ...client, 'messaging.consumer.group.name': group },
            origins,
            startsTraces,
          ),
      };
    },
  };
}
