import type { Disk, Logger } from '../../../platform/ports.ts';
import { forEachConcurrently, readChecked, writeAtomically } from '../files/file-helpers.ts';
import type { PartitionLog } from '../partition-log.ts';
import { decodeOffsets, encodeOffsets, type OffsetsCheckpoint } from './checkpoint-format.ts';

export const OFFSETS_FILE = 'offsets-checkpoint';

/** The checkpoint file of all logs of a directory. Calls must not overlap. */
export class OffsetsFile {
  readonly #disk: Disk;
  readonly #dir: string;
  readonly #logger: Logger;
  readonly #filesAtOnceMax: number;
  /**
   * The contents of the checkpoint file as last written durably, used to skip writes that would change
   * nothing.
   */
  #onDisk: Uint8Array | undefined;

  constructor(disk: Disk, dir: string, logger: Logger, filesAtOnceMax: number) {
    this.#disk = disk;
    this.#dir = dir;
    this.#logger = logger;
    this.#filesAtOnceMax = filesAtOnceMax;
  }

  /** Returns the checkpoint entries by log name. The map is empty if the file is missing or corrupt. */
  async read(): Promise<Map<string, OffsetsCheckpoint>> {
    const bytes = await readChecked(this.#disk, `${this.#dir}/${OFFSETS_FILE}`);
    const entries = bytes && decodeOffsets(bytes);
    if (bytes !== undefined && entries === undefined) {
      this.#logger.warn(
        { dir: this.#dir },
        'The offsets checkpoint is corrupt; scanning every log from its start',
      );
    }
    return new Map(entries?.map((entry) => [entry.name, entry]));
  }

  /** Writes the leader epoch checkpoints that are due, and then the offsets checkpoint. */
  async write(logs: readonly PartitionLog[]): Promise<void> {
    // Collect the offsets and the leader epochs without an await in between, so that they describe the same
    // state. Recovery does not scan the segments below the recovery point, so it depends on the epoch files
    // for those.
    const entries = logs.map((log) => log.checkpoint()).filter((entry) => entry !== undefined);
    const epochs = logs.flatMap((log) => {
      const due = log.epochsDue();
      return due ? [{ log, due }] : [];
    });
    // `forEachConcurrently` waits for all running writes even if one fails. Otherwise a leftover write could
    // race with the next checkpoint, which writes the same files.
    await forEachConcurrently(epochs, this.#filesAtOnceMax, ({ log, due }) => log.writer.writeEpochs(due));
    const bytes = encodeOffsets(entries);
    if (this.#onDisk !== undefined && equalBytes(bytes, this.#onDisk)) return;
    // Clear the cached contents first. After a failed write the file may hold either version, so the next
    // write must not be skipped as unchanged.
    this.#onDisk = undefined;
    await writeAtomically(this.#disk, this.#dir, OFFSETS_FILE, bytes);
    this.#onDisk = bytes;
  }
}

function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && a.every((byte, i) => byte === b[i]);
}
