/** Finds the tickets that have waited long with content that was replaced. Most are finished much sooner. */

import type { ErasureSchedule } from '../../core/platform/erasure.ts';
import { END } from '../trees/keys.ts';
import type { JobTable } from './job-table.ts';

const EXAMINED_PER_TICK = 500;

/** Each step examines some of the jobs that have waited for `ageMs`. It starts over after every `ageMs`. */
export function* renewStaleTickets(
  table: JobTable,
  nowMs: () => number,
  { batchMs: ageMs, deadlineMs }: ErasureSchedule,
): Generator<undefined> {
  const { indexes, jobOf } = table.store;
  for (let count = 0; ;) {
    const startMs = nowMs();
    let isOverdue = false;
    for (const list of [indexes.delayed, indexes.retrying, indexes.waiting, indexes.running])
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
