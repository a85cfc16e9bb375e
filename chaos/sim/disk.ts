import { blockEnd, blockStart, pad } from '../../src/core/platform/disk/blocks.ts';
import { FileTree } from '../../src/core/platform/disk/file-tree.ts';
import { type Disk, DiskError, type DiskFile } from '../../src/core/platform/ports.ts';
import { type DurableFile, SimFile, type Survival } from './disk-file.ts';
import { Disturbances } from './disturbances.ts';
import type { Incarnation } from './event.ts';
import type { Prng } from './prng.ts';
import type { Timeline } from './timeline.ts';
import { checksum, concatenate } from './trace.ts';

export type DiskOperation =
  | 'open'
  | 'read'
  | 'write'
  | 'sync'
  | 'truncate'
  | 'mkdir'
  | 'readDir'
  | 'rename'
  | 'remove'
  | 'syncDir'
  | 'space';

/** An error to inject; see `SimDisk.inject`. */
export interface DiskFault {
  readonly operation: DiskOperation;
  /** errno name, e.g. `EIO`. */
  readonly code: string;
  /** Restricts the fault to paths that contain this text. */
  readonly path?: string;
  /** The number of operations to fail. Defaults to 1. */
  readonly times?: number;
  /** The probability that a matching operation fails. Defaults to 1. */
  readonly probability?: number;
  /** If true, a write stores a prefix of its bytes before it fails. */
  readonly isShort?: boolean;
}

/** Mean virtual delays; each operation draws from an exponential distribution. */
export interface DiskLatency {
  readMs: number;
  writeMs: number;
  syncMs: number;
  /** Added per MiB read or written. */
  perMebibyteMs: number;
}

/** A write in flight. A crash may leave it partially applied. */
interface InFlightWrite {
  readonly file: SimFile;
  readonly position: number;
  readonly bytes: Uint8Array;
  readonly isDirect: boolean;
}

/** The contents of a disk by path. A directory has no bytes, and precedes its entries. */
export type DiskSnapshot = ReadonlyMap<string, Uint8Array | undefined>;

/** The capacity that an unlimited disk reports. */
const UNBOUNDED_SHOWN_BYTES = 2 ** 40;
const READ_MS = 0.1;

/**
 * The simulated disk of one node. Every file and directory entry has a durable and an unsynced image (see
 * `disk-file.ts` and `src/core/platform/disk/file-tree.ts`). Tests add faults with `inject`, `capacityBytes`,
 * `lie`, `latency`, `rot` and `wipe`.
 */
export class SimDisk {
  /** A write that exceeds the capacity is stored partially and fails with ENOSPC. */
  capacityBytes = Number.POSITIVE_INFINITY;
  /** The share of the reads by `tryRead` that hit the page cache. */
  cachedShare = 0.75;
  survival: Survival = { kept: 0.4, torn: 0.3 };
  readonly latency: DiskLatency = { readMs: READ_MS, writeMs: 0.05, syncMs: 1, perMebibyteMs: 1 };
  readonly #disturbances = new Disturbances(this.latency);
  readonly #timeline: Timeline;
  readonly #name: string;
  readonly #random: Prng;
  readonly #inFlight = new Set<InFlightWrite>();
  #faults: { fault: DiskFault; timesLeft: number }[] = [];
  /** Maps the undo function of each active corruption to its path or path fragment. */
  readonly #rot = new Map<() => void, string>();
  #rotCount = 0;
  #tree = emptyTree();
  #boots = 1;

  constructor(timeline: Timeline, name: string) {
    this.#timeline = timeline;
    this.#name = name;
    this.#random = timeline.diskRandom.fork(name);
  }

