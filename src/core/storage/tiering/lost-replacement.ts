/**
 * Repairs a remote tier whose metadata has lost an erasure in a quorum recovery. Its entry then names an object that
 * the sweeper has deleted, while nothing references the replacement with the remaining records.
 */

import type { RemoteEntry } from '../../cluster/metadata/sections/remote-logs.ts';
import { readFooter } from '../log/segment-object/reader.ts';
import type { TieringContext } from './context.ts';
import { summaryOf, trimmed } from './entry-tree.ts';
import { nameOf, type ParsedName, parseName, segmentRefOf } from './object-names.ts';
import type { RemoteLog } from './remote-log.ts';
import type { LedPartition } from './upload.ts';

type Candidate = ParsedName & { readonly objectBytes: number };

const holding = (entries: readonly RemoteEntry[], offset: number): RemoteEntry | undefined =>
  entries.find(({ baseOffset, endOffset }) => baseOffset <= offset && offset < endOffset);

/** Commits the latest such replacement again, and the deletion that caused it. The fence stays, for other lost uploads. */
export async function adoptLostReplacement(
  context: TieringContext,
  { remote, leaderEpoch }: LedPartition,
): Promise<void> {
  const { state, prefix, topicId, partition } = remote;
  context.checkOwner();
  await context.verifyStore();
  const names = new Set<string>();
  const candidates: Candidate[] = [];
  for await (const { name, sizeBytes } of context.remote.store.list(prefix, { signal: context.signal })) {
    const object = parseName(name);
    names.add(name);
    if (object && object.beginIndex >= state.fenceIndex && object.baseOffset >= state.startOffset)
      candidates.push({ ...object, objectBytes: sizeBytes });
  }
  const isStored = async (entry: RemoteEntry | undefined, offset: number): Promise<boolean> =>
    entry !== undefined &&
    names.has(nameOf(prefix, entry)) &&
    (entry.level === 0 || (await isStored(holding(await remote.childrenOf(entry), offset), offset)));
  for (const candidate of candidates.sort((a, b) => b.baseOffset - a.baseOffset)) {
    const { baseOffset, beginIndex } = candidate;
    const old = holding(state.entries, baseOffset);
    if (!old || (await isStored(old, baseOffset))) continue;
    const rest = await replacementOf(old, candidate, context, remote);
    if (!rest || !(await isStored(rest, baseOffset))) continue;
    await remote.commit(leaderEpoch, (current) => {
      const next = trimmed(current, baseOffset, current.lastEpoch);
      return current.fenceIndex <= beginIndex && next.entries[0]?.id === old.id
        ? { ...next, entries: next.entries.with(0, rest) }
        : undefined;
    });
    context.host.logger.warn(
      { topicId, partition, startOffset: baseOffset },
      'Recovered remote segments that the metadata had lost',
    );
    return;
  }
}

/** Returns the candidate as an entry, if it has the level and the end of `old`. */
async function replacementOf(
  old: RemoteEntry,
  { id, baseOffset, objectBytes, isSegment }: Candidate,
  { remote: { store }, signal }: TieringContext,
  { prefix, childrenOf }: RemoteLog,
): Promise<RemoteEntry | undefined> {
  if (isSegment !== (old.level === 0)) return undefined;
  const entry = { ...old, id, baseOffset, objectBytes };
  if (isSegment) {
    const footer = await readFooter(
      store,
      { ...segmentRefOf(prefix, entry), endOffset: baseOffset },
      { signal },
    );
    return footer.endOffset >= old.endOffset ? { ...entry, sizeBytes: footer.dataBytes } : undefined;
  }
  const children = await childrenOf(entry);
  const last = children.at(-1);
  return last?.level === old.level - 1 && last.endOffset === old.endOffset
    ? { ...entry, ...summaryOf(children) }
    : undefined;
}
