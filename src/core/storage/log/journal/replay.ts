/**
 * Reads a directory's journal files and folds their entries into one overlay per log. It writes nothing, so it
 * works on a full disk, and `odradek log dump` can use it.
 */

import { BLOCK_BYTES } from '../../../platform/disk/blocks.ts';
import type { Disk, DiskFile } from '../../../platform/ports.ts';
import { ifExists, isUnreadable } from '../files/file-helpers.ts';
import { pathOf } from '../files/log-files.ts';
import { type DecodedEntry, type DecodedFile, decodeFile } from './frames.ts';
import { IN_USE_FILE, readDurableSize } from './in-use-marker.ts';
import { SegmentOverlay } from './overlay.ts';

export interface JournalFileId {
  readonly sequence: number;
  readonly salt: number;
}

export interface ReplayedFile extends JournalFileId, DecodedFile {
  readonly path: string;
  readonly bytes: Uint8Array;
}

export interface ReplayedLog {
  readonly overlay: SegmentOverlay;
  /** The log is corrupt if it ends below this offset. */
  readonly endOffset: number;
}

export interface Replay {
  readonly files: readonly ReplayedFile[];
  /** True if something other than the node has deleted the journal, or its newest file. */
  readonly isMissing: boolean;
  /** The logs that have entries after their last release, by name. */
  readonly logs: ReadonlyMap<string, ReplayedLog>;
}

export function journalName({ sequence, salt }: JournalFileId): string {
  return `${String(sequence).padStart(10, '0')}-${salt.toString(16).padStart(8, '0')}.journal`;
}

/** Returns the journal files among the entries of a log directory, oldest first. */
export function journalsIn(names: readonly string[]): JournalFileId[] {
  return names.toSorted().flatMap((name) => {
    const [, sequence, salt] = /^(\d{10})-([0-9a-f]{8})\.journal$/.exec(name) ?? [];
    return salt === undefined ? [] : [{ sequence: Number(sequence), salt: Number.parseInt(salt, 16) }];
  });
}

export async function replayJournal(
  disk: Disk,
  dir: string,
  names: readonly string[],
  pageCacheLost: boolean,
): Promise<Replay> {
  const files: ReplayedFile[] = [];
  // Beside a running node, a size that is read later could exceed what was read of its file.
  const durable = await readDurableSize(disk, dir);
  const isNewestGone = durable !== undefined && !(await disk.exists(`${dir}/${journalName(durable)}`));
  // Read the newest first. Beside a running node, the older files are then complete or already written back.
  for (const id of journalsIn(names).reverse()) {
    const path = `${dir}/${journalName(id)}`;
    const read = await ifExists(disk, path, readAround);
    // A large file shrinks after it is deleted.
    if (read === undefined || !(await disk.exists(path))) continue;
    // An interrupted write leaves its sectors readable, so a read error is never a torn tail.
    const decoded = decodeFile(read.bytes, id.salt, pageCacheLost && read.isReadable);
    const isShortened =
      durable?.sequence === id.sequence &&
      durable.salt === id.salt &&
      decoded.endPosition < durable.sizeBytes;
    const lostRanges = isShortened
      ? [...decoded.lostRanges, { position: decoded.endPosition, endPosition: durable.sizeBytes }]
      : decoded.lostRanges;
    files.unshift({ ...id, ...decoded, lostRanges, path, bytes: read.bytes });
  }
  const hasLostEntries = files.some(({ lostRanges }) => lostRanges.length > 0);
  const logs = new Map<string, ReplayedLog>();
  for (const [name, entries] of liveEntries(files)) {
    const overlay = overlayOf(entries);
    const segment = pathOf(`${dir}/${name}`, overlay.baseOffset, '.log');
    const sizeBytes = await ifExists(disk, segment, (file) => file.size());
    // Only existing segments are journaled, so a missing one was deleted afterwards.
    if (sizeBytes === undefined) overlay.dropBelow(overlay.endPosition);
    // A corrupt journal may lack a release or have wrong bytes, so it must not replace what a segment has.
    else if (hasLostEntries || entries.some(({ isCorrupt }) => isCorrupt)) overlay.dropBelow(sizeBytes);
    logs.set(name, { overlay, endOffset: sizeBytes === undefined ? 0 : (entries.at(-1)?.endOffset ?? 0) });
  }
  // Files are deleted oldest first, so a file cannot legitimately be gone while an older one exists.
  const isMissing =
    (names.includes(IN_USE_FILE) && journalsIn(names).length === 0) ||
    (isNewestGone && files.some(({ sequence }) => sequence < durable.sequence));
  return { files, logs, isMissing };
}

/**
 * Returns the entries of each log that its segment file may lack. A log writes its overlay back before it
 * writes to a segment directly, so these entries are always the last ones, and are for one segment.
 */
function liveEntries(files: readonly DecodedFile[]): Map<string, DecodedEntry[]> {
  const logs = new Map<string, DecodedEntry[]>();
  for (const entry of files.flatMap(({ entries }) => entries)) {
    const earlier = logs.get(entry.name) ?? [];
    // A write that failed on a full disk may be in the journal twice.
    if (earlier.at(-1)?.position === entry.position) earlier.pop();
    const last = earlier.at(-1);
    const lastEnd = last?.baseOffset === entry.baseOffset ? last.position + last.bytes.length : -1;
    if (entry.bytes.length === 0) logs.delete(entry.name);
    else if (entry.syncedPosition < lastEnd && lastEnd <= entry.position) earlier.push(entry);
    else logs.set(entry.name, [entry]);
  }
  return logs;
}

/** Joins entries. Lost entries between them become zeros, which are then found like any other corruption. */
function overlayOf(entries: readonly DecodedEntry[]): SegmentOverlay {
  const overlay = new SegmentOverlay();
  for (const { baseOffset, position, bytes } of entries) {
    const { isEmpty, endPosition } = overlay;
    if (!isEmpty && position > endPosition)
      overlay.append(baseOffset, endPosition, new Uint8Array(position - endPosition));
    overlay.append(baseOffset, position, bytes);
  }
  return overlay;
}

/** Reads a whole file, with zeros in place of the blocks that the disk cannot read. */
async function readAround(file: DiskFile): Promise<{ bytes: Uint8Array; isReadable: boolean }> {
  const unlessUnreadable = (error: unknown): undefined => {
    if (!isUnreadable(error)) throw error;
  };
  const sizeBytes = await file.size();
  const whole = await file.read(0, sizeBytes).catch(unlessUnreadable);
  if (whole) return { bytes: whole, isReadable: true };
  const bytes = new Uint8Array(sizeBytes);
  for (let at = 0; at < sizeBytes; at += BLOCK_BYTES)
    bytes.set((await file.read(at, Math.min(BLOCK_BYTES, sizeBytes - at)).catch(unlessUnreadable)) ?? [], at);
  return { bytes, isReadable: false };
}
