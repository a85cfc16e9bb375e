/** Reports the deletes that have found no row. If their keys do not fit the table, deleted rows stay unnoticed. */

import type { Logger, Meter } from '../../core/platform/ports.ts';
import { excerpt } from '../../values/json.ts';
import { SINK_METRICS } from './metrics.ts';
import { isSourceDelete } from './source-keys.ts';
import type { SinkRecord } from './store.ts';

const isDeleteEvent = (record: SinkRecord): boolean =>
  record.source.value !== null && (record.typedValue === null || isSourceDelete(record));

export class UnmatchedDeletes {
  readonly #logger: Logger;
  readonly #meter: Meter | undefined;
  readonly #message: string;
  readonly #counts = new Map<string, number>();
  /** For each partition whose last batch has ended with a delete event, the offset of that event. */
  readonly #lastEvents = new Map<string, number>();

  constructor(logger: Logger, meter: Meter | undefined, advice: string) {
    this.#logger = logger;
    this.#meter = meter;
    this.#message = `A delete has found no row. That is expected if compaction has removed the row's record. If the row still exists: ${advice}`;
  }

  /** @param unmatched The deletes of the batch that have found nothing */
  report(batch: readonly SinkRecord[], unmatched: readonly SinkRecord[]): void {
    const last = batch.at(-1);
    if (!last) return;
    const { topic, partition } = last;
    const id = `${topic}/${partition}`;
    // In the format of Debezium, each delete event is followed by a tombstone.
    const events = new Set(
      unmatched.length > 0 ? batch.filter(isDeleteEvent).map(({ offset }) => offset) : [],
    );
    const isRepeat = ({ offset, source }: SinkRecord): boolean =>
      source.value === null && (events.has(offset - 1) || this.#lastEvents.get(id) === offset - 1);
    const [first, ...others] = unmatched.filter((record) => !isRepeat(record));
    if (isDeleteEvent(last)) this.#lastEvents.set(id, last.offset);
    else this.#lastEvents.delete(id);
    if (!first) return;
    const before = this.#counts.get(topic) ?? 0;
    const deletes = before + 1 + others.length;
    this.#counts.set(topic, deletes);
    this.#meter?.counter(SINK_METRICS.unmatched, topic).add(deletes - before);
    // The first is logged, and then each power of ten.
    if (before > 0 && `${deletes}`.length === `${before}`.length) return;
    const key = excerpt(Buffer.from(first.source.key ?? []).toString());
    this.#logger.warn({ topic, partition, offset: first.offset, key, deletes }, this.#message);
  }
}
