/**
 * The small files beside the metadata log that protect it from a node with an older disk:
 *
 * - `committed` has the position of an entry that is known to be committed. Raft does not store the commit index, so
 *   a restarted node would take all entries after its snapshot for uncommitted ones, which any leader may truncate.
 * - `catching-up` exists while the node copies a log that it has lost. The node does not vote until then.
 * - `diverged` exists once a leader has lacked the committed entries of this log. The node does not start again.
 */

import { asError } from '../../platform/as-error.ts';
import type { DiskFile, Platform, Timer } from '../../platform/ports.ts';
import { crc32c } from '../../protocol/bytes/crc32c.ts';
import { keepsEpochHistory } from './epoch-history.ts';
import { CommitConflictError } from './errors.ts';
import type { LogPosition } from './log-view.ts';
import type { RaftState } from './state.ts';

const COMMITTED = 'committed';
const CATCHING_UP = 'catching-up';
const DIVERGED = 'diverged';

/** `committed` is a lower bound, so it is written at most this often, and fsynced only at shutdown. */
const WRITE_INTERVAL_MS = 100;

/** The layout of `committed`: the CRC32C of the rest (4 bytes), the epoch (4) and the index (8), all big-endian. */
const COMMITTED_BYTES = 16;

function encodeCommitted({ index, epoch }: LogPosition): Uint8Array {
  const bytes = new Uint8Array(COMMITTED_BYTES);
  const view = new DataView(bytes.buffer);
  view.setUint32(4, epoch);
  view.setBigUint64(8, BigInt(index));
  view.setUint32(0, crc32c(bytes.subarray(4)));
  return bytes;
}

/** Returns undefined for a file that a power loss has left incomplete. */
function decodeCommitted(bytes: Uint8Array): LogPosition | undefined {
  if (bytes.length < COMMITTED_BYTES) return undefined;
  const view = new DataView(bytes.buffer, bytes.byteOffset);
  if (view.getUint32(0) !== crc32c(bytes.subarray(4))) return undefined;
  return { epoch: view.getUint32(4), index: Number(view.getBigUint64(8)) };
}

type Ports = Pick<Platform, 'disk' | 'timers' | 'logger' | 'crash'>;

export class LogMarks {
  /** The position in `committed`, as last read or written. */
  committed: LogPosition | undefined;
  /** True while `catching-up` exists. */
  isLost = false;
  readonly #dir: string;
  readonly #platform: Ports;
  #file: DiskFile | undefined;
  #timer: Timer | undefined;
  #writing: Promise<void> = Promise.resolve();
  #isClosed = false;

  constructor(dir: string, platform: Ports) {
    this.#dir = dir;
    this.#platform = platform;
  }

  /** @throws CommitConflictError if the log is marked as diverged */
  async read(): Promise<void> {
    const { disk } = this.#platform;
    const names = await disk.readDir(this.#dir);
    if (names.includes(DIVERGED))
      throw new CommitConflictError(
        `${this.#dir} has committed entries that the leader's metadata log lacked`,
      );
    this.isLost = names.includes(CATCHING_UP);
    if (!names.includes(COMMITTED)) return;
    const file = await disk.open(`${this.#dir}/${COMMITTED}`);
    try {
      this.committed = decodeCommitted(await file.read(0, COMMITTED_BYTES));
    } finally {
      await file.close();
    }
  }

  /** Must be called before the replacement of a lost log is initialized. */
  async markLost(): Promise<void> {
    await this.#create(CATCHING_UP);
    this.isLost = true;
  }

  /** Marks the log as diverged, and exits the process even if that fails. */
  exitAsDiverged(error: CommitConflictError): void {
    const exit = () => this.#platform.crash(error);
    // `crash` throws on platforms where it cannot exit immediately.
    this.#create(DIVERGED)
      .then(exit, exit)
      .catch(() => {});
  }

  /** Schedules a write if the files are outdated. It is called after every step of the core. */
  update(s: Readonly<RaftState>): void {
    if (this.#timer || this.#isClosed || !(this.#hasCaughtUp(s) || this.#newlyCommitted(s))) return;
    this.#timer = this.#platform.timers.set(WRITE_INTERVAL_MS, () => {
      this.#writing = this.#write(s).then(() => {
        this.#timer = undefined;
        this.update(s);
      });
    });
  }

  /** Writes the final state, and makes it durable. */
  async close(s: Readonly<RaftState> | undefined): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    if (this.#timer) this.#platform.timers.clear(this.#timer);
    await this.#writing;
    if (s) await this.#write(s);
    if (!this.#file) return;
    try {
      await this.#file.sync().finally(() => this.#file?.close());
      await this.#platform.disk.syncDir(this.#dir);
    } catch (error) {
      this.#warn(error);
    }
  }

  #hasCaughtUp(s: Readonly<RaftState>): boolean {
    return this.isLost && s.trust === 'confirmed' && s.log.syncedIndex >= s.commitIndex;
  }

  /**
   * Returns the position to write, if it has advanced. The epoch must be on disk first, or the node could meet the
   * leader of an older epoch after a crash, which may rightly lack the entry.
   */
  #newlyCommitted(s: Readonly<RaftState>): LogPosition | undefined {
    const index = Math.min(s.knownCommitIndex, s.log.syncedIndex);
    if (index === (this.committed?.index ?? 0) || !s.isEpochSynced || !keepsEpochHistory(s)) return undefined;
    const epoch = s.log.epochAt(index);
    return epoch === undefined ? undefined : { index, epoch };
  }

  /** A failure only leaves an older state on disk, so it does not stop the node. */
  async #write(s: Readonly<RaftState>): Promise<void> {
    const { disk, logger } = this.#platform;
    try {
      if (this.#hasCaughtUp(s)) {
        this.isLost = false;
        await disk.remove(`${this.#dir}/${CATCHING_UP}`);
        await disk.syncDir(this.#dir);
        logger.info({ commitIndex: s.commitIndex }, 'Copied the missing metadata log');
      }
      const position = this.#newlyCommitted(s);
      if (!position) return;
      this.committed = position;
      this.#file ??= await disk.open(`${this.#dir}/${COMMITTED}`, { create: true });
      await this.#file.write(0, [encodeCommitted(position)]);
    } catch (error) {
      this.#warn(error);
    }
  }

  #warn(error: unknown): void {
    const fields = { dir: this.#dir, reason: asError(error).message };
    this.#platform.logger.warn(fields, 'Could not store the commit index of the metadata log');
  }

  async #create(name: string): Promise<void> {
    const { disk } = this.#platform;
    const file = await disk.open(`${this.#dir}/${name}`, { create: true });
    await file.close();
    await disk.syncDir(this.#dir);
  }
}
