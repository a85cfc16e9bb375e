/**
 * The file `.journal-in-use` exists only while there is a journal file, so that a deleted journal is noticed. It also
 * holds a size that a journal file has durably reached, because a shortened file would otherwise look like a torn write.
 * That size is written late and without an fsync: it may be too low or missing, but never too high.
 */

import type { Disk, Timer, Timers } from '../../../platform/ports.ts';
import { readUint32, writeInt32 } from '../../../protocol/bytes/bytes.ts';
import { crc32c } from '../../../protocol/bytes/crc32c.ts';
import { ifExists, readChecked, unlessFull } from '../files/file-helpers.ts';

export const IN_USE_FILE = '.journal-in-use';

export interface DurableSize {
  readonly sequence: number;
  readonly salt: number;
  readonly sizeBytes: number;
}

const FIELD = { sequence: 0, salt: 4, sizeBytes: 8, crc: 12, bytes: 16 } as const;
/** A write per frame would double the journal's trips to the thread pool. */
const WRITE_DELAY_MS = 100;

export async function readDurableSize(disk: Disk, dir: string): Promise<DurableSize | undefined> {
  const bytes = await readChecked(disk, `${dir}/${IN_USE_FILE}`);
  if (bytes?.length !== FIELD.bytes || readUint32(bytes, FIELD.crc) !== crc32c(bytes, 0, FIELD.crc))
    return undefined;
  return {
    sequence: readUint32(bytes, FIELD.sequence),
    salt: readUint32(bytes, FIELD.salt),
    sizeBytes: readUint32(bytes, FIELD.sizeBytes),
  };
}

function encode({ sequence, salt, sizeBytes }: DurableSize): Uint8Array {
  const bytes = new Uint8Array(FIELD.bytes);
  writeInt32(bytes, FIELD.sequence, sequence);
  writeInt32(bytes, FIELD.salt, salt);
  writeInt32(bytes, FIELD.sizeBytes, sizeBytes);
  writeInt32(bytes, FIELD.crc, crc32c(bytes, 0, FIELD.crc));
  return bytes;
}

interface MarkerOptions {
  readonly disk: Disk;
  readonly timers: Timers;
  readonly dir: string;
  onError(error: unknown): void;
}

export class InUseMarker {
  readonly #options: MarkerOptions;
  readonly #path: string;
  #unwritten: DurableSize | undefined;
  #timer: Timer | undefined;
  #lastWrite: Promise<void> = Promise.resolve();

  constructor(options: MarkerOptions) {
    this.#options = options;
    this.#path = `${options.dir}/${IN_USE_FILE}`;
  }

  async create(): Promise<void> {
    await (await this.#options.disk.open(this.#path, { create: true })).close();
  }

  /** Call it only after the fsync of these bytes. */
  record(size: DurableSize): void {
    this.#unwritten = size;
    this.#timer ??= this.#options.timers.set(WRITE_DELAY_MS, () => {
      this.#lastWrite = this.#lastWrite.then(() => this.#write());
    });
  }

  async remove(): Promise<void> {
    const { disk, dir } = this.#options;
    await this.stop();
    await disk.remove(this.#path);
    await disk.syncDir(dir);
  }

  /** Cancels a pending write, and waits for one in flight. */
  async stop(): Promise<void> {
    if (this.#timer !== undefined) this.#options.timers.clear(this.#timer);
    this.#timer = undefined;
    await this.#lastWrite;
  }

  async #write(): Promise<void> {
    const { disk, onError } = this.#options;
    const size = this.#unwritten;
    this.#timer = undefined;
    if (size === undefined) return;
    await ifExists(disk, this.#path, (file) => file.write(0, [encode(size)]))
      .catch(unlessFull)
      .catch(onError);
  }
}
