import type { MetadataImage } from '../../cluster/metadata/image.ts';
import type { RaftNode } from '../../cluster/raft/raft-node.ts';
import type { Voter } from '../../cluster/raft/types.ts';
import { asError } from '../../platform/as-error.ts';
import type { Logger } from '../../platform/ports.ts';
import { NODE_LISTENER } from '../config/listener-config.ts';

const TIMEOUT_MS = 10_000;

/** The address that a node registered when it last started. */
export function addressOf(
  { brokers }: MetadataImage,
  id: number,
): { host: string; port: number } | undefined {
  const listener = brokers.get(id)?.listeners.find(({ name }) => name === NODE_LISTENER);
  return listener && { host: listener.host, port: listener.port };
}

/**
 * Warns if none of the configured voters is a voter in the data directory's cluster. `voters` only bootstraps
 * a cluster, and a data directory stays with that cluster. A node that first ran alone therefore does not
 * join another cluster when `voters` is changed.
 */
export function checkConfiguredVoters(
  configured: readonly { readonly id: number }[],
  { clusterId, voters }: Pick<RaftNode, 'clusterId' | 'voters'>,
  logger: Logger,
): void {
  const ids = voters.map(({ id }) => id);
  if (configured.some(({ id }) => ids.includes(id))) return;
  const fields = { clusterId, voters: ids, configured: configured.map(({ id }) => id) };
  logger.warn(fields, 'The data directory belongs to a cluster that has none of the configured voters');
}

export interface VoterAddressesOptions {
  readonly raft: Pick<RaftNode, 'canPropose' | 'voters' | 'changeVoters'>;
  readonly logger: Logger;
  image(): MetadataImage;
}

/**
 * Runs on the quorum leader and copies the voters' registered addresses into the voter set. The voter set is
 * available before any metadata is applied, so voters that moved find each other after a full restart even
 * with stale configs. (In KIP-853, voters request this update themselves.)
 */
export class VoterAddresses {
  readonly #options: VoterAddressesOptions;
  #isUpdating = false;

  constructor(options: VoterAddressesOptions) {
    this.#options = options;
  }

  /** Updates the voter set. To be called when the metadata, the leader or the voters have changed. */
  async update(): Promise<void> {
    const { raft, logger } = this.#options;
    if (this.#isUpdating) return;
    this.#isUpdating = true;
    for (let voter = this.#moved(); voter && raft.canPropose; voter = this.#moved()) {
      try {
        await raft.changeVoters({ kind: 'update', voter }, TIMEOUT_MS);
      } catch (error) {
        // A new leader or the next metadata change will retry the update.
        logger.debug({ voter, error: asError(error).message }, 'Could not update the address of a voter');
        break;
      }
    }
    this.#isUpdating = false;
  }

  /**
   * Finds a voter whose registered address differs from the one in the voter set. A registration with another
   * directory id is ignored: it belongs to a new disk, which is another replica.
   */
  #moved(): Voter | undefined {
    const image = this.#options.image();
    for (const { id, directoryId, endpoint } of this.#options.raft.voters) {
      const at = addressOf(image, id);
      if (!at || image.brokers.get(id)?.directoryId !== directoryId) continue;
      if (endpoint?.host !== at.host || endpoint.port !== at.port) return { id, directoryId, endpoint: at };
    }
    return undefined;
  }
}
