/**
 * The file `log/runs`, which lists the latest runs of the node that have used the log directory. The controller stores
 * the last run that served. A directory that does not list that run is empty, or is a copy from before it.
 *
 * A run is recorded before it registers, and marked once the controller has stored it. The next start continues an
 * unmarked run, so restarts without a controller cannot push the stored one out of the list.
 */

import type { Disk, Logger, Random } from '../../platform/ports.ts';
import { uuidFrom } from '../../protocol/bytes/uuid.ts';
import { decodeLines, encodeLines } from '../../storage/log/checkpoints/checkpoint-format.ts';
import { readChecked, unlessFull, writeAtomically } from '../../storage/log/files/file-helpers.ts';

const RUNS_FILE = 'runs';
/** The line that follows the last run once the controller has stored it. */
const MARK = 'stored';
/** The line that stands for the runs of a corrupt file, until the controller has stored a new one. */
const UNKNOWN = 'unknown';
/** A quorum that has lost its last entries may know an earlier run than the last one. */
const RUNS_MAX = 8;

export class LogRuns {
  /** True if the controller has stored no earlier run, as before an upgrade to feature level 25. */
  readonly isFirst: boolean;
  readonly #disk: Disk;
  readonly #dir: string;
  #ids: string[];
  #marking: Promise<void> | undefined;

  private constructor(disk: Disk, dir: string, lines: readonly string[] | undefined) {
    this.#disk = disk;
    this.#dir = dir;
    this.#ids = lines?.filter((line) => line !== MARK) ?? [UNKNOWN];
    this.isFirst = lines !== undefined && lines.length <= 1;
  }

  /** Records a new run. On a full disk, the last one continues instead. */
  static async begin(disk: Disk, random: Random, dir: string): Promise<LogRuns> {
    const bytes = await readChecked(disk, `${dir}/${RUNS_FILE}`);
    const lines = bytes ? decodeLines(RUNS_FILE, bytes) : [];
    const runs = new LogRuns(disk, dir, lines);
    if (runs.id === null || lines?.includes(MARK))
      await runs.#add(uuidFrom(random.bytes(16))).catch(unlessFull);
    return runs;
  }

  /** This run. It is null if the disk has never had room to record one. */
  get id(): string | null {
    return this.#ids.findLast((id) => id !== UNKNOWN) ?? null;
  }

  /** The runs to report in a registration. Null if the file was corrupt, which says nothing about the logs. */
  get reported(): string[] | null {
    return this.#ids.includes(UNKNOWN) ? null : this.#ids;
  }

  /** Marks this run as stored by the controller. If that fails, the next start merely continues it. */
  onStored(logger: Logger): void {
    this.#marking ??= this.#write([...this.#ids.filter((id) => id !== UNKNOWN), MARK]).catch(
      (error: unknown) => logger.debug({ error }, 'Could not mark the run as stored'),
    );
  }

  /** Resolves when no write is running. */
  async idle(): Promise<void> {
    await this.#marking;
  }

  async #add(id: string): Promise<void> {
    const ids = [...this.#ids, id].slice(-RUNS_MAX);
    await this.#write(ids);
    this.#ids = ids;
  }

  #write(lines: string[]): Promise<void> {
    return writeAtomically(this.#disk, this.#dir, RUNS_FILE, encodeLines(RUNS_FILE, lines));
  }
}
