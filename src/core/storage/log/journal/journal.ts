/**
 * Makes the small writes of all logs durable with one write and one fsync. Each log keeps its journaled bytes
 * in an overlay until they are *written back* to the segment in one piece. Three rules keep this safe:
 *
 * - A journal file is deleted only after all of its entries were written back durably.
 * - A log writes its overlay back before it writes to a segment directly.
 * - A log *releases* its entries before it changes bytes that they cover, so that a replay cannot undo a
 *   truncation, a compaction or a deletion.
 *
 * docs/internals/journal.md describes the design.
 */

import type { Counter, Disk, DiskFile, Logger, Random, Timers } from '../../../platform/ports.ts';
import { readUint32 } from '../../../protocol/bytes/bytes.ts';
import {
  Coalesced,
  FailedSync,
  forEachConcurrently,
  ifExists,
  isDiskFull,
  syncFile,
  unlessFull,
  writeSynced,
} from '../files/file-helpers.ts';
import type { FilePool } from '../files/file-pool.ts';
import type { FreeSpace } from '../files/free-space.ts';
import { type JournaledBytes, LogFiles } from '../files/log-files.ts';
import type { LogLimits } from '../log-config.ts';
import type { LogEvents } from '../log-events.ts';
import { LOG_METRICS } from '../metrics.ts';
import { encodeFrame, frameBytes, type JournalEntry } from './frames.ts';
import { InUseMarker } from './in-use-marker.ts';
import { SegmentOverlay } from './overlay.ts';
import { type JournalFileId, journalName, type Replay } from './replay.ts';

export type JournalWrite = Omit<JournalEntry, 'syncedPosition'>;

export interface JournalOptions {
  readonly disk: Disk;
  readonly pool: FilePool;
  readonly freeSpace: FreeSpace;
  readonly events: LogEvents;
  readonly logger: Logger;
  readonly limits: Pick<LogLimits, 'journalBytesMax'>;
  readonly dir: string;
  readonly random: Random;
  readonly timers: Timers;
  /** Returns whether the cluster's feature level allows a journal. */
  isAllowed(): boolean;
  recordFailedSync(): Promise<void>;
  /** Reports a disk failure in the background. */
  onError(error: unknown): void;
}

interface JournalFile extends JournalFileId {
  sizeBytes: number;
}

/** The file that receives new frames. */
interface ActiveFile extends JournalFile {
  readonly handle: DiskFile;
}

/** A log that may have entries in the journal files. */
interface JournaledLog {
  readonly overlay: SegmentOverlay;
  /** The newest file that may have an entry of the log, or 0 after a release. */
  sequence: number;
  /** The end of the queue of write-backs and discards, which must not overlap. */
  lastJob: Promise<unknown>;
}

/** Write-backs share the thread pool with the journal's own writes, for which producers wait. */
const WRITE_BACKS_MAX = 3;
const RELEASE = { baseOffset: 0, syncedPosition: 0, position: 0, endOffset: 0, bytes: new Uint8Array(0) };

export class Journal {
  readonly #options: JournalOptions;
  readonly #entryCount: Counter;
  readonly #inUse: InUseMarker;
  readonly #logs = new Map<string, JournaledLog>();
  readonly #frames = new Coalesced(() => this.#writeFrame());
  readonly #rolls = new Coalesced(() => this.#roll());
  readonly #trims = new Coalesced(() => this.#trim());
  /** All files, oldest first. */
  readonly #files: (JournalFile | ActiveFile)[] = [];
  #active: ActiveFile | undefined;
  #sequence = 0;
  #sizeBytes = 0;
  #writes: JournalWrite[] = [];
  readonly #releases = new Set<string>();
  #buffer = new Uint8Array(0);
  #isTrimming = false;
  /** True from a write that hit a full disk until the next successful trim. */
  #isDiskFull = false;
  #isClosed = false;

