/**
 * Nodes identify their quorum to each other by a quorum id, which they send and store in the `clusterId` fields of
 * Raft messages and snapshots. It equals the cluster id until `odradek quorum recover` starts a new generation of the
 * quorum. The generations then reject each other's messages, while clients still see the same cluster id.
 */

import { crc32c } from '../../protocol/bytes/crc32c.ts';

/** The parts of a quorum id. */
export interface QuorumId {
  readonly clusterId: string;
  /** The number of recoveries that led to this quorum. */
  readonly generation: number;
  /** The last metadata log entry that the latest recovery preserved, or 0 in generation 0. */
  readonly sourceIndex: number;
}

const RECOVERED = /^(([\w-]+)\.(\d{1,4})\.(\d{1,16})\.[\w-]+)\.([0-9a-f]+)$/;

const checksumOf = (text: string): string => crc32c(new TextEncoder().encode(text)).toString(16);

/**
 * Formats the id of a recovered quorum. `nonce` distinguishes independent recoveries. The id has a checksum because
 * operators type it, and a mistyped generation would supersede the real quorum.
 */
export function formatQuorumId({ clusterId, generation, sourceIndex }: QuorumId, nonce: string): string {
  const body = `${clusterId}.${generation}.${sourceIndex}.${nonce}`;
  return `${body}.${checksumOf(body)}`;
}

/** Parses a quorum id. Any text that `formatQuorumId` did not produce is a cluster id in generation 0. */
export function parseQuorumId(id: string): QuorumId {
  const [, body, clusterId = '', generation, sourceIndex, checksum] = RECOVERED.exec(id) ?? [];
  if (body === undefined || checksum !== checksumOf(body))
    return { clusterId: id, generation: 0, sourceIndex: 0 };
  return { clusterId, generation: Number(generation), sourceIndex: Number(sourceIndex) };
}

/** Returns whether quorum `id` is a later generation of the same cluster as quorum `other`. */
export function supersedes(id: string, other: string): boolean {
  const [a, b] = [parseQuorumId(id), parseQuorumId(other)];
  return a.clusterId === b.clusterId && a.generation > b.generation;
}
