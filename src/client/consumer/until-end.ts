import type { TopicPartition } from '../topic-partition.ts';
import type { FetchPositions } from './fetch-positions.ts';
import type { ConsumerRecord } from './options.ts';
import type { RecordLoop } from './record-loop.ts';

/** Yields records up to the current end offsets. Records prefetched beyond them stay buffered. */
export async function* readUntilEnd<K, V>(
  positions: FetchPositions,
  loop: RecordLoop<K, V>,
  endsOf: (partitions: readonly TopicPartition[]) => Promise<readonly number[]>,
): AsyncGenerator<ConsumerRecord<K, V>, void, undefined> {
  const states = [...positions.all()];
  const ends = await endsOf(states);
  for (const [i, state] of states.entries()) state.untilOffset = ends[i] ?? 0;
  try {
    for (;;) {
      const { done, value } = await loop.next(true);
      if (done) return;
      yield value;
    }
  } finally {
    for (const state of states) state.untilOffset = Number.POSITIVE_INFINITY;
  }
}
