/**
 * The protocol version of this release. It covers all APIs, fields, metadata records and Raft entry types.
 * Increment it once per release that adds any of them, and mark each addition with the new version. See
 * docs/internals/protocol.md.
 */
export const PROTOCOL_VERSION = 26;

/**
 * The oldest protocol version that can share a cluster with this release. APIs and fields without a version
 * mark exist in all versions from this one on.
 */
export const OLDEST_PROTOCOL_VERSION = 2;

/**
 * Negotiates a connection's protocol version: the lower of the two, but at least the oldest supported
 * version.
 */
export function negotiatedVersion(own: number, theirs: number): number {
  return Math.max(OLDEST_PROTOCOL_VERSION, Math.min(own, theirs));
}
