import { asError } from '../../platform/as-error.ts';
import { assert } from '../../platform/assert.ts';
import type { Disk, DiskFile, Logger } from '../../platform/ports.ts';
import { crc32c } from '../../protocol/bytes/crc32c.ts';
import { FEATURE_LEVEL } from '../../protocol/feature-levels.ts';
import { RaftError } from './errors.ts';
import type { LogBase, LogPosition } from './log-view.ts';
import {
  listSnapshots,
  readSnapshot,
  readSnapshotChunk,
  type SnapshotHeader,
  snapshotName,
  writeSnapshot,
} from './snapshot-file.ts';
import type { Entry, HardState, PersistEffect, SnapshotMeta, Voter } from './types.ts';
import { encodeFrame, fitsMarkedFrame, recordBytes, type WalRecord } from './wal-format.ts';
import { recoverWal, type WalFile, walName, walSequences } from './wal-recovery.ts';

export interface RaftStorageLimits {
  /** The size at which a WAL file is rolled. */
  readonly walFileBytes: number;
  /** The size limit of one group commit. A single larger write is still allowed. */
  readonly flushBytesMax: number;
}

export const DEFAULT_STORAGE_LIMITS: RaftStorageLimits = {
  walFileBytes: 16 * 1024 * 1024,
  flushBytesMax: 8 * 1024 * 1024,
};

export interface RaftStorageOptions {
  readonly disk: Disk;
  readonly dir: string;
  readonly logger: Logger;
  readonly limits: RaftStorageLimits;
  /** Returns the cluster's committed feature level. Without it, the WAL keeps the format that it has. */
  featureLevel?(): number;
  crash(error: Error): never;
}

/** The contents of the disk: the newest snapshot, the hard state, and the entries after the snapshot. */
export interface Recovered {
  readonly header: SnapshotHeader;
  readonly data: Uint8Array;
  readonly hardState: HardState;
  readonly entries: readonly Entry[];
}

/**
 * A queued write, and the callback to run once it is on disk. Without an effect, the callback only waits for
 * the writes before it.
 */
interface QueueItem {
  readonly effect: PersistEffect | undefined;
  readonly done: () => void;
}

const SNAPSHOTS_KEPT = 2;

/**
 * A replica's storage: a write-ahead log (WAL) of small files, and snapshots. Writes use group commit: one
 * flush is in flight at a time, and writes that arrive during it share the next one. Any disk error crashes
 * the process, because the contents of the disk are unknown after a failed fsync (PostgreSQL, 2018).
 */
export class RaftStorage {
  readonly #options: RaftStorageOptions;
  #clusterId: string | undefined;
  #files: WalFile[] = [];
  #current: DiskFile | undefined;
  #hardState: HardState = { epoch: 0, votedFor: undefined };
  /**
   * The snapshot's position, if the recovered WAL does not continue from the snapshot. The next entries are
   * then preceded by a record that resets the log to this position.
   */
  #resetTo: LogPosition | undefined;
  #queue: QueueItem[] = [];
  #running: Promise<void> | undefined;
  #compactTo = 0;
  /** The WAL files up to this sequence number get no further frames. */
  #rolledSequence = 0;
  /** Set while `eraseThrough` has work left. */
  #erasedSequence: number | undefined;
  #snapshotIndex = 0;
  /** True once frames get sector marks. It survives a restart, after which a node may vote before it knows the level. */
  #isMarked = false;
  #closed = false;

  private constructor(options: RaftStorageOptions) {
    this.#options = options;
  }

  /**
   * Opens the directory. `recovered` is undefined if it is empty.
   * @throws RaftError if its files are corrupt
   */
  static async open(
    options: RaftStorageOptions,
  ): Promise<{ readonly storage: RaftStorage; readonly recovered: Recovered | undefined }> {
    const storage = new RaftStorage(options);
    return { storage, recovered: await storage.#recover() };
  }

  async #recover(): Promise<Recovered | undefined> {
    const { disk, dir, logger } = this.#options;
    await disk.mkdir(dir);
    const names = await disk.readDir(dir);
    for (const name of names) if (name.endsWith('.tmp')) await disk.remove(`${dir}/${name}`);
    const sequences = walSequences(names);
    const newest = (await listSnapshots(disk, dir)).at(-1);
    if (newest === undefined) {
      if (sequences.length === 0) return undefined;
      throw new RaftError('RAFT_LOG_CORRUPT', `${dir} contains a metadata log, but its snapshot is missing`);
    }
    // Fsync the directories before relying on their files. If the previous process was killed just after
    // creating a file, its directory entry may exist only in the page cache and could be lost in a power
    // failure.
    await this.#syncDirectories();
    const { header, data } = await readSnapshot(disk, dir, newest);
    const wal = await recoverWal(disk, dir, sequences, header, logger);
    this.#clusterId = header.clusterId;
    this.#files = wal.files;
    this.#isMarked = wal.isMarked;
    this.#snapshotIndex = header.index;
    this.#hardState = wal.hardState;
    this.#resetTo = wal.isDetached ? header : undefined;
    return { header, data, hardState: wal.hardState, entries: wal.entries };
  }

