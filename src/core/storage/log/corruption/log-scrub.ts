/**
 * Verifies the segments of one log in the background. Bit rot in data that is not read for months
 * would otherwise go unnoticed until the other replicas may be corrupt too.
 */

import { asError } from '../../../platform/as-error.ts';
import type { LogFiles } from '../files/log-files.ts';
import type { LogContext } from '../log-context.ts';
import type { LogState } from '../log-state.ts';
import { LogReader } from '../reading/log-reader.ts';
import type { Segment } from '../segments/segment.ts';
import { scanSegment } from '../segments/segment-scan.ts';
import { Interrupted, type Throttle, Walk } from '../segments/segment-walk.ts';

/**
 * Returns the segments that have not been verified since `beforeWallMs`. The active segment is included, because
 * recovery does not read the bytes before its checkpoint.
 */
function dueSegments(
  { segments, rolled, durableOffset, active }: LogState,
  beforeWallMs: number,
  nowWallMs: number,
): Segment[] {
  const finishedOffset = Math.min(durableOffset, rolled[0]?.segment.baseOffset ?? durableOffset);
  return segments.filter(
    (segment) =>
      (segment === active || segment.endOffset <= finishedOffset) &&
      // A check that a wrong clock has dated far in the future does not count.
      Math.abs(nowWallMs - segment.checkedWallMs) > nowWallMs - beforeWallMs,
  );
}

export class LogScrub {
  readonly #state: LogState;
  readonly #files: LogFiles;
  readonly #reader: LogReader;
  readonly #isClosed: () => boolean;

  /** `onCorruption` is called when the log has to be rebuilt from another replica, or salvaged. */
  constructor(
    id: { readonly topicId: string; readonly partition: number },
    state: LogState,
    files: LogFiles,
    context: LogContext,
    isClosed: () => boolean,
    onCorruption: (cause: unknown, validOffset: number) => void,
  ) {
    this.#state = state;
    this.#files = files;
    this.#isClosed = isClosed;
    this.#reader = new LogReader(state, files, context, (cause, validOffset) => {
      if (state.isOnAnotherReplica || state.isOnlyCopy) {
        onCorruption(cause, validOffset);
        return;
      }
      // This replica can be neither rebuilt nor salvaged now. Log the corruption but stay online,
      // because consumers may never read the corrupt part.
      context.logger.error(
        { ...id, reason: asError(cause).message, soundOffset: validOffset },
        'Part of the log is corrupt, and no other replica is in sync',
      );
      context.events.corruptions.add();
    });
  }

  /**
   * Verifies the segments that are due and returns their total size.
   * @throws KafkaError on corruption, which the reader has already reported
   */
  async run(throttle: Throttle, nowWallMs: number, beforeWallMs: number): Promise<number> {
    const { generation } = this.#state;
    const isCancelled = () =>
      this.#isClosed() || this.#state.failed !== undefined || generation !== this.#state.generation;
    const walk = new Walk(this.#reader, throttle, isCancelled);
    let bytes = 0;
    if (isCancelled() || this.#state.truncation !== undefined) return bytes;
    for (const segment of dueSegments(this.#state, beforeWallMs, nowWallMs)) {
      try {
        await this.#check(segment, walk);
      } catch (error) {
        if (error instanceof Interrupted) return bytes;
        // The corruption cannot be repaired now, so do not check this segment again until the next interval.
        segment.checkedWallMs = nowWallMs;
        throw error;
      }
      segment.checkedWallMs = nowWallMs;
      bytes += segment.sizeBytes;
    }
    return bytes;
  }

  /**
   * Verifies the checksum and offset of every batch in a segment. Batches are deliberately not compared with
   * the log's state, such as its epoch history. Such a check could fail on every replica and take them all
   * offline at once.
   */
  async #check(segment: Segment, walk: Walk): Promise<void> {
    const unwritten = this.#state.pendingWrites().find((write) => write.segment === segment);
    const steps = walk.steps(
      segment,
      (from) => scanSegment(this.#files, segment.baseOffset, from, () => 'stop'),
      unwritten?.position,
    );
    while (!(await steps.next()).done);
  }
}
