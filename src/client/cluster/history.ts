/**
 * Detects that the nodes no longer continue the metadata log that this client has seen: the cluster was restored
 * from a copy, or set up again. Pure.
 *
 * Offsets and epochs cannot show a restore. A node that lags reports old ones too, and a restored cluster soon
 * reaches the same numbers again. But every process of a broker registers under a random id, at an index of the log.
 * Two responses that name different registrations for the same part of the log come from different logs.
 */

import type { MetadataResponse } from '../../protocol/messages/metadata.ts';

/** `restored`: the same cluster id with an older state. `replaced`: another cluster id. */
export type ResetReason = 'restored' | 'replaced';

type Registration = NonNullable<MetadataResponse['registrations']>[number];

/** The newest state of the metadata log that the client has seen. */
export interface History {
  /** The number of resets before it. */
  readonly resets: number;
  readonly clusterId: string | null;
  readonly offset: number;
  /** The latest registration of each broker as of `offset`. Nodes of older releases report none. */
  readonly registrations: readonly Registration[];
}

export const NO_HISTORY: History = { resets: 0, clusterId: null, offset: -1, registrations: [] };

/**
 * Compares a response with what the client knew when it sent the request. `undecided`: the node has just started, and
 * has not applied enough of its log yet.
 */
export function compareHistory(
  known: History,
  { clusterId, metadataOffset = -1, registrations = [] }: MetadataResponse,
): ResetReason | 'same' | 'undecided' {
  if (clusterId === null) return 'undecided';
  if (known.clusterId !== null && clusterId !== known.clusterId) return 'replaced';
  const contradicts = ({ nodeId, brokerEpoch, incarnationId, isResponder }: Registration) => {
    const seen = known.registrations.find((each) => each.nodeId === nodeId);
    if (seen === undefined || seen.incarnationId === incarnationId || brokerEpoch > known.offset)
      return false;
    // A node that lags may name an earlier process of a broker, but that process does not respond any more.
    return isResponder || metadataOffset >= seen.brokerEpoch;
  };
  if (registrations.some(contradicts)) return 'restored';
  if (registrations.length === 0 || metadataOffset >= known.offset) return 'same';
  return registrations.some(({ isResponder }) => isResponder) ? 'same' : 'undecided';
}

/** Returns the history that includes a response of the same cluster. */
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
