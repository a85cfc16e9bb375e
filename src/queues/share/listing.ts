/** Lists the unfinished records of a share partition with their states, for the admin API. */

import {
  type ListedShareRange,
  type ListShareRecordsRequest,
  SHARE_RANGES_PER_REQUEST_MAX,
  SHARE_RECORD_STATES,
} from '../protocol/messages/share-records.ts';
import { readableEndOf } from './batch-cache.ts';
import { indexAt, type Range } from './range-list.ts';
import type { Backlog } from './statistics.ts';
import type { Now } from './window.ts';

const WAITING = SHARE_RECORD_STATES.indexOf('waiting');
const RUNNING = SHARE_RECORD_STATES.indexOf('running');
const RETRYING = SHARE_RECORD_STATES.indexOf('retrying');

/** Returns an index of `SHARE_RECORD_STATES`. */
export function stateOf(
  { holder, transaction, state, retryAtMs }: Range,
  now: Pick<Now, 'jobTimeMs'>,
): number {
  if (holder || transaction) return RUNNING;
  return state === 'archiving' || retryAtMs > now.jobTimeMs ? RETRYING : WAITING;
}

export function listRanges(
  { log, rules, ranges }: Backlog,
  request: Pick<ListShareRecordsRequest, 'fromOffset' | 'state' | 'rangesMax'>,
  now: Pick<Now, 'monotonicMs' | 'jobTimeMs'>,
): ListedShareRange[] {
  const fromOffset = Math.max(request.fromOffset, log.logStartOffset);
  const rangesMax = Math.min(request.rangesMax, SHARE_RANGES_PER_REQUEST_MAX);
  const isWanted = (state: number) => request.state < 0 || request.state === state;
  const items = ranges?.items ?? [];
  const listed: ListedShareRange[] = [];
  let parkedOffset = fromOffset;
  const listParked = (beforeOffset: number) => {
    while (isWanted(WAITING) && listed.length < rangesMax) {
      const run = ranges?.parked.runWithin(parkedOffset, beforeOffset);
      if (!run) return;
      listed.push(untouched(run.firstOffset, run.lastOffset));
      parkedOffset = run.lastOffset + 1;
    }
  };
  for (let index = indexAt(items, fromOffset); index < items.length && listed.length < rangesMax; index++) {
    const range = items[index] as Range;
    const state = stateOf(range, now);
    listParked(range.firstOffset);
    if (range.state === 'finished' || !isWanted(state) || listed.length === rangesMax) continue;
    listed.push({
      firstOffset: Math.max(range.firstOffset, fromOffset),
      lastOffset: range.lastOffset,
      state,
      deliveryCount: range.deliveryCount,
      memberId: range.holder?.memberId ?? null,
      runningMs: range.holder ? Math.round(now.monotonicMs - range.lockedAtMs) : -1,
      retryAtMs: state === RETRYING && range.retryAtMs > 0 ? range.retryAtMs : -1,
    });
  }
  listParked(ranges?.endOffset ?? 0);
  const firstOffset = Math.max(ranges?.endOffset ?? 0, fromOffset);
  const lastOffset = readableEndOf(log, rules) - 1;
  if (listed.length < rangesMax && firstOffset <= lastOffset && isWanted(WAITING))
    listed.push(untouched(firstOffset, lastOffset));
  return listed;
}

const untouched = (firstOffset: number, lastOffset: number): ListedShareRange => ({
  firstOffset,
  lastOffset,
  state: WAITING,
  deliveryCount: 0,
  memberId: null,
  runningMs: -1,
  retryAtMs: -1,
});
