/** Adapts the Raft layer to the server: its limits, its DescribeQuorum response and its voter change APIs. */

import type { Controller } from '../../cluster/controller/controller.ts';
import type { MetadataImage } from '../../cluster/metadata/image.ts';
import type { QuorumDescription, ReplicaDescription } from '../../cluster/raft/describe.ts';
import {
  DEFAULT_RAFT_NODE_LIMITS,
  type RaftNode,
  type RaftNodeLimits,
} from '../../cluster/raft/raft-node.ts';
import type { VoterChange } from '../../cluster/raft/types.ts';
import type { AnyApi, RequestOf } from '../../protocol/api.ts';
import { codeOf, ERROR_CODE, KafkaError } from '../../protocol/errors/errors.ts';
import { AddRaftVoter, type VoterChangeResponse } from '../../protocol/messages/add-raft-voter.ts';
import type { DescribeQuorumResponse } from '../../protocol/messages/describe-quorum.ts';
import { RemoveRaftVoter } from '../../protocol/messages/remove-raft-voter.ts';
import { OLDEST_PROTOCOL_VERSION } from '../../protocol/protocol-version.ts';
import type { NodeConfig } from '../config/config.ts';
import { NODE_LISTENER } from '../config/listener-config.ts';
import { addressOf } from './voter-addresses.ts';

/** Converts the Raft node's view of the quorum to a DescribeQuorum response. */
export function quorumResponse(
  quorum: QuorumDescription | undefined,
  featureLevels: ReturnType<Controller['featureLevels']>,
): DescribeQuorumResponse {
  return {
    errorCode: 0,
    leaderId: quorum?.leaderId ?? -1,
    leaderEpoch: quorum?.epoch ?? 0,
    highWatermark: quorum?.commitIndex ?? 0,
    currentVoters: quorum?.voters.map(replica) ?? [],
    observers: quorum?.observers.map(replica) ?? [],
    catalogueLevel: featureLevels?.level ?? OLDEST_PROTOCOL_VERSION,
    catalogueHeldBackBy: [...(featureLevels?.heldBackBy ?? [])],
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

/** The limits of the quorum that follow from a node's config. */
export function quorumLimits({ limits, replaceWipedVoters }: NodeConfig): Partial<RaftNodeLimits> {
  // Keep Raft payloads within three quarters of the request size limit, which leaves room for encoding
  // overhead. A peer closes the connection on an oversized request, and the leader would resend it forever.
  const bytesMax = Math.floor(0.75 * limits.requestBytesMax);
  const { appendBytesMax, snapshotChunkBytes, proposalBytesMax, observerTimeoutMs } =
    DEFAULT_RAFT_NODE_LIMITS;
  return {
    electionTimeoutMs: limits.electionTimeoutMs,
    electionTimeoutMsMax: limits.electionTimeoutMs * 2,
    checkQuorumMs: limits.electionTimeoutMs,
    heartbeatMs: limits.raftHeartbeatMs,
    // The leader hears from an observer only when the observer responds to a request. A longer election
    // timeout allows longer gaps between heartbeats, so the observer timeout must grow with it.
    observerTimeoutMs: Math.max(observerTimeoutMs, 3 * limits.electionTimeoutMs),
    snapshotEntries: limits.raftSnapshotEntries,
    wipedVoterTimeoutMs: replaceWipedVoters ? limits.wipedVoterTimeoutMs : Number.POSITIVE_INFINITY,
    appendBytesMax: Math.min(appendBytesMax, bytesMax),
    snapshotChunkBytes: Math.min(snapshotChunkBytes, bytesMax),
    proposalBytesMax: Math.min(proposalBytesMax, bytesMax),
  };
}

/** The timeout of a voter change whose request does not specify a timeout. */
const TIMEOUT_MS = 10_000;
/**
 * A margin subtracted from a voter change's timeout, so that the response arrives before the forwarding node
 * times out.
 */
const RESPONSE_MARGIN_MS = 250;

/** Handles AddRaftVoter and RemoveRaftVoter (KIP-853) on the quorum leader. */
export class VoterChanges {
  readonly #raft: RaftNode;
  readonly #image: () => MetadataImage;

  constructor(raft: RaftNode, image: () => MetadataImage) {
    this.#raft = raft;
    this.#image = image;
  }

  /** True if this class handles the API. */
  has({ key }: AnyApi): boolean {
    return key === AddRaftVoter.key || key === RemoveRaftVoter.key;
  }

  /**
   * Adds or removes a voter.
   * @throws KafkaError NOT_CONTROLLER if another node is the leader. Other errors are returned in the
   * response.
   */
  async handle(api: AnyApi, request: unknown): Promise<VoterChangeResponse> {
    const { clusterId, timeoutMs } = request as { clusterId: string | null; timeoutMs?: number };
    try {
      if (clusterId !== null && clusterId !== this.#raft.clusterId) {
        throw new KafkaError('INCONSISTENT_CLUSTER_ID', `this is cluster ${this.#raft.clusterId}`);
      }
      const waitMs = timeoutMs !== undefined && timeoutMs > 0 ? timeoutMs : TIMEOUT_MS;
      await this.#raft.changeVoters(this.#changeOf(api, request), Math.max(0, waitMs - RESPONSE_MARGIN_MS));
      return { throttleTimeMs: 0, errorCode: ERROR_CODE.NONE, errorMessage: null };
    } catch (error) {
      if (!(error instanceof KafkaError) || error.code === 'NOT_CONTROLLER') throw error;
      return { throttleTimeMs: 0, errorCode: codeOf(error), errorMessage: error.message };
    }
  }

  #changeOf(api: AnyApi, request: unknown): VoterChange {
    const { voterId: id, voterDirectoryId: directoryId } = request as RequestOf<typeof RemoveRaftVoter>;
    if (api.key === RemoveRaftVoter.key) return { kind: 'remove', voter: { id, directoryId } };
    const { listeners } = request as RequestOf<typeof AddRaftVoter>;
    // Kafka's admin client requires listener names in upper case.
    const given = listeners.find(({ name }) => name.toLowerCase() === NODE_LISTENER);
    const endpoint = given ? { host: given.host, port: given.port } : addressOf(this.#image(), id);
    return { kind: 'add', voter: { id, directoryId, endpoint } };
  }
}
