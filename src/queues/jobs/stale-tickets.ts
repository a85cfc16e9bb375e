/** Finds the tickets that have waited long with content that an update has replaced. Most are finished much sooner. */

import { END } from '../../storage/trees/keys.ts';
import type { JobTable } from './job-table.ts';

const EXAMINED_PER_TICK = 500;

/** Each step examines some of the jobs that have waited for `ageMs`. It starts over after every `ageMs`. */
export function* renewStaleTickets(
  table: JobTable,
  nowMs: () => number,
  ageMs: number,
): Generator<undefined> {
  const { indexes, jobOf } = table.store;
  for (let count = 0; ; ) {
    const startMs = nowMs();
    for (const list of [indexes.delayed, indexes.retrying, indexes.waiting])
      for (const entry of list.walk([], [startMs - ageMs, END])) {
        table.renewTicket(jobOf(entry));
        if (++count % EXAMINED_PER_TICK === 0) yield;
      }
    do yield;
    while (Math.abs(nowMs() - startMs) < ageMs);
  }
}
