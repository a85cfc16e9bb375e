import { decodeFile, type JournalEntry } from '../../src/core/storage/log/journal/frames.ts';
import { journalName, journalsIn } from '../../src/core/storage/log/journal/replay.ts';
import type { SimDisk } from '../sim/disk.ts';

/** The journal entries of one process that would survive a power loss. Each frame is decoded only once. */
export class DurableJournal {
  readonly #disk: SimDisk;
  readonly #directory: string;
  /** The number of bytes that were decoded, by file name. */
  readonly #decoded = new Map<string, number>();
  readonly #entries = new Map<string, JournalEntry[]>();

  constructor(disk: SimDisk, directory: string) {
    this.#disk = disk;
    this.#directory = directory;
  }

  /** Returns the journaled bytes of a segment from `position` to the end of their entry. */
  bytesAt(name: string, baseOffset: number, position: number): Uint8Array | undefined {
    this.#update();
    const entry = this.#entries
      .get(name)
      ?.findLast((each) => each.baseOffset === baseOffset && each.position <= position);
    const bytes = entry?.bytes.subarray(position - entry.position);
    return bytes?.length ? bytes : undefined;
  }

  #update(): void {
    const names = this.#disk.peekDurableNames(this.#directory).filter((name) => name.endsWith('.journal'));
    if ([...this.#decoded.keys()].some((name) => !names.includes(name))) {
      this.#decoded.clear();
      this.#entries.clear();
    }
    for (const id of journalsIn(names)) {
      const name = journalName(id);
      const file = this.#disk.peekDurable(`${this.#directory}/${name}`);
      const from = this.#decoded.get(name) ?? 0;
      if (file === undefined || file.length <= from) continue;
      const { entries, endPosition } = decodeFile(file.read(0, file.length), id.salt, true, from);
      this.#decoded.set(name, endPosition);
      for (const entry of entries) {
        const known = entry.bytes.length > 0 ? (this.#entries.get(entry.name) ?? []) : [];
        known.push({ ...entry, bytes: entry.bytes.slice() });
        this.#entries.set(entry.name, known);
      }
    }
  }
}
