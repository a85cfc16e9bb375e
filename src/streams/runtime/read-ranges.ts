/** Reads a bounded part of a topic for a check, beside the processing of tasks. */

import { Consumer } from '../../core/client/consumer/consumer.ts';
import type { TopicPartition } from '../../core/client/topic-partition.ts';
import type { RawRecord } from '../topology/types.ts';
import { type Context, READER_OPTIONS } from './context.ts';

/** A poll does not return for a transaction marker, which is often the end of a range. */
const POLL_MS = 20;

interface Range extends TopicPartition {
  readonly from: number;
  readonly to: number;
}

/** Yields the committed records of each range that still exist. It waits for transactions that are open within a range. */
export async function* readRanges(
  { cluster }: Context,
  ranges: readonly Range[],
  signal: AbortSignal,
): AsyncGenerator<RawRecord[]> {
  for (const { topic, partition, from, to } of ranges) {
    if (from >= to) continue;
    const consumer = new Consumer(cluster, { ...READER_OPTIONS, autoOffsetReset: 'earliest' });
    try {
      await consumer.assign([{ topic, partition }], { signal });
      if (from > 0) consumer.seek({ topic, partition, offset: from });
      while ((await consumer.position({ topic, partition }, { signal })) < to) {
        const records = await consumer.poll(POLL_MS, { signal });
        signal.throwIfAborted();
        yield records.filter(({ offset }) => offset < to);
      }
    } finally {
      await consumer.close();
    }
  }
}