  /**
   * Joins a cluster by writing the snapshot at index 0, which holds the cluster id and the voters. For a node
   * that joins later, these voters come from a peer and are soon superseded by those in the log.
   */
  async initialize(clusterId: string, voters: readonly Voter[]): Promise<Recovered> {
    assert(this.#clusterId === undefined, 'the metadata log is initialized only once');
    const { disk, dir } = this.#options;
    const header: SnapshotHeader = {
      clusterId,
      index: 0,
      epoch: 0,
      sizeBytes: 0,
      crc: 0,
      voterSet: { voters, vacant: [] },
    };
    await writeSnapshot(disk, dir, header, []);
    await this.#syncDirectories();
    this.#clusterId = clusterId;
    return { header, data: new Uint8Array(0), hardState: this.#hardState, entries: [] };
  }

  /** Queues a write; `synced` is called once it is durable, together with all before it. */
  persist(effect: PersistEffect, synced: () => void): void {
    this.#enqueue({ effect, done: synced });
  }

  /** Calls `done` once everything queued so far is on disk, or at once when nothing is queued. */
  afterSync(done: () => void): void {
    if (!this.#running && this.#queue.length === 0) done();
    else this.#enqueue({ effect: undefined, done });
  }

  /** Writes a snapshot of the applied state, concurrently with WAL writes. */
  async saveSnapshot(base: LogBase, data: readonly Uint8Array[]): Promise<SnapshotMeta> {
    const { index, epoch, voterSet } = base;
    const meta: SnapshotMeta = { index, epoch, ...measure(data), voterSet };
    await this.#writeSnapshot(meta, data);
    return meta;
  }

  /**
   * Reads a snapshot chunk. The whole file is verified before the first chunk, because the receiver would
   * detect corruption only at the end.
   */
  async readChunk(index: number, position: number, lengthBytes: number): Promise<Uint8Array> {
    const { disk, dir } = this.#options;
    if (position === 0) await readSnapshot(disk, dir, index);
    return await readSnapshotChunk(disk, dir, index, position, lengthBytes);
  }

  /** Allows the deletion of files that hold nothing above `index`. A durable snapshot must cover them. */
  compact(index: number): void {
    this.#compactTo = Math.max(this.#compactTo, index);
    this.#enqueue({ effect: undefined, done: () => {} });
  }

  /** The last entry that a durable snapshot covers. */
  get snapshotIndex(): number {
    return this.#snapshotIndex;
  }

  /** Sends all further writes to a new WAL file. Returns the sequence number of the last file before it. */
  roll(): number {
    this.#rolledSequence = this.#files.at(-1)?.sequence ?? 0;
    return this.#rolledSequence;
  }

  /** Deletes the WAL files up to the result of `roll`, and all snapshots but the newest, which must cover those files. */
  eraseThrough(sequence: number): void {
    assert(sequence <= this.#rolledSequence, 'only rolled files are erased');
    this.#enqueue({ effect: undefined, done: () => (this.#erasedSequence = sequence) });
  }

  /** Finishes the queued writes and closes the files. */
  async close(): Promise<void> {
    this.#closed = true;
    while (this.#running) await this.#running;
    await this.#current?.close();
    this.#current = undefined;
  }

  #enqueue(item: QueueItem): void {
    if (this.#closed) return;
    this.#queue.push(item);
    this.#running ??= this.#run();
  }

  async #run(): Promise<void> {
    try {
      // Wait for one microtask, so that all writes queued synchronously share the flush.
      await Promise.resolve();
      while (this.#queue.length > 0) {
        const batch = this.#takeBatch();
        await this.#writeBatch(batch.flatMap((item) => item.effect ?? []));
        for (const item of batch) item.done();
        await this.#deleteOldFiles();
        if (this.#erasedSequence !== undefined) await this.#erase(this.#erasedSequence);
      }
    } catch (error) {
      this.#options.crash(asError(error));
    } finally {
      this.#running = undefined;
    }
  }

  #takeBatch(): QueueItem[] {
    let count = 0;
    let bytes = 0;
    for (const { effect } of this.#queue) {
      for (const entry of effect?.entries ?? []) bytes += recordBytes({ kind: 'entry', entry });
      if (count > 0 && bytes > this.#options.limits.flushBytesMax) break;
      count++;
    }
    return this.#queue.splice(0, count);
  }

  async #writeBatch(effects: readonly PersistEffect[]): Promise<void> {
    const records: WalRecord[] = [];
    let hardStateChanged = false;
    for (const { hardState, snapshot, entries } of effects) {
      if (hardState) {
        this.#hardState = hardState;
        hardStateChanged = true;
      }
      if (snapshot) {
        // Write in an order that is safe if the node crashes between steps. The epoch and vote come first,
        // because recovery rejects a snapshot whose epoch is above the stored one. The snapshot file comes
        // next, and last the WAL record that resets the log to that snapshot.
        if (hardStateChanged) await this.#writeFrame([], true);
        hardStateChanged = false;
        await this.#writeSnapshot(snapshot.meta, [snapshot.bytes]);
        records.push({ kind: 'reset', index: snapshot.meta.index, epoch: snapshot.meta.epoch });
        this.#resetTo = undefined;
      } else if (this.#resetTo && entries.length > 0) {
        records.push({ kind: 'reset', index: this.#resetTo.index, epoch: this.#resetTo.epoch });
        this.#resetTo = undefined;
      }
      for (const entry of entries) records.push({ kind: 'entry', entry });
    }
    if (hardStateChanged || records.length > 0) await this.#writeFrame(records, hardStateChanged);
  }

  async #writeFrame(records: readonly WalRecord[], hardStateChanged: boolean): Promise<void> {
    this.#isMarked ||= (this.#options.featureLevel?.() ?? 0) >= FEATURE_LEVEL.sectorMarks;
    const { file, meta } = await this.#fileToAppendTo();
    const isNew = meta.sizeBytes === 0;
    // Write only the latest epoch and vote (the hard state): a WAL frame is recovered entirely or not at all,
    // so intermediate values are never needed. Repeat them at the start of every new file, so that they
    // survive the deletion of older files.
    const hardState: WalRecord = { kind: 'hardState', hardState: this.#hardState };
    const all = isNew || hardStateChanged ? [hardState, ...records] : records;
    const frame = encodeFrame(all, meta.sequence, meta.sizeBytes, this.#isMarked);
    await file.writeDurably(meta.sizeBytes, [frame]);
    if (isNew) await this.#options.disk.syncDir(this.#options.dir);
    meta.sizeBytes += frame.length;
    for (const record of records) {
      if (record.kind === 'entry') meta.maxIndex = Math.max(meta.maxIndex, record.entry.index);
      else if (record.kind === 'reset') meta.maxIndex = Math.max(meta.maxIndex, record.index);
    }
  }

  async #fileToAppendTo(): Promise<{ readonly file: DiskFile; readonly meta: WalFile }> {
    const { disk, dir, limits } = this.#options;
    let meta = this.#files.at(-1);
    const isMisaligned = this.#isMarked && !fitsMarkedFrame(meta?.sizeBytes ?? 0);
    if (
      !meta ||
      isMisaligned ||
      meta.sizeBytes >= limits.walFileBytes ||
      meta.sequence <= this.#rolledSequence
    ) {
      meta = { sequence: (meta?.sequence ?? 0) + 1, sizeBytes: 0, maxIndex: 0 };
      this.#files.push(meta);
      await this.#current?.close();
      this.#current = undefined;
    }
    this.#current ??= await disk.open(`${dir}/${walName(meta.sequence)}`, { create: true, durable: true });
    return { file: this.#current, meta };
  }

  async #writeSnapshot(meta: SnapshotMeta, data: readonly Uint8Array[]): Promise<void> {
    assert(this.#clusterId !== undefined, 'the metadata log is initialized before a snapshot is written');
    const { disk, dir } = this.#options;
    await writeSnapshot(disk, dir, { ...meta, clusterId: this.#clusterId }, data);
    this.#snapshotIndex = Math.max(this.#snapshotIndex, meta.index);
    // Keep the previous snapshot, which may still be in transfer to a follower.
    const old = (await listSnapshots(disk, dir)).slice(0, -SNAPSHOTS_KEPT);
    for (const index of old) await disk.remove(`${dir}/${snapshotName(index)}`);
  }

  /** Fsyncs the directory and its parent. */
  async #syncDirectories(): Promise<void> {
    const { disk, dir } = this.#options;
    await disk.syncDir(dir);
    const parent = dir.slice(0, Math.max(dir.lastIndexOf('/'), 0));
    if (parent !== '') await disk.syncDir(parent);
  }

  async #erase(sequence: number): Promise<void> {
    const { disk, dir } = this.#options;
    this.#erasedSequence = undefined;
    // The epoch and the vote must survive in a later file.
    if ((this.#files.at(-1)?.sequence ?? 0) <= sequence) await this.#writeFrame([], true);
    // The listing includes files that a power loss has brought back, and that recovery has skipped.
    for (const each of walSequences(await disk.readDir(dir)))
      if (each <= sequence) await disk.remove(`${dir}/${walName(each)}`);
    this.#files = this.#files.filter((file) => file.sequence > sequence);
    for (const index of await listSnapshots(disk, dir))
      if (index < this.#snapshotIndex) await disk.remove(`${dir}/${snapshotName(index)}`);
    await disk.syncDir(dir);
  }

  async #deleteOldFiles(): Promise<void> {
    while (this.#files.length > 1) {
      const oldest = this.#files[0];
      if (!oldest || oldest.maxIndex > this.#compactTo) return;
      await this.#options.disk.remove(`${this.#options.dir}/${walName(oldest.sequence)}`);
      this.#files.shift();
    }
  }
}

function measure(data: readonly Uint8Array[]): { sizeBytes: number; crc: number } {
  let sizeBytes = 0;
  for (const part of data) sizeBytes += part.length;
  const whole = new Uint8Array(sizeBytes);
  let position = 0;
  for (const part of data) {
    whole.set(part, position);
    position += part.length;
  }
  return { sizeBytes, crc: crc32c(whole) };
}
