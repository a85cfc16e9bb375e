/**
 * The release of the message catalogue: all APIs, fields, metadata records and kinds of entries of the
 * quorum's log. It is raised once per release that adds any of them, and each addition names the version that
 * it came with. See docs/protocol.md.
 */
export const PROTOCOL_VERSION = 11;

/**
 * The oldest release that can share a cluster with this one. Anything that names no version of its own is
 * known to every release since then.
 */
export const OLDEST_PROTOCOL_VERSION = 2;

/**
 * The version that two nodes speak with each other: the lower one of the two. A peer that names a release
 * older than the oldest supported one is spoken to in the oldest supported one.
 */
export function agreedVersion(own: number, theirs: number): number {
  return Math.max(OLDEST_PROTOCOL_VERSION, Math.min(own, theirs));
}
