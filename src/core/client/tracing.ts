/** The hooks through which the client reports spans. `odradek/otel` implements them, so the client imports no SDK. */

import type { RecordHeader } from '../protocol/records/record-batch-builder.ts';
import type { Delivery } from './producer/accumulator.ts';
import type { ProducerRecord } from './producer/record.ts';

/** The parts of a consumed record that describe its span. */
export interface TracedRecord {
  /** The topic name. */
  readonly topic: string;
  /** The partition number. */
  readonly partition: number;
  /** The record's offset. */
  readonly offset: number;
  /** The headers, which hold the producer's trace context. */
  readonly headers: readonly RecordHeader[];
  /** For a record of a share group, the number of deliveries so far. */
  readonly deliveryCount?: number;
}

/** The value of the client option `tracing`. Create it with `openTelemetry()` from `odradek/otel`. */
export interface Tracing {
  /**
   * Calls `handler` in a `process` span that continues the record's trace, and settles as `handler` does. Use it
   * in loops. `consumer.run`, workers and streams do this themselves.
   */
  process<T>(record: TracedRecord, handler: () => T | PromiseLike<T>): Promise<T>;
  /** @internal Marks the active span as failed, for an adapter that does not let a handler's error escape. */
  failActiveSpan(error: unknown): void;
  /** @internal */
  forClient(clientId: string): ClientTracer;
}

export interface ClientTracer {
  /**
   * Starts a span. Returns copies of the records that carry its context, and a delivery that ends it. Wrapping
   * the send's promise instead would delay a failure, which a transaction must see before its flush resolves.
   */
  send<R extends ProducerRecord<unknown, unknown>>(
    records: readonly R[],
    delivery: Delivery,
  ): { readonly records: readonly R[]; readonly delivery: Delivery };
  /** With `startsTraces`, a `process` span only links to the record's trace instead of continuing it. */
  consumer(group: string | undefined, startsTraces?: boolean): ConsumerTracer;
}

export interface ConsumerTracer extends Pick<Tracing, 'process'> {
  /** Reports a poll that returns records or fails. */
  poll<R extends TracedRecord>(polling: Promise<R[]>, startedAtWallMs: number): Promise<R[]>;
  /** Keeps a span open for each record until the loop requests the next one or exits. */
  iterate<R extends TracedRecord>(records: AsyncIterator<R>): AsyncIterator<R>;
  /** Starts a `process` span, which the caller must end. */
  start(record: TracedRecord, jobId?: string): ProcessSpan;
  /** Like `start`, but only for a record that belongs to a trace. */
  resume(record: TracedRecord): ProcessSpan | undefined;
  /** Calls `action` in the trace context of these headers, without a new span. */
  within(headers: readonly RecordHeader[], action: () => void): void;
}

export interface ProcessSpan {
  /** Calls `action` with this span as the active one. */
  run<T>(action: () => T): T;
  /** Returns a copy of `headers` in which this span replaces the trace context. */
  inject(headers: readonly RecordHeader[]): RecordHeader[];
  fail(error: unknown): void;
  end(): void;
}
