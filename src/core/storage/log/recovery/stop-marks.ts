/**
 * Marker files that record how the previous process shut down:
 *
 * - `.clean` exists only between a clean shutdown and the next startup.
 * - `.boot` holds the machine's boot id from when the logs were last open.
 * - `.loss` exists while a possible loss of unsynced writes has not been reported to the controller.
 * - `.journal-loss` is the same for a loss of synced records: journal entries, or the whole directory.
 */

import type { Disk } from '../../../platform/ports.ts';
import { readChecked, writeAtomically, writeReplacing } from '../files/file-helpers.ts';

const CLEAN_FILE = '.clean';
const BOOT_FILE = '.boot';
const LOSS_FILE = '.loss';
const JOURNAL_LOSS_FILE = '.journal-loss';
const NOTHING = new Uint8Array(0);

export class ShutdownMarkers {
  readonly #disk: Disk;
  readonly #dir: string;
  readonly #bootId: string;
  readonly #lastBootId: string | undefined;
  /** True if the last shutdown was clean. */
  readonly isClean: boolean;
  /** True if an earlier process detected a possible loss of unsynced data but exited before reporting it. */
  readonly #isLossUnreported: boolean;
  /** True if journal entries are gone, and no earlier process has reported that. */
  lostJournal: boolean;

  private constructor(
    disk: Disk,
    dir: string,
    names: readonly string[],
    bootId: string,
    lastBootId: string | undefined,
  ) {
    this.#disk = disk;
    this.#dir = dir;
    this.#bootId = bootId;
    this.#lastBootId = lastBootId;
    this.isClean = names.includes(CLEAN_FILE);
    this.#isLossUnreported = names.includes(LOSS_FILE);
    this.lostJournal = names.includes(JOURNAL_LOSS_FILE);
  }

  /** Reads the markers and updates them for an open directory. Call it before modifying any log. */
  static async take(disk: Disk, dir: string, names: readonly string[]): Promise<ShutdownMarkers> {
    const bootId = await disk.bootId();
    const lastBoot = await readChecked(disk, `${dir}/${BOOT_FILE}`);
    const marks = new ShutdownMarkers(
      disk,
      dir,
      names,
      bootId,
      lastBoot && new TextDecoder().decode(lastBoot),
    );
    // If unsynced writes may have been lost, record that in `.loss` before updating the other marker files.
    // Those files are the only evidence of the loss, so another restart would otherwise hide it from the
    // controller.
    if (!marks.nothingLost && !marks.#isLossUnreported) await writeAtomically(disk, dir, LOSS_FILE, NOTHING);
    if (marks.isClean) {
      // Durably remove `.clean` before any write, or a later crash would look like a clean shutdown.
      await disk.remove(`${dir}/${CLEAN_FILE}`);
      await disk.syncDir(dir);
    }
    return marks;
  }

  /**
   * True if there is no possible data loss to report to the controller: the last shutdown was clean or the
   * page cache survived, and no earlier loss is still unreported.
   */
  get nothingLost(): boolean {
    return !this.#isLossUnreported && !this.lostJournal && (this.isClean || !this.pageCacheLost);
  }

  get pageCacheLost(): boolean {
    return this.#lastBootId !== this.#bootId;
  }

  /**
   * True if the `.boot` file is missing. A disk failure deletes that file to signal that the page cache may hold
   * data that never reached the disk. A clean shutdown does not change that for a log that was offline.
   */
  get mustRewrite(): boolean {
    return this.#lastBootId === undefined;
  }

  /** True if the last shutdown was unclean and the `.boot` file is missing. */
  get isUnknown(): boolean {
    return this.mustRewrite && !this.isClean;
  }

  /**
   * Records the machine's current boot id in `.boot`. Call it once the logs are recovered, before the first
   * append. Recovery has not rewritten an offline log, which may be readable at the next startup, so the file
   * stays missing for it.
   */
  async opened(hasOfflineLogs: boolean): Promise<void> {
    if (!this.pageCacheLost || (this.mustRewrite && hasOfflineLogs)) return;
    await writeAtomically(this.#disk, this.#dir, BOOT_FILE, new TextEncoder().encode(this.#bootId));
  }

  /** Records a loss of journal entries. Call it before the journal is trimmed, which destroys the evidence. */
  async journalLost(): Promise<void> {
    await writeAtomically(this.#disk, this.#dir, JOURNAL_LOSS_FILE, NOTHING);
    this.lostJournal = true;
  }

  /**
   * Deletes the `.loss` marker file. Call it once the controller has durably recorded whether unsynced writes
   * may have been lost.
   */
  async lossReported(): Promise<void> {
    if (this.nothingLost) return;
    if (this.lostJournal) await this.#disk.remove(`${this.#dir}/${JOURNAL_LOSS_FILE}`);
    await this.#disk.remove(`${this.#dir}/${LOSS_FILE}`);
    await this.#disk.syncDir(this.#dir);
  }

  /** Writes the clean shutdown marker, `.clean`. Call it once all logs are fsynced and closed. */
  async closed(): Promise<void> {
    await writeReplacing(this.#disk, `${this.#dir}/${CLEAN_FILE}`, NOTHING, { sync: true });
    await this.#disk.syncDir(this.#dir);
  }

  /**
   * Records a disk failure by deleting the `.boot` file. The next startup then assumes that unsynced data may
   * exist only in the page cache, and writes it again.
   */
  failed(): Promise<void> {
    return this.#disk.remove(`${this.#dir}/${BOOT_FILE}`);
  }
}