  get usedBytes(): number {
    let usedBytes = 0;
    for (const file of this.#tree.files().values()) usedBytes += file.length;
    return usedBytes;
  }

  /** Returns the size of each file by path, as a running process sees it. */
  files(): Map<string, number> {
    return new Map([...this.#tree.files()].map(([path, file]) => [path, file.length]));
  }

  /** Returns the bytes that a running process would read, without time passing. */
  peek(path: string): Uint8Array | undefined {
    const entry = this.#tree.find(path);
    return entry?.kind === 'file' ? entry.read(0, entry.length) : undefined;
  }

  /** Returns a file's durable contents, or undefined if its directory entry is not durable. */
  peekDurable(path: string): DurableFile | undefined {
    const entry = this.#tree.findDurable(path);
    return entry?.kind === 'file' ? entry.durable : undefined;
  }

  /** Returns the durable entries of a directory. */
  peekDurableNames(path: string): string[] {
    const entry = this.#tree.findDurable(path);
    return entry?.kind === 'directory' ? [...entry.durable.keys()].sort() : [];
  }

  /** Changes the latency until the returned function is called. Changes may overlap. */
  disturb(change: Partial<DiskLatency>): () => void {
    return this.#disturbances.begin(change);
  }

  /** Adds a fault and returns a function that removes it. */
  inject(fault: DiskFault): () => void {
    const injected = { fault, timesLeft: fault.times ?? 1 };
    this.#faults.push(injected);
    return () => {
      this.#faults = this.#faults.filter((each) => each !== injected);
    };
  }

  clearFaults(): void {
    this.#faults = [];
    this.capacityBytes = Number.POSITIVE_INFINITY;
  }

  /** Flips the bits of `mask` in one byte, in both the cache and the durable image. Returns an undo function. */
  rot(path: string, position: number, mask = 1): () => void {
    return this.#corrupt(path, (file) => {
      const [byte = 0] = file.read(position, 1);
      return [file.corrupt(position, Uint8Array.of(byte ^ mask))];
    });
  }

  /**
   * Simulates a misdirected write: moves bytes from `position` to `astray`, leaving zeros. Returns an undo
   * function.
   */
  misdirect(path: string, position: number, astray: number, length: number): () => void {
    return this.#corrupt(path, (file) => {
      const bytes = file.read(position, length);
      return [file.corrupt(position, new Uint8Array(bytes.length)), file.corrupt(astray, bytes)];
    });
  }

  #corrupt(path: string, act: (file: SimFile) => (() => void)[]): () => void {
    const file = this.#tree.find(path);
    if (file?.kind !== 'file') throw new Error(`no file to corrupt: ${path}`);
    return this.#trackCorruption(path, act(file).reverse());
  }

  #trackCorruption(path: string, repairs: readonly (() => void)[]): () => void {
    const undo = () => {
      if (this.#rot.delete(undo)) for (const repair of repairs) repair();
    };
    this.#rot.set(undo, path);
    this.#rotCount += 1;
    return undo;
  }

  /**
   * Makes fsync lie for all files whose path contains `pathPart`. Call `expose` just before a power loss to
   * treat the changes as unsynced; it returns an undo function. Call `end` instead to make them durable.
   */
  lie(pathPart: string): { readonly end: () => void; readonly expose: () => () => void } {
    const files = [...this.#tree.files()].flatMap(([path, file]) => (path.includes(pathPart) ? [file] : []));
    for (const file of files) file.beginLie();
    return {
      end: () => {
        for (const file of files) file.endLie();
      },
      expose: () => {
        return this.#trackCorruption(
          pathPart,
          files.map((file) => file.expose(this.#random, this.survival)),
        );
      },
    };
  }

  /** Reverts all corruption in paths that contain `pathPart`. */
  mend(pathPart: string): void {
    for (const [undo, path] of [...this.#rot]) if (path.includes(pathPart)) undo();
  }

  /** The number of corruptions ever injected, including reverted ones. */
  get rotCount(): number {
    return this.#rotCount;
  }

  /** True while any injected corruption remains. */
  get isRotten(): boolean {
    return this.#rot.size > 0;
  }

  /** Deletes a file, as another process would. */
  lose(path: string): void {
    this.#tree.remove(path);
  }

  /** Erases the disk. */
  wipe(): void {
    this.#tree = emptyTree();
    this.#rot.clear();
    this.#inFlight.clear();
  }

  /** Copies the disk at one instant, including the page cache. */
  snapshot(): DiskSnapshot {
    const snapshot = new Map<string, Uint8Array | undefined>();
    const visit = (directory: string): void => {
      for (const name of this.#tree.names(directory)) {
        const path = `${directory}/${name}`;
        const bytes = this.peek(path);
        snapshot.set(path, bytes?.slice());
        if (!bytes) visit(path);
      }
    };
    visit('');
    return snapshot;
  }

  /** Replaces the contents of the disk. They are all durable. */
  restore(snapshot: DiskSnapshot): void {
    this.wipe();
    for (const [path, bytes] of snapshot) {
      if (bytes) {
        const file = this.#tree.openFile(path, true);
        file.write(0, bytes);
        file.sync(file.lastChangeId);
      } else this.#tree.mkdir(path);
      this.#tree.syncDirectory(path.slice(0, path.lastIndexOf('/')));
    }
  }

  /** Simulates a process crash. A random prefix of each write in flight reaches the page cache. */
  processCrash(): void {
    for (const write of this.#inFlight) {
      const { length } = write.bytes;
      writePrefix(write, this.#random.pick([0, length, this.#random.between(0, length)]));
    }
    this.#inFlight.clear();
  }

  /** Simulates a power loss. Each unsynced change is kept, lost or torn. */
  powerLoss(): void {
    this.#boots += 1;
    const files = this.#tree.powerLoss(() => this.#random.chance(this.survival.kept));
    for (const file of files) file.powerLoss(this.#random, this.survival);
  }

  portFor(owner: Incarnation): Disk {
    const run = <T>(operation: DiskOperation, path: string, act: () => T) =>
      this.#run(owner, operation, path, this.latency.writeMs, act);
    return {
      open: async (path, options) => {
        const file = await run('open', path, () => this.#tree.openFile(path, options?.create ?? false));
        return this.#handle(owner, path, file);
      },
      mkdir: (path) => run('mkdir', path, () => this.#tree.mkdir(path)),
      readDir: (path) => run('readDir', path, () => this.#tree.names(path)),
      exists: (path) => run('readDir', path, () => this.#tree.find(path) !== undefined),
      rename: (from, to) => run('rename', from, () => this.#tree.rename(from, to)),
      remove: (path) => run('remove', path, () => this.#remove(path)),
      syncDir: (path) =>
        this.#run(owner, 'syncDir', path, this.latency.syncMs, () => {
          this.#tree.syncDirectory(path);
        }),
      space: (path) =>
        run('space', path, () => {
          const totalBytes = Math.min(this.capacityBytes, UNBOUNDED_SHOWN_BYTES);
          return { totalBytes, usableBytes: Math.max(0, totalBytes - this.usedBytes) };
        }),
      bootId: () => run('read', 'boot_id', () => `${this.#name}-boot-${this.#boots}`),
    };
  }

  #handle(owner: Incarnation, path: string, file: SimFile): DiskFile {
    let open = true;
    const run = <T>(
      operation: DiskOperation,
      delayMs: number,
      act: () => T,
      onFault?: (fault: DiskFault) => void,
    ) => {
      const ifOpen = () => {
        if (!open) throw new DiskError('EBADF', path, `file is closed: ${path}`);
        return act();
      };
      return this.#run(owner, operation, path, delayMs, ifOpen, onFault);
    };
    const write = (position: number, parts: readonly Uint8Array[], isDirect = false) => {
      const sum = checksum(parts);
      const end = parts.reduce((at, part) => at + part.length, position);
      const bytes = concatenate(isDirect ? [...parts, pad(new Uint8Array(blockEnd(end) - end))] : parts);
      const write: InFlightWrite = { file, position, bytes, isDirect };
      if (owner.alive) this.#inFlight.add(write);
      const act = () => {
        if (checksum(parts) !== sum) {
          throw new Error(`a buffer was changed while it was being written to ${path}`);
        }
        this.#timeline.trace.add('written', position, bytes.length, sum);
        this.#write(write, path);
      };
      const onFault = ({ isShort }: DiskFault) => {
        if (isShort) writePrefix(write, this.#random.between(0, bytes.length));
      };
      return run('write', this.#transferMs(this.latency.writeMs, bytes.length), act, onFault).finally(() =>
        this.#inFlight.delete(write),
      );
    };
    const sync = () => this.#sync(owner, path, file, () => open);
    return {
      read: (position, length, into) =>
        run('read', this.#transferMs(this.latency.readMs, length), () => {
          const bytes = file.read(position, length);
          into?.set(bytes);
          return into?.subarray(0, bytes.length) ?? bytes;
        }),
      tryRead: (position, into) => {
        // Faults and a slow disk apply to `read`, so they must not be bypassed.
        const isHealthy = open && owner.alive && this.#faults.length === 0 && this.latency.readMs <= READ_MS;
        if (!isHealthy || position + into.length > file.length || !this.#random.chance(this.cachedShare))
          return false;
        into.set(file.read(position, into.length));
        return true;
      },
      readBlocking: (position, into) => {
        const bytes = file.read(position, into.length);
        into.set(bytes);
        return bytes.length;
      },
      write,
      writeDurably: (position, parts, way) => write(position, parts, way === 'direct').then(sync),
      sync,
      truncate: (length) => run('truncate', this.latency.writeMs, () => file.truncate(length)),
      size: () => run('read', this.latency.readMs, () => file.length),
      close: () =>
        run('read', 0, () => {
          open = false;
        }),
    };
  }

  /** Removes a directory's children first, as a real process would, so a crash can leave a partial removal. */
  #remove(path: string): void {
    const entry = this.#tree.find(path);
    if (entry?.kind === 'directory')
      for (const name of [...entry.entries.keys()]) this.#remove(`${path}/${name}`);
    this.#tree.remove(path);
  }

  #write(write: InFlightWrite, path: string): void {
    const { file, position, bytes } = write;
    const growth = position + bytes.length - file.length;
    // Summing all file sizes is slow, so do it only if the capacity is limited.
    const isBounded = growth > 0 && this.capacityBytes !== Number.POSITIVE_INFINITY;
    const roomBytes = isBounded ? this.capacityBytes - this.usedBytes : Number.POSITIVE_INFINITY;
    if (growth <= roomBytes || growth <= 0) {
      file.write(position, bytes);
      return;
    }
    const fits = Math.max(0, bytes.length - (growth - Math.max(0, roomBytes)));
    writePrefix(write, fits);
    throw new DiskError(
      'ENOSPC',
      path,
      `disk of ${this.#name} is full: wrote ${fits} of ${bytes.length} bytes`,
    );
  }

  /** Syncs only the changes that were made before the call. */
  #sync(owner: Incarnation, path: string, file: SimFile, isOpen: () => boolean): Promise<void> {
    const lastChangeId = file.lastChangeId;
    const onFault = () => file.failSync(lastChangeId, this.#random, this.survival);
    const sync = () => {
      if (!isOpen()) throw new DiskError('EBADF', path, `file is closed: ${path}`);
      file.sync(lastChangeId);
    };
    return this.#run(owner, 'sync', path, this.latency.syncMs, sync, onFault);
  }

  #transferMs(baseMs: number, bytes: number): number {
    return baseMs + (bytes / 2 ** 20) * this.latency.perMebibyteMs;
  }

  /** Runs an operation after a random delay. The promise never settles if the process dies first. */
  #run<T>(
    owner: Incarnation,
    operation: DiskOperation,
    path: string,
    meanDelayMs: number,
    act: () => T,
    onFault?: (fault: DiskFault) => void,
  ): Promise<T> {
    return new Promise((resolve, reject) => {
      if (!owner.alive) return;
      const delayMs = this.#random.exponential(meanDelayMs);
      // Capture the caller's stack for injected errors. This is slow, so it is skipped if no fault is active.
      const cause = this.#faults.length > 0 ? new Error(`${operation} was called here`) : undefined;
      const complete = () => {
        try {
          const fault = this.#takeFault(operation, path);
          if (fault !== undefined) {
            onFault?.(fault);
            const message = `injected ${fault.code} on ${operation} of ${path}`;
            throw new DiskError(fault.code, path, message, { cause });
          }
          resolve(act());
        } catch (error) {
          reject(error);
        }
      };
      this.#timeline.schedule(delayMs, operation, complete, owner, path);
    });
  }

  #takeFault(operation: DiskOperation, path: string): DiskFault | undefined {
    const match = this.#faults.find(
      ({ fault, timesLeft }) =>
        timesLeft > 0 &&
        fault.operation === operation &&
        path.includes(fault.path ?? '') &&
        (fault.probability === undefined || this.#random.chance(fault.probability)),
    );
    if (match !== undefined) match.timesLeft -= 1;
    return match?.fault;
  }
}

/** Applies a prefix of a write. For a direct write, the prefix ends on a block boundary. */
function writePrefix({ file, position, bytes, isDirect }: InFlightWrite, bytesMax: number): void {
  const length = isDirect ? blockStart(position + bytesMax) - position : bytesMax;
  if (length > 0) file.write(position, bytes.slice(0, length));
}

function emptyTree(): FileTree<SimFile> {
  return new FileTree(() => new SimFile());
}
