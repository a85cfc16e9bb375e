import type { Disk, Logger } from '../../platform/ports.ts';
import { RaftError } from './errors.ts';
import type { LogPosition } from './log-view.ts';
import type { Entry, HardState } from './types.ts';
import { decodeFrame, hasFrameAfter, isTornFrame, type WalRecord } from './wal-format.ts';

/** One file of the log. It may be deleted once a snapshot covers `maxIndex`, the highest index in it. */
export interface WalFile {
  readonly sequence: number;
  sizeBytes: number;
  maxIndex: number;
}

export interface RecoveredWal {
  readonly files: WalFile[];
  readonly hardState: HardState;
  /** The log entries that follow the snapshot, in order and without gaps. */
  readonly entries: Entry[];
  /**
   * True if the WAL ends before the snapshot's last entry or has a different epoch at that index. The WAL's
   * entries are then discarded.
   */
  readonly isDetached: boolean;
  /** True if the WAL has a marked frame, which shows that the feature level allows them. */
  readonly isMarked: boolean;
}

const PATTERN = /^(\d{10})\.wal$/;

export const walName = (sequence: number): string => `${String(sequence).padStart(10, '0')}.wal`;

/** Returns the sequence numbers of the WAL files in a directory listing. */
export function walSequences(names: readonly string[]): number[] {
  return names.flatMap((name) => PATTERN.exec(name)?.[1] ?? []).map(Number);
}

/**
 * Recovers the log by replaying the WAL, and then drops the entries that the snapshot covers. Those entries
 * must be replayed too: one that overwrites an existing index also truncates all later entries, so skipping
 * it would bring truncated entries back (etcd-io/etcd 22442).
 */
export async function recoverWal(
  disk: Disk,
  dir: string,
  sequences: readonly number[],
  snapshot: LogPosition,
  logger: Logger,
): Promise<RecoveredWal> {
  // A crash during the deletion of old files may leave gaps. Use only the last contiguous sequence of files.
  let start = sequences.length - 1;
  while (start > 0 && (sequences[start - 1] ?? 0) + 1 === sequences[start]) start--;
  const run = sequences.slice(Math.max(start, 0));
  const replay = new Replay(dir);
  const files: WalFile[] = [];
  for (const sequence of run) {
    files.push(await replayFile(disk, dir, sequence, sequence === run.at(-1), replay, logger));
  }
  const entries = replay.entriesAbove(snapshot);
  const { hardState, isMarked } = replay;
  return { files, hardState, entries: entries ?? [], isDetached: entries === undefined, isMarked };
}

async function replayFile(
  disk: Disk,
  dir: string,
  sequence: number,
  isLast: boolean,
  replay: Replay,
  logger: Logger,
): Promise<WalFile> {
  const path = `${dir}/${walName(sequence)}`;
  const file = await disk.open(path);
  try {
    const bytes = await file.read(0, await file.size());
    let position = 0;
    let lastPosition = 0;
    let maxIndex = 0;
    for (;;) {
      const frame = decodeFrame(bytes, sequence, position);
      if (!frame) break;
      for (const record of frame.records) maxIndex = Math.max(maxIndex, replay.add(record));
      replay.isMarked ||= frame.isMarked;
      lastPosition = position;
      position = frame.end;
    }
    if (position < bytes.length) {
      // Each frame is fsynced before the next is written, so only the last frame of the last file can be
      // torn. Anything else is corruption, and truncating it could lose acknowledged votes or entries.
      const isTorn =
        isLast && !hasFrameAfter(bytes, sequence, position) && isTornFrame(bytes, sequence, position);
      if (!isTorn) {
        throw new RaftError(
          'RAFT_LOG_CORRUPT',
          `${path} is corrupt at byte ${position}, and a crash cannot be the cause`,
        );
      }
      logger.warn(
        { path, position, lostBytes: bytes.length - position },
        'Truncating the torn tail of the metadata log',
      );
    }
    // After a process crash, the last frame may exist only in the page cache, so fsync it. Rewrite it first:
    // if the crash followed a failed fsync, the kernel has marked the unwritten pages as clean, and another
    // fsync alone would skip them (ATC'20). For the same reason, truncate even if the size seems right.
    if (isLast) {
      await file.truncate(position);
      await file.write(lastPosition, [bytes.subarray(lastPosition, position)]);
      await file.sync();
    }
    return { sequence, sizeBytes: position, maxIndex };
  } finally {
    await file.close();
  }
}

/** The log in memory, rebuilt record by record. */
class Replay {
  hardState: HardState = { epoch: 0, votedFor: undefined };
  isMarked = false;
  readonly #dir: string;
  #base: { readonly index: number; readonly epoch: number | undefined } | undefined;
  #entries: Entry[] = [];

  constructor(dir: string) {
    this.#dir = dir;
  }

  /** Replays one record. Returns its index, or 0 for a hard state. */
  add(record: WalRecord): number {
    if (record.kind === 'hardState') {
      if (record.hardState.epoch < this.hardState.epoch)
        this.#fail(`the epoch goes back to ${record.hardState.epoch}`);
      this.hardState = record.hardState;
      return 0;
    }
    if (record.kind === 'reset') {
      this.#base = { index: record.index, epoch: record.epoch };
      this.#entries = [];
      return record.index;
    }
    const { entry } = record;
    if (!this.#base || entry.index <= this.#base.index) {
      this.#base = { index: entry.index - 1, epoch: undefined };
      this.#entries = [];
    }
    const last = this.#base.index + this.#entries.length;
    if (entry.index > last + 1) this.#fail(`entry ${entry.index} follows entry ${last}`);
    this.#entries.length = entry.index - this.#base.index - 1;
    this.#entries.push(entry);
    return entry.index;
  }

  /**
   * Returns the entries after a snapshot, or undefined if the log ends before the snapshot's last entry or
   * conflicts with it.
   */
  entriesAbove(snapshot: LogPosition): Entry[] | undefined {
    const newest = Math.max(snapshot.epoch ?? 0, this.#entries.at(-1)?.epoch ?? 0);
    // The epoch and vote (hard state) are always written before any entry of that epoch, so a crash cannot
    // leave an entry with a higher epoch. Such an entry means that a stored vote may have been lost. Fail,
    // because the node could otherwise vote twice in one epoch.
    if (newest > this.hardState.epoch)
      this.#fail(`it contains epoch ${newest}, but its hard state has epoch ${this.hardState.epoch}`);
    const base = this.#base;
    if (!base) return [];
    if (base.index > snapshot.index) {
      this.#fail(
        `the log starts after entry ${base.index}, but the newest snapshot ends at ${snapshot.index}`,
      );
    }
    const at = snapshot.index - base.index;
    const epoch = at === 0 ? (base.epoch ?? snapshot.epoch) : this.#entries[at - 1]?.epoch;
    // The log and the snapshot must have the same epoch at the snapshot's index. They differ if the node
    // saved a snapshot from the leader and crashed before resetting its log. The old log is then discarded,
    // because it is too short or has diverged from the committed log.
    return epoch === snapshot.epoch ? this.#entries.slice(at) : undefined;
  }

  #fail(what: string): never {
    throw new RaftError('RAFT_LOG_CORRUPT', `the metadata log in ${this.#dir} is inconsistent: ${what}`);
  }
}
