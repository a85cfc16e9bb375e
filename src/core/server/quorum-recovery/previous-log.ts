/** Deletes the metadata log that a quorum recovery has set aside, because later deletions never reach it. */

import type { Erasure } from '../../platform/erasure.ts';
import type { Platform, Timer } from '../../platform/ports.ts';
import { isTimeAgreed } from '../../platform/time/agreed-time.ts';
import { StoredDates } from '../../platform/time/stored-dates.ts';
import { writeAtomically } from '../../storage/log/files/file-helpers.ts';
import type { NodeService } from '../node-service.ts';

export const PREVIOUS = 'raft.before-recovery';
/** An empty file with this prefix and a time lets the wait continue after a restart. */
const SEEN_PREFIX = 'seen-';

/** The operator has half of the deadline to inspect or copy the log. */
export function previousLogEraser(
  { disk, clock, timers, logger }: Pick<Platform, 'disk' | 'clock' | 'timers' | 'logger'>,
  dataDir: string,
  erasure: Erasure,
): NodeService {
  const path = `${dataDir}/${PREVIOUS}`;
  const dates = new StoredDates(clock);
  let timer: Timer | undefined;
  let isClosed = false;
  let hasFailed = false;
  erasure.watch(() =>
    hasFailed ? [{ what: path, reason: 'the node cannot change this directory; delete it' }] : [],
  );

  /** Returns whether the directory is gone. */
  async function eraseIfDue(): Promise<boolean> {
    if (!(await disk.exists(path))) return true;
    if (!isTimeAgreed(clock)) return false;
    const nowMs = Math.floor(clock.wallMs());
    const seen = (await disk.readDir(path)).find((name) => name.startsWith(SEEN_PREFIX));
    if (!seen) await writeAtomically(disk, path, `${SEEN_PREFIX}${nowMs}`, new Uint8Array(0));
    const seenMs = seen
      ? dates.at(nowMs)(erasure, Number.parseInt(seen.slice(SEEN_PREFIX.length), 10))
      : nowMs;
    if (nowMs - seenMs < erasure.deadlineMs / 2) return false;
    await disk.remove(path);
    logger.info({ path }, 'Deleted the metadata log from before the quorum recovery');
    return true;
  }

  async function check(): Promise<void> {
    const isGone = await eraseIfDue().catch(() => undefined);
    hasFailed = isGone === undefined;
    if (!isGone && !isClosed) timer = timers.set(erasure.checkMs, () => void check());
  }

  return {
    start: () => void check(),
    close() {
      isClosed = true;
      if (timer) timers.clear(timer);
    },
  };
}
