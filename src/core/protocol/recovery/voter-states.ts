/** Finds the voters whose node id a second directory has claimed, from the description of the quorum. */

/** The leader contacts every voter several times in this time. */
const VOTER_SILENCE_MS = 1_500;

interface Replicas {
  readonly currentVoters: readonly { readonly replicaId: number; readonly lastResponseMsAgo: number }[];
  readonly observers: readonly { readonly replicaId: number }[];
}

/** Returns the voters whose node id also appears as an observer, with a different directory id. */
function votersWithObserver({ currentVoters, observers }: Replicas, isResponding: boolean): number[] {
  const ids = new Set(observers.map(({ replicaId }) => replicaId));
  return currentVoters.flatMap(({ replicaId, lastResponseMsAgo: ms }) =>
    ids.has(replicaId) && (ms >= 0 && ms < VOTER_SILENCE_MS) === isResponding ? replicaId : [],
  );
}

/** Returns the voters that lost their disk: they are silent, and their node has appeared with another directory. */
export const votersLost = (quorum: Replicas): number[] => votersWithObserver(quorum, false);

/** Returns the voters that respond although another process has appeared with their node id. */
export const votersDuplicated = (quorum: Replicas): number[] => votersWithObserver(quorum, true);
