import type { Controller } from '../controller/controller.ts';
import type { DescribeQuorumResponse } from '../protocol/messages/describe-quorum.ts';
import { OLDEST_PROTOCOL_VERSION } from '../protocol/protocol-version.ts';
import type { QuorumDescription, ReplicaDescription } from '../raft/describe.ts';

/** Converts the Raft node's view of the quorum to a DescribeQuorum response. */
export function quorumResponse(
  quorum: QuorumDescription | undefined,
  catalogue: ReturnType<Controller['catalogue']>,
): DescribeQuorumResponse {
  return {
    errorCode: 0,
    leaderId: quorum?.leaderId ?? -1,
    leaderEpoch: quorum?.epoch ?? 0,
    highWatermark: quorum?.commitIndex ?? 0,
    currentVoters: quorum?.voters.map(replica) ?? [],
    observers: quorum?.observers.map(replica) ?? [],
    catalogueLevel: catalogue?.level ?? OLDEST_PROTOCOL_VERSION,
    catalogueHeldBackBy: [...(catalogue?.heldBackBy ?? [])],
  };
}

function replica({ id, directoryId, matchIndex, lastContactMsAgo }: ReplicaDescription) {
  return {
    replicaId: id,
    directoryId,
    logEndOffset: matchIndex,
    lastResponseMsAgo: Math.round(lastContactMsAgo),
  };
}
