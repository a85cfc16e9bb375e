/** Finds the tickets that have waited long with content that was replaced or cancelled. Most are finished much sooner. */

import type { MetadataImage, TopicImage } from '../../cluster/metadata/image.ts';
import type { LeaderClient } from '../../cluster/metadata/leader-client.ts';
import { sharePartitionOf } from '../../cluster/metadata/sections/share-state.ts';
import { isFinished } from '../../cluster/metadata/share-ranges.ts';
import type { ErasureSchedule } from '../../platform/erasure.ts';
import { loadCodec } from '../../protocol/compression.ts';
import { trackingOf } from '../../protocol/job-tracking.ts';
import { compressionOf, splitBatches } from '../../protocol/record-batch.ts';
import { decodeRecords } from '../../protocol/record-decoder.ts';
import { END } from '../../storage/trees/keys.ts';
import type { JobTable } from './job-table.ts';
import type { TicketPlace } from './tracked-job.ts';

const EXAMINED_PER_TICK = 500;
const ONE_BATCH = { isolationLevel: 0, maxWaitMs: 0, maxBytes: 1, partitionMaxBytes: 1 };

/** Each step examines some of the jobs that have waited for `ageMs`. It starts over after every `ageMs`. */
export function* renewStaleTickets(
  table: JobTable,
  nowMs: () => number,
  { batchMs: ageMs, deadlineMs }: ErasureSchedule,
): Generator<undefined> {
  const { indexes, jobOf } = table.store;
  for (let count = 0; ; ) {
    const startMs = nowMs();
    let isOverdue = false;
    for (const list of [indexes.delayed, indexes.retrying, indexes.waiting])
      for (const entry of list.walk([], [startMs - ageMs, END])) {
        if (!table.renewTicket(jobOf(entry)))
          isOverdue ||= startMs - (entry.key[0] as number) > deadlineMs / 2;
        if (++count % EXAMINED_PER_TICK === 0) yield;
      }
    table.hasOverdueTickets = isOverdue;
    do yield;
    while (Math.abs(nowMs() - startMs) < ageMs);
  }
}

/** True if the record at a place is unfinished, and is that ticket. Nearly all are finished, and cost no read. */
export async function isStillQueued(
  host: { readonly leaders: Pick<LeaderClient, 'fetch'>; image(): MetadataImage },
  { id: topicId, partitions }: TopicImage,
  { queue, token, turn, partition, offset }: TicketPlace,
): Promise<boolean> {
  const state = sharePartitionOf(host.image(), queue, topicId, partition);
  if (state && isFinished(state, offset)) return false;
  const read = { topicId, partition, offset, lastFetchedEpoch: -1 };
  const { responses } = await host.leaders.fetch(partitions[partition]?.leader ?? -1, [read], ONE_BATCH);
  const [batch] = (responses[0]?.partitions[0]?.records ?? []).flatMap(splitBatches);
  if (!batch) return false;
  await loadCodec(compressionOf(batch));
  const tracking = trackingOf(decodeRecords(batch).find((record) => record.offset === offset)?.headers ?? []);
  return tracking?.token === token && tracking.turn === turn;
}
