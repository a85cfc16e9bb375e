/**
 * The entries of a remote tier form a forest: the metadata holds the roots, manifests are the inner nodes, and
 * segments are the leaves. The number of roots grows with the logarithm of the number of segments. Manifests
 * are immutable, so the oldest ones may list entries below the start offset, whose objects are gone.
 */

import type { RemoteContent, RemoteEntry } from '../../cluster/metadata/sections/remote-logs.ts';
import { assert } from '../../platform/assert.ts';

/** The number of entries in a manifest. The metadata holds fewer than this many of each level. */
export const MANIFEST_ENTRIES = 16;

/** Invariant: ordered by offset, with levels that never increase. Level 0 is a segment. */
type Entries = readonly RemoteEntry[];
type Summary = Pick<RemoteEntry, 'sizeBytes' | 'maxTimestamp' | 'writtenMs'>;

/** Loads the entries that a manifest lists. */
export type ChildrenOf = (manifest: RemoteEntry) => Promise<Entries>;

/** Returns the total size and the latest times of the entries. */
export function summaryOf(entries: Entries): Summary {
  return {
    sizeBytes: entries.reduce((sum, entry) => sum + entry.sizeBytes, 0),
    maxTimestamp: entries.reduce((max, entry) => Math.max(max, entry.maxTimestamp), -1),
    writtenMs: entries.reduce((max, entry) => Math.max(max, entry.writtenMs), -1),
  };
}

/** Appends a segment. Whenever a level is full, `spill` stores its entries and returns their manifest. */
export async function withSegment(
  before: Entries,
  segment: RemoteEntry,
  spill: (children: Entries) => Promise<RemoteEntry>,
): Promise<Entries> {
  assert(segment.level === 0, 'only segments are appended', segment);
  const entries = [...before, segment];
  // Levels never increase along the list, so the entries of the lowest level are the last ones.
  for (let level = 0; entries.at(-MANIFEST_ENTRIES)?.level === level; level++)
    entries.push(await spill(entries.splice(-MANIFEST_ENTRIES)));
  return entries;
}

/** Advances the start offset. `epochBefore` is used only if the new start lies past the end. */
export function trimmed(content: RemoteContent, offset: number, epochBefore: number): RemoteContent {
  const startOffset = Math.max(offset, content.startOffset);
  return {
    startOffset,
    endOffset: Math.max(startOffset, content.endOffset),
    lastEpoch: startOffset > content.endOffset ? epochBefore : content.lastEpoch,
    entries: content.entries.filter((entry) => entry.endOffset > startOffset),
  };
}

/** Yields the segments that match, oldest first. A manifest that does not match is not loaded. */
export async function* segmentsWhere(
  entries: Entries,
  childrenOf: ChildrenOf,
  matches: (entry: RemoteEntry) => boolean,
): AsyncGenerator<RemoteEntry, undefined> {
  for (const entry of entries) {
    if (!matches(entry)) continue;
    if (entry.level === 0) yield entry;
    else yield* segmentsWhere(await childrenOf(entry), childrenOf, matches);
  }
}

/** Corrects the summary of the first entry, so that it leaves out the segments below `startOffset`. */
export async function withoutDeleted(
  entries: Entries,
  startOffset: number,
  childrenOf: ChildrenOf,
): Promise<Entries> {
  const kept = entries.filter((entry) => entry.endOffset > startOffset);
  const [first] = kept;
  if (!first || first.level === 0 || first.baseOffset >= startOffset) return kept;
  const children = await withoutDeleted(await childrenOf(first), startOffset, childrenOf);
  return kept.with(0, { ...first, ...summaryOf(children) });
}

/** Returns the start offset after deleting the oldest segments that were written before `cutoffMs`. */
export async function startByTime(
  { entries, startOffset, endOffset }: RemoteContent,
  cutoffMs: number,
  childrenOf: ChildrenOf,
): Promise<number> {
  const isKept = (entry: RemoteEntry) => entry.endOffset > startOffset && entry.writtenMs >= cutoffMs;
  const { value: first } = await segmentsWhere(entries, childrenOf, isKept).next();
  return Math.max(startOffset, first?.baseOffset ?? endOffset);
}

/**
 * Returns the highest start offset that keeps at least `keptBytes` in whole segments. It counts from the
 * newest entry, because the size of the oldest one may still include deleted segments.
 */
export async function startBySize(
  { entries, startOffset }: Pick<RemoteContent, 'entries' | 'startOffset'>,
  keptBytes: number,
  childrenOf: ChildrenOf,
): Promise<number> {
  let missingBytes = keptBytes;
  for (const entry of entries.toReversed()) {
    if (missingBytes <= 0 || entry.endOffset <= startOffset) return Math.max(startOffset, entry.endOffset);
    if (entry.sizeBytes >= missingBytes)
      return entry.level === 0
        ? Math.max(startOffset, entry.baseOffset)
        : startBySize({ entries: await childrenOf(entry), startOffset }, missingBytes, childrenOf);
    missingBytes -= entry.sizeBytes;
  }
  return startOffset;
}

/** True if the object is a segment or a manifest with offsets that are not deleted. */
export async function isReferenced(
  { entries, startOffset }: Pick<RemoteContent, 'entries' | 'startOffset'>,
  object: Pick<RemoteEntry, 'id' | 'baseOffset'>,
  childrenOf: ChildrenOf,
): Promise<boolean> {
  const entry = entries.findLast(({ baseOffset }) => baseOffset <= object.baseOffset);
  if (!entry || entry.endOffset <= startOffset) return false;
  if (entry.id === object.id) return true;
  return (
    entry.level > 0 && isReferenced({ entries: await childrenOf(entry), startOffset }, object, childrenOf)
  );
}
