/**
 * A sorted multiset in the entries of a store, as a skip list (Pugh, 1990). A change reads O(log n) entries, and writes
 * about two. Only the first members are ever read, so a large set can leave the others unlinked. A change of one of
 * those then touches one entry, and a range query links them when their turn comes.
 */

import type { Entries } from './value-sets.ts';

/** The next member on each level. A level that is missing has ended. */
type Links = readonly string[];
/** `rest` continues the text of the member, without being part of its key or of links. */
type SortedEntry = readonly [copies: number, links: Links, rest?: string];

/** The members after `bound` are unlinked, whatever links their entries have. */
export type SortedSet = readonly [set: number, insertions: number, links: Links, bound?: string];

/** The number of members that are linked at a time, beyond those that are needed. */
const SPARE_MEMBERS = 1_000;

/** One member in four reaches the next level. The level does not depend on the text, which an end user may choose. */
function heightOf(insertion: number): number {
  let hash = Math.imul(insertion + 1, 0x9e3779b1);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  return 1 + (Math.clz32(Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)) >> 1);
}

/** On each level, makes the last member before `text` point to `targetOf(level, old target)`. Returns the head's links. */
function relink(
  entries: Entries,
  [set, , head]: SortedSet,
  text: string,
  height: number,
  targetOf: (level: number, old: string | undefined) => string | undefined,
): Links {
  let newHead = head;
  let key: string | undefined;
  let entry: SortedEntry = [0, head];
  let links = head;
  for (let level = Math.max(head.length, height) - 1; level >= 0; level--) {
    while (level < links.length && links[level] < text) {
      key = `${set}:${links[level]}`;
      entry = entries.require<SortedEntry>(key);
      links = entry[1];
    }
    const target = targetOf(level, links.at(level));
    if (target === links.at(level)) continue;
    // A level that ends here has no higher level that continues.
    links = target === undefined ? links.slice(0, level) : Object.assign([...links], { [level]: target });
    if (key === undefined) newHead = links;
    else entries.set(key, entry.with(1, links));
  }
  return newHead;
}

const isUnlinked = ([, , , bound]: SortedSet, text: string): boolean => bound !== undefined && text > bound;

const headOf = (set: number, insertions: number, links: Links, bound: string | undefined): SortedSet =>
  bound === undefined ? [set, insertions, links] : [set, insertions, links, bound];

function link(entries: Entries, sorted: SortedSet, text: string, entry: SortedEntry): SortedSet {
  const [set, insertions, , bound] = sorted;
  const own: string[] = [];
  const height = heightOf(insertions);
  const links = relink(entries, sorted, text, height, (level, old) => {
    if (level >= height) return old;
    if (old !== undefined) own[level] = old;
    return text;
  });
  entries.set(`${set}:${text}`, entry.with(1, own));
  return headOf(set, insertions + 1, links, bound);
}

export function addSorted(entries: Entries, head: SortedSet | null, text: string, rest?: string): SortedSet {
  const sorted = head ?? [entries.newSet(), 0, []];
  const key = `${sorted[0]}:${text}`;
  const entry = entries.get<SortedEntry>(key);
  const created: SortedEntry = rest === undefined ? [1, []] : [1, [], rest];
  if (!entry && !isUnlinked(sorted, text)) return link(entries, sorted, text, created);
  entries.set(key, entry ? entry.with(0, entry[0] + 1) : created);
  return sorted;
}

/** Removes one copy of a member. Returns null if the set is then empty. */
export function removeSorted(entries: Entries, sorted: SortedSet, text: string): SortedSet | null {
  const [set, insertions, , bound] = sorted;
  const key = `${set}:${text}`;
  const entry = entries.require<SortedEntry>(key);
  const [copies, own] = entry;
  entries.set(key, copies > 1 ? entry.with(0, copies - 1) : undefined);
  if (copies > 1 || isUnlinked(sorted, text)) return sorted;
  const links = relink(entries, sorted, text, 0, (level, old) => (old === text ? own.at(level) : old));
  return links.length === 0 && bound === undefined ? null : headOf(set, insertions, links, bound);
}

/** Returns the first `limit` members, each as often as it was added, and the head after linking them. */
export function firstSorted(
  entries: Entries,
  sorted: SortedSet | null,
  limit: number,
): [first: string[], head: SortedSet | null] {
  const found: string[] = [];
  let text = sorted?.[2].at(0);
  while (text !== undefined && found.length < limit) {
    const [copies, links, rest = ''] = entries.require<SortedEntry>(`${sorted?.[0]}:${text}`);
    for (let i = 0; i < copies && found.length < limit; i++) found.push(text + rest);
    text = links.at(0);
  }
  if (found.length < limit && sorted?.[3] !== undefined)
    return firstSorted(entries, linkMore(entries, sorted), limit);
  return [found, found.length === 0 ? null : sorted];
}

function linkMore(entries: Entries, [set, insertions, links, bound]: SortedSet): SortedSet {
  const prefix = `${set}:`;
  const texts = entries
    .keysIn(`${prefix}${bound}\0`, `${set};`, SPARE_MEMBERS)
    .map((key) => key.slice(prefix.length));
  let sorted = headOf(set, insertions, links, texts.at(SPARE_MEMBERS - 1));
  for (const text of texts) sorted = link(entries, sorted, text, entries.require(prefix + text));
  return sorted;
}

/** Now and then, unlinks the members that are far behind the first `limit`. Call it after a member has been linked. */
export function shortenSorted(entries: Entries, sorted: SortedSet, limit: number): SortedSet {
  const [set, insertions, head] = sorted;
  const kept = limit + SPARE_MEMBERS;
  if (insertions % (2 * kept) !== 0) return sorted;
  let bound = head.at(0);
  for (let i = 1; i < kept && bound !== undefined; i++)
    bound = entries.require<SortedEntry>(`${set}:${bound}`)[1].at(0);
  if (bound === undefined) return sorted;
  return [set, insertions, relink(entries, sorted, `${bound}\0`, 0, () => undefined), bound];
}
