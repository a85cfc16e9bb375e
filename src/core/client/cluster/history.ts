/**
 * Detects that the cluster was restored from a backup or replaced, so that its metadata log has diverged from
 * the one this client has seen. This module does no I/O.
 *
 * Offsets and epochs cannot reveal a restore: a lagging node also reports old values, and a restored cluster
 * soon reaches the same values again. However, every broker process registers in the metadata log with a
 * random incarnation id. Two responses that report different registrations for the same range of offsets must
 * come from different logs.
 */

import { GENERATION_ENTRIES, type MetadataResponse } from '../../protocol/messages/metadata.ts';

/**
 * The way a cluster was reset: `restored` to an older state with the same cluster id, or `replaced` by a new
 * cluster.
 */
export type ResetReason = 'restored' | 'replaced';

type Registration = NonNullable<MetadataResponse['registrations']>[number];

/** The newest state of the metadata log that the client has seen. */
export interface History {
  /** The number of cluster restores and replacements that the client has detected. */
  readonly resets: number;
  readonly clusterId: string | null;
  readonly offset: number;
  /** The latest registration of each broker as of `offset`. Nodes of older releases report none. */
  readonly registrations: readonly Registration[];
}

export const NO_HISTORY: History = { resets: 0, clusterId: null, offset: -1, registrations: [] };

/** Returns the number of quorum recoveries before an offset of the metadata log. */
export const generationOf = (offset: number): number => Math.trunc(offset / GENERATION_ENTRIES);

/**
 * Compares a Metadata response with the history that the client knew when it sent the request. Returns
 * `undecided` if the node has just started and has not yet applied enough of its metadata log, or if it
 * belongs to a quorum that a recovery has superseded.
 */
export function compareHistory(
  known: History,
  { clusterId, metadataOffset = -1, registrations = [] }: MetadataResponse,
): ResetReason | 'same' | 'undecided' {
  if (clusterId === null) return 'undecided';
  if (known.clusterId !== null && clusterId !== known.clusterId) return 'replaced';
  const recoveries = generationOf(metadataOffset) - generationOf(known.offset);
  if (recoveries < 0) return 'undecided';
  if (recoveries > 0 && known.offset >= 0) return 'restored';
  const contradicts = ({ nodeId, brokerEpoch, incarnationId, isResponder }: Registration) => {
    const seen = known.registrations.find((each) => each.nodeId === nodeId);
    if (seen === undefined || seen.incarnationId === incarnationId || brokerEpoch > known.offset)
      return false;
    // The response lists an older process of this broker than the client has already seen. Either the
    // responding node lags, or the cluster was restored. Lag is ruled out if the listed process itself sent
    // the response, or if the node's metadata log has reached the offset at which the newer process
    // registered.
    return isResponder || metadataOffset >= seen.brokerEpoch;
  };
  if (registrations.some(contradicts)) return 'restored';
  if (registrations.length === 0 || metadataOffset >= known.offset) return 'same';
  return registrations.some(({ isResponder }) => isResponder) ? 'same' : 'undecided';
}

/** Returns the history updated with a Metadata response from the same cluster. */
export function extendHistory(
  known: History,
  { clusterId, metadataOffset = -1, registrations = [] }: MetadataResponse,
): History {
  const isNewer = registrations.length > 0 && metadataOffset > known.offset;
  return {
    resets: known.resets,
    clusterId: clusterId ?? known.clusterId,
    offset: isNewer ? metadataOffset : known.offset,
    registrations: isNewer ? registrations : known.registrations,
  };
}
