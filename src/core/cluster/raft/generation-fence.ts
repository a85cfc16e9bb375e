/**
 * Shuts down the nodes of a quorum that `odradek quorum recover` has replaced. Rejecting their messages is not enough:
 * two old voters are a majority of the old quorum, and would serve clients as a second cluster.
 */

import { asError } from '../../platform/as-error.ts';
import type { Disk, Platform, Timer } from '../../platform/ports.ts';
import { RaftError } from './errors.ts';
import { parseQuorumId, supersedes } from './quorum-id.ts';

/** An empty file with this prefix and the new quorum's id marks a superseded metadata log. */
const MARKER_PREFIX = 'superseded-by-';
const ANNOUNCE_INTERVAL_MS = 500;

/** @throws RaftError QUORUM_SUPERSEDED if the metadata log in `dir` is marked as superseded */
export async function checkNotSuperseded(disk: Disk, dir: string): Promise<void> {
  const marker = (await disk.readDir(dir)).find((name) => name.startsWith(MARKER_PREFIX));
  if (marker !== undefined) throw superseded(marker.slice(MARKER_PREFIX.length));
}

function superseded(quorumId: string): RaftError {
  return new RaftError(
    'QUORUM_SUPERSEDED',
    'the metadata quorum was recovered without this node; to rejoin the cluster, run ' +
      `"odradek quorum recover --data-dir DIR --join=${quorumId}", or start with an empty data directory`,
  );
}

export interface GenerationFenceOptions {
  readonly quorumId: string;
  readonly dir: string;
  readonly platform: Pick<Platform, 'timers' | 'disk' | 'logger' | 'crash'>;
  /** Returns the ids of the former voters that have not joined this quorum. */
  absentVoters(): readonly number[];
  /** Sends this node's quorum id to a peer, and resolves with the peer's. */
  exchangeIds(peerId: number): Promise<string | null>;
}

/** Compares quorum ids with peers, and exits the process if a peer belongs to a later generation. */
export class GenerationFence {
  /** True once a later generation is known. The node must not take part in its quorum any more. */
  isSuperseded = false;
  readonly #options: GenerationFenceOptions;
  readonly #probing = new Set<number>();
  #timer: Timer | undefined;

  constructor(options: GenerationFenceOptions) {
    this.#options = options;
    if (parseQuorumId(options.quorumId).generation > 0) this.#announceLater();
  }

  /** Handles the quorum id of a peer. */
  observe(peerQuorumId: string): void {
    if (this.isSuperseded || !supersedes(peerQuorumId, this.#options.quorumId)) return;
    this.isSuperseded = true;
    const exit = () => this.#options.platform.crash(superseded(peerQuorumId));
    // Exit even if the marker cannot be written. `crash` throws on platforms where it cannot exit immediately.
    this.#mark(peerQuorumId)
      .then(exit, exit)
      .catch(() => {});
  }

  /** Exchanges quorum ids with a peer, so that the node of the older generation exits. */
  async probe(peerId: number): Promise<void> {
    if (this.#probing.has(peerId)) return;
    this.#probing.add(peerId);
    try {
      const quorumId = await this.#options.exchangeIds(peerId);
      if (quorumId !== null) this.observe(quorumId);
    } catch (error) {
      const fields = { peerId, reason: asError(error).message };
      this.#options.platform.logger.debug(fields, 'Could not compare quorum ids with a peer');
    }
    this.#probing.delete(peerId);
  }

  /** Stops the announcements. */
  stop(): void {
    if (this.#timer) this.#options.platform.timers.clear(this.#timer);
  }

  /** Contacts the old voters regularly. They would never call this node if it was an observer of their quorum. */
  #announceLater(): void {
    this.#timer = this.#options.platform.timers.set(ANNOUNCE_INTERVAL_MS, () => {
      for (const id of this.#options.absentVoters()) void this.probe(id);
      this.#announceLater();
    });
  }

  async #mark(quorumId: string): Promise<void> {
    const { dir, platform } = this.#options;
    const file = await platform.disk.open(`${dir}/${MARKER_PREFIX}${quorumId}`, { create: true });
    await file.close();
    await platform.disk.syncDir(dir);
  }
}
