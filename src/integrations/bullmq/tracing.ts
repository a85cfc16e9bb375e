/** The spans of the client option `tracing`. BullMQ's own option `telemetry` works beside them. */

import type { Cluster } from '../../core/client/cluster/cluster.ts';
import type { ClientTracer, ConsumerTracer, ProcessSpan } from '../../core/client/tracing.ts';
import { asError } from '../../core/platform/as-error.ts';
import type { RecordHeader } from '../../core/protocol/records/record-batch-builder.ts';
import { lenientText } from '../../queues/client/replies.ts';
import type { ClaimableJobView, NewJob } from '../../queues/protocol/job-calls.ts';
import { textBytes } from '../../queues/protocol/job-tracking.ts';

const NO_DELIVERY = { delivered() {}, failed() {} };

/** Gives the jobs the context of a new `send` span, which ends with `add`. */
export function tracedAdd<T>(
  { runtime }: Cluster,
  queue: string,
  jobs: NewJob[],
  add: () => Promise<T>,
): Promise<T> {
  if (!runtime.tracer) return add();
  const untraced = jobs.map((job) => ({
    topic: job.queue ?? queue,
    value: '',
    serializedHeaders: [] as RecordHeader[],
  }));
  const { records, delivery } = runtime.tracer.send(untraced, NO_DELIVERY);
  for (const [at, { serializedHeaders }] of records.entries())
    for (const { key, value } of serializedHeaders)
      if (value) jobs[at]?.headers?.push([key, lenientText(value)]);
  const added = add();
  added.then(
    () => records.forEach(({ topic }, at) => void delivery.delivered(at, topic, -1, -1, -1)),
    (error) => records.forEach((_, at) => void delivery.failed(at, asError(error))),
  );
  return added;
}

/** A `process` span for each attempt. BullMQ calls the processor, so the span cannot be the active one there. */
export class AttemptSpans {
  readonly #tracer: ConsumerTracer;
  readonly #queue: string;
  readonly #spans = new Map<string, ProcessSpan>();

  constructor(tracer: ClientTracer, queue: string) {
    this.#tracer = tracer.consumer(queue);
    this.#queue = queue;
  }

  start({ id, headers, starts }: ClaimableJobView): void {
    const bytes = headers.map(([key, text]) => ({ key, value: textBytes(text) }));
    const record = { topic: this.#queue, partition: -1, offset: -1, headers: bytes, deliveryCount: starts };
    this.end(id);
    this.#spans.set(id, this.#tracer.start(record, id));
  }

  end(id: string, error?: string): void {
    const span = this.#spans.get(id);
    if (error !== undefined) span?.fail(new Error(error));
    span?.end();
    this.#spans.delete(id);
  }

  close(): void {
    for (const id of this.#spans.keys()) this.end(id);
  }
}
