import type { MetadataImage } from '../metadata/image.ts';
import type { AnyApi, RequestOf } from '../protocol/api.ts';
import { codeOf, ERROR_CODE, KafkaError } from '../protocol/errors.ts';
import { AddRaftVoter, type VoterChangeResponse } from '../protocol/messages/add-raft-voter.ts';
import { RemoveRaftVoter } from '../protocol/messages/remove-raft-voter.ts';
import type { RaftNode } from '../raft/raft-node.ts';
import type { VoterChange } from '../raft/types.ts';
import { NODE_LISTENER } from './listener-config.ts';
import { addressOf } from './voter-addresses.ts';

/** The time to wait when the request does not set one. */
const TIMEOUT_MS = 10_000;
/** Subtracted from the request's timeout, so that the response arrives before the forwarding node times out. */
const ANSWER_MS = 250;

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
      await this.#raft.changeVoters(this.#changeOf(api, request), Math.max(0, waitMs - ANSWER_MS));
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
    const given = listeners.find(({ name }) => name === NODE_LISTENER);
    const endpoint = given ? { host: given.host, port: given.port } : addressOf(this.#image(), id);
    return { kind: 'add', voter: { id, directoryId, endpoint } };
  }
}
