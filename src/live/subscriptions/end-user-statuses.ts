/** What a reader with a key pattern sees of a job's status: neither the exception nor the bookkeeping of the queue. */

import { warnOfDefault } from '../../core/platform/editions.ts';
import type { Logger } from '../../core/platform/ports.ts';
import type { LookupPage } from '../../core/protocol/messages/lookup-keys.ts';
import { textBytes } from '../../queues/protocol/job-tracking.ts';
import { Delivery } from './delivery.ts';
import { publicBatch, publicPage } from './status-feed.ts';

/** The mark is part of the message, because BullMQ forwards no other part of an error. */
const PUBLIC_ERROR = /^\[public: ([^\]]+)\]/;
/** The progress and the result come last. They are not parsed, which would be slow and round their numbers. */
const OUTPUT_START = /,"(?:progress|result|serializedResult)":/;
const PUBLIC_FIELDS = [
  'id',
  'queue',
  'state',
  'attempts',
  'addedAt',
  'dueAt',
  'startedAt',
  'finishedAt',
  'name',
  'parent',
  'children',
];
/** Clients need these to tell the jobs of one id apart, and to report the priority. */
const PUBLIC_TRACKING = ['token', 'followers', 'turn', 'topic', 'priority'];
/** Clients take any error of a completed job for the loss of its result, so an error is replaced and not removed. */
const GENERIC_ERRORS: ReadonlyMap<unknown, string> = new Map([
  ['failed', 'the job failed'],
  ['cancelled', 'the job was cancelled'],
  ['completed', 'the result could not be stored'],
]);

const decoder = new TextDecoder();

const picked = (from: Readonly<Record<string, unknown>>, names: readonly string[]): object =>
  Object.fromEntries(names.map((name) => [name, from[name]]));

/** Any producer can write to a status topic. A malformed status shows none of its fields. */
function fieldsOf(json: string): ReturnType<typeof JSON.parse> {
  try {
    return Object(JSON.parse(json));
  } catch {
    return {};
  }
}

export class EndUserStatuses {
  readonly #errors: () => 'public' | 'all' | undefined;
  readonly #logger: Logger;
  /** Readers with the same filter share a delivery, and so its copy. */
  readonly #copies = new WeakMap<Delivery, Delivery>();

  /** @param errors With undefined, all errors are shown, with a warning */
  constructor(errors: () => 'public' | 'all' | undefined, logger: Logger) {
    this.#errors = errors;
    this.#logger = logger;
  }

  /** @throws RecordBatchError */
  page(page: LookupPage): LookupPage {
    return publicPage(page, this.#status);
  }

  delivery(delivery: Delivery): Delivery {
    const copy =
      this.#copies.get(delivery) ??
      new Delivery(
        delivery.partitions.map((entry) => ({
          ...entry,
          records: entry.records.flatMap((batch) => publicBatch(batch, this.#status) ?? []),
        })),
      );
    this.#copies.set(delivery, copy);
    return copy;
  }

  readonly #status = (value: Uint8Array): Uint8Array => {
    const text = decoder.decode(value);
    // A queue may have adopted a topic with other records.
    if (!text.includes('"tracking":')) return value;
    const outputAt = text.search(OUTPUT_START);
    const stored = fieldsOf(outputAt < 0 ? text : `${text.slice(0, outputAt)}}`);
    const shown = JSON.stringify({
      ...picked(stored, PUBLIC_FIELDS),
      error: typeof stored.error === 'string' ? this.#errorOf(stored) : undefined,
      tracking: picked(Object(stored.tracking), PUBLIC_TRACKING),
    });
    return textBytes(outputAt < 0 ? shown : shown.slice(0, -1) + text.slice(outputAt));
  };

  #errorOf({ error, state, queue }: Readonly<Record<'error' | 'state' | 'queue', string>>): string {
    const marked = PUBLIC_ERROR.exec(error)?.[1];
    if (marked !== undefined) return marked;
    if (this.#errors() === 'public') return GENERIC_ERRORS.get(state) ?? 'an attempt failed';
    if (this.#errors() === undefined && state !== 'cancelled')
      warnOfDefault(
        this.#logger,
        { queue },
        "An end user has read the exception of a job's handler",
        'jobErrorsForEndUsers',
      );
    return error;
  }
}