  constructor(options: JournalOptions) {
    this.#options = options;
    this.#inUse = new InUseMarker(options);
    const { meter } = options.events;
    this.#entryCount = meter.counter(LOG_METRICS.journalEntries);
    meter.onScrape((sample) => sample(LOG_METRICS.journalBytes, this.#sizeBytes));
  }

  get isEnabled(): boolean {
    return this.#options.limits.journalBytesMax > 0 && this.#options.isAllowed();
  }

  /** The number of bytes that the journal accepts now. Logs write anything more directly to their segments. */
  get roomBytes(): number {
    return this.#isDiskFull || this.#isClosed ? 0 : this.#bytesMax - this.#sizeBytes;
  }

  /** Journaled bytes need their space twice, and must not take it from the reserve of the metadata log. */
  get #bytesMax(): number {
    const { limits, freeSpace } = this.#options;
    return Math.min(limits.journalBytesMax, freeSpace.spareBytes / 2);
  }

  /** Takes over the files of the previous process, and makes what was read from them durable. */
  async recover({ files, logs, isMissing }: Replay, mustRewrite: boolean): Promise<void> {
    const { disk, dir, logger } = this.#options;
    if (isMissing) await this.#inUse.remove();
    for (const { path, sequence, salt, bytes, endPosition } of files) {
      await ifExists(disk, path, async (file) => {
        if (mustRewrite) await file.write(0, [bytes.subarray(0, endPosition)]);
        // A later start without a power loss would mistake a torn tail for corruption.
        await file.truncate(endPosition);
        await syncFile(file);
      });
      this.#files.push({ sequence, salt, sizeBytes: endPosition });
      this.#sequence = sequence;
      this.#sizeBytes += endPosition;
    }
    for (const [name, { overlay }] of logs)
      this.#logs.set(name, { overlay, sequence: this.#sequence, lastJob: Promise.resolve() });
    if (logs.size > 0) logger.info({ dir, logs: logs.size, bytes: this.#sizeBytes }, 'Replayed the journal');
  }

  /** Returns the view of the journal that the files of one log need. */
  of(name: string): JournaledBytes {
    return {
      overlay: () => this.#logs.get(name)?.overlay,
      discard: () => this.discard(name),
    };
  }

  /**
   * Makes writes durable, at most one per log, and then calls `done`, with false if the disk is full. Other
   * errors go to `onError`.
   */
  append(writes: readonly JournalWrite[], done: (isDurable: boolean) => void): Promise<void> {
    for (const write of writes) this.#writes.push(write);
    const { onError } = this.#options;
    const written = () => {
      this.#entryCount.add(writes.length);
      if (this.#sizeBytes >= this.#bytesMax / 2 && !this.#isTrimming)
        this.trim().catch(unlessFull).catch(onError);
      done(true);
    };
    const failed = (error: unknown) => (isDiskFull(error) ? done(false) : onError(error));
    return this.#frames.run().then(written, failed).catch(onError);
  }

  /** Durably writes a log's overlay to its segment. Returns undefined if there is nothing to write. */
  writeBack(name: string): Promise<void> | undefined {
    const log = this.#logs.get(name);
    if (log === undefined || log.overlay.isEmpty) return undefined;
    return enqueue(log, async () => {
      const { disk, pool, dir } = this.#options;
      const { isEmpty, baseOffset, position, bytes } = log.overlay;
      if (isEmpty) return;
      const files = new LogFiles(disk, pool, `${dir}/${name}`);
      await files.write(baseOffset, position, [bytes], 'synced').catch(async (error) => {
        // Free the space of a partial write, which the metadata log needs to keep the node running.
        if (isDiskFull(error) && (await files.sizeOf(baseOffset)) < position + bytes.length)
          await files.truncate(baseOffset, position).catch((failure) => this.#rethrow(failure));
        await this.#rethrow(error);
      });
      log.overlay.dropBelow(position + bytes.length);
    });
  }

  /** Writes a log's overlay back, and durably cancels its entries. */
  async release(name: string): Promise<void> {
    await this.writeBack(name);
    if (!this.#logs.get(name)?.sequence) return;
    this.#releases.add(name);
    await this.#frames.run();
  }

  /** Drops a log's overlay. Call it before deleting its segment, which a write-back would create again. */
  async discard(name: string): Promise<void> {
    const log = this.#logs.get(name);
    if (log === undefined) return;
    const { overlay } = log;
    const { baseOffset } = overlay;
    await enqueue(log, async () => {
      if (overlay.baseOffset === baseOffset) overlay.dropBelow(overlay.endPosition);
    });
  }

  /** Writes all overlays back, and deletes the files that held their entries. */
  trim(): Promise<void> {
    return this.#trims.run();
  }

  /** Trims the journal and leaves no file. No writes may follow. */
  empty(): Promise<void> {
    this.#isClosed = true;
    return this.trim();
  }

  /** Closes the files that remain after an unclean shutdown. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#trims.idle();
    await this.#inUse.stop();
    for (const file of this.#files.splice(0)) if ('handle' in file) await file.handle.close();
  }

  async #writeFrame(): Promise<void> {
    const entries = this.#takeEntries();
    if (entries.length === 0) return;
    while (this.#active === undefined) await this.#rolls.run();
    const file = this.#active;
    // Even a failed write may leave its entries in the file, so they count from now on.
    const logs = entries.map(({ name }) => this.#track(name, file.sequence));
    const sizeBytes = frameBytes(entries);
    if (this.#buffer.length < sizeBytes) this.#buffer = new Uint8Array(2 * sizeBytes);
    const frame = this.#buffer.subarray(0, sizeBytes);
    const position = file.sizeBytes;
    encodeFrame(frame, entries, file.salt, position);
    this.#options.freeSpace.spend(2 * sizeBytes);
    file.sizeBytes += sizeBytes;
    this.#sizeBytes += sizeBytes;
    try {
      await writeSynced(file.handle, position, [frame]);
    } catch (error) {
      // The failed frame must stay the last of its file, where a replay treats it as a torn tail.
      if (this.#active === file) this.#active = undefined;
      if (isDiskFull(error)) await file.handle.truncate(position).catch(unlessFull);
      await this.#rethrow(error);
    }
    this.#inUse.record({ sequence: file.sequence, salt: file.salt, sizeBytes: position + sizeBytes });
    entries.forEach(({ baseOffset, position, bytes }, i) => {
      const log = logs[i] as JournaledLog;
      log.sequence = bytes.length > 0 ? file.sequence : 0;
      if (bytes.length > 0) log.overlay.append(baseOffset, position, bytes);
    });
  }

  #takeEntries(): JournalEntry[] {
    const entries: JournalEntry[] = [];
    // A log that has journaled again since its write-back has superseded the entries of its closed segments,
    // and a release would cancel the new ones. Only compaction runs beside appends.
    for (const name of this.#releases)
      if (this.#logs.get(name)?.overlay.isEmpty) entries.push({ ...RELEASE, name });
    for (const { name, baseOffset, position, endOffset, bytes } of this.#writes) {
      const overlay = this.#logs.get(name)?.overlay;
      const syncedPosition = overlay === undefined || overlay.isEmpty ? position : overlay.position;
      entries.push({ name, baseOffset, syncedPosition, position, endOffset, bytes });
    }
    if (this.#releases.size > 0) this.#releases.clear();
    this.#writes = [];
    return entries;
  }

  #track(name: string, sequence: number): JournaledLog {
    let log = this.#logs.get(name);
    if (log === undefined) {
      log = { overlay: new SegmentOverlay(), sequence, lastJob: Promise.resolve() };
      this.#logs.set(name, log);
    }
    log.sequence = sequence;
    return log;
  }

  /** Creates the next file. Frames go to the previous one until the new one is durable. */
  async #roll(): Promise<void> {
    const { disk, dir, random } = this.#options;
    const id = { sequence: ++this.#sequence, salt: readUint32(random.bytes(4), 0) };
    try {
      const handle = await disk.open(`${dir}/${journalName(id)}`, { create: true, durable: true });
      const file = { ...id, handle, sizeBytes: 0 };
      this.#files.push(file);
      await disk.syncDir(dir);
      await this.#inUse.create();
      this.#active = file;
    } catch (error) {
      await this.#rethrow(error);
    }
  }

  async #trim(): Promise<void> {
    this.#isTrimming = true;
    try {
      const sequence = await this.#seal();
      const names = [...this.#logs.keys()];
      await forEachConcurrently(names, WRITE_BACKS_MAX, async (name) => this.writeBack(name));
      await this.#deleteThrough(sequence);
      for (const [name, log] of this.#logs) if (log.sequence <= sequence) this.#logs.delete(name);
      this.#isDiskFull = false;
    } finally {
      this.#isTrimming = false;
    }
  }

  /** Stops writing to the files that have frames. Returns the sequence number of the last sealed file. */
  async #seal(): Promise<number> {
    // A frame may be waiting for a new file.
    while (this.#rolls.isRunning) await this.#rolls.idle();
    let sequence = this.#sequence;
    if (this.#isClosed || this.#isDiskFull) this.#active = undefined;
    else if (this.#active?.sizeBytes === 0) sequence = this.#active.sequence - 1;
    else if (this.#active) await this.#rolls.run();
    // Wait until the frame in flight has reached the overlays. Its errors go to its own callers.
    await this.#frames.run().catch(() => {});
    return sequence;
  }

  /** Deletes files oldest first and each durably, so that no entry can outlive its release. */
  async #deleteThrough(sequence: number): Promise<void> {
    const { disk, dir } = this.#options;
    for (const file of this.#files.filter((each) => each.sequence <= sequence)) {
      if (this.#files.length === 1) await this.#inUse.remove();
      await disk.remove(`${dir}/${journalName(file)}`);
      await disk.syncDir(dir);
      this.#files.shift();
      this.#sizeBytes -= file.sizeBytes;
      if ('handle' in file) await file.handle.close();
    }
  }

  /** Notes a full disk. An fsync that fails for that reason is not fatal, because all of its bytes are written again. */
  async #rethrow(error: unknown): Promise<never> {
    const cause = error instanceof FailedSync ? error.cause : error;
    if (!isDiskFull(cause)) throw error;
    this.#isDiskFull = true;
    if (cause !== error) await this.#options.recordFailedSync();
    throw cause;
  }
}

function enqueue(log: JournaledLog, job: () => Promise<void>): Promise<void> {
  const run = log.lastJob.then(job);
  log.lastJob = run.catch(() => {}); // The caller receives the error.
  return run;
}
