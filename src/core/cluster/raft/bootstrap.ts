import { asError } from '../../platform/as-error.ts';
import type { Logger, Random, Timers } from '../../platform/ports.ts';
import { backoffMs, sleep } from '../../platform/time/retry.ts';
import type { RequestOf, ResponseOf } from '../../protocol/api.ts';
import { uuidFrom } from '../../protocol/bytes/uuid.ts';
import { ERROR_CODE } from '../../protocol/errors/errors.ts';
import { QuorumHello } from '../../protocol/messages/quorum-hello.ts';
import { RaftError, tooOld } from './errors.ts';
import { supersedes } from './quorum-id.ts';
import { type Endpoint, isSame, type ReplicaKey, type Voter } from './types.ts';
import { voterFromWire } from './wire.ts';

/** A peer's response to a bootstrap probe: its directory id and the cluster that it belongs to. */
export interface PeerResponse {
  readonly directoryId: string;
  /** The cluster that the peer belongs to, or `undefined` if the peer has not joined one yet. */
  readonly cluster: Membership | undefined;
}

/** The cluster id and voter set that a node needs to join the quorum. */
export interface Membership {
  readonly clusterId: string;
  readonly voters: readonly Voter[];
  /** True for the node that has just created the cluster. */
  readonly isCreator?: boolean;
}

/** A voter from the configuration. Its directory id is unknown until it responds. */
export interface ConfiguredVoter extends Partial<Endpoint> {
  readonly id: number;
}

export type BootstrapDecision =
  | { readonly kind: 'join'; readonly membership: Membership }
  /** No configured voter belongs to a cluster yet, so this node creates one with these voters. */
  | { readonly kind: 'create'; readonly voters: readonly Voter[] }
  | { readonly kind: 'wait'; readonly reason: string };

/**
 * Decides what a node with an empty data directory does, given its peers' responses:
 *
 * 1. If a peer belongs to a cluster, join it. The node is a voter only if the voter set has its node id and
 * directory id. Otherwise it is an observer.
 * 2. If a configured voter has not responded, wait.
 * 3. If this node has the lowest id, create the cluster. Otherwise wait for that node to create it.
 *
 * A node with a wiped disk has a new directory id, so it cannot vote again after forgetting its votes. If two
 * nodes start at the same time, only one creates the cluster.
 */
export function decideBootstrap(
  self: ReplicaKey,
  voterIds: readonly number[],
  responses: ReadonlyMap<number, PeerResponse>,
): BootstrapDecision {
  const reported = [...responses.values()].flatMap((response) => response.cluster ?? []);
  // Ignore the old voters that have reappeared after a quorum recovery.
  const clusters = reported.filter(
    (old) => !reported.some(({ clusterId }) => supersedes(clusterId, old.clusterId)),
  );
  const [membership] = clusters;
  if (membership) {
    const other = clusters.find((cluster) => cluster.clusterId !== membership.clusterId);
    if (!other) return { kind: 'join', membership };
    throw new RaftError(
      'FOREIGN_CLUSTER',
      `the configured voters belong to different clusters, ${membership.clusterId} and ${other.clusterId}`,
    );
  }
  const silent = voterIds.filter((id) => id !== self.id && !responses.has(id));
  if (silent.length > 0) {
    return {
      kind: 'wait',
      reason: `waiting for voter ${silent.join(', ')} to respond before the cluster is created`,
    };
  }
  const lowest = Math.min(...voterIds);
  if (lowest !== self.id)
    return { kind: 'wait', reason: `waiting for voter ${lowest} to create the cluster` };
  const voters = voterIds.map((id) => ({
    id,
    directoryId: responses.get(id)?.directoryId ?? self.directoryId,
  }));
  return { kind: 'create', voters };
}

export interface BootstrapOptions {
  readonly self: ReplicaKey;
  readonly voters: readonly ConfiguredVoter[];
  /** If true, this node creates a cluster with itself as the only voter, without contacting any peer. */
  readonly alone: boolean;
  /** True if this node has lost the log of a cluster that it belongs to. It then never creates a cluster. */
  readonly isRejoining: boolean;
  /** The highest protocol version that this node supports. */
  readonly catalogueVersion: number;
  readonly timers: Timers;
  readonly random: Random;
  readonly logger: Logger;
  send(toId: number, api: typeof QuorumHello, body: RequestOf<typeof QuorumHello>): Promise<unknown>;
}

const PROBE_DELAY_MS_MIN = 50;
const PROBE_DELAY_MS_MAX = 1000;
/** The maximum number of distinct reasons that a node logs while it waits to join or create a cluster. */
const LOGGED_MAX = 100;

/**
 * Bootstraps a node with an empty data directory: probes the configured voters until it can join or create a
 * cluster.
 */
export class Bootstrap {
  readonly #options: BootstrapOptions;
  readonly #responses = new Map<number, PeerResponse>();
  /** The reason why the last probe failed, by voter id. */
  readonly #failures = new Map<number, string>();
  readonly #logged = new Set<string>();
  #blockedOn: string | undefined;
  #stopped = false;
  #isTooOld = false;
  /** Ends the latest delay between probes early. */
  #wake: AbortController | undefined;

  constructor(options: BootstrapOptions) {
    this.#options = options;
  }

  /** The reason why this node has not joined a cluster yet. */
  get blockedOn(): string | undefined {
    return this.#blockedOn;
  }

  /** Resolves with the node's cluster. Throws RaftError (FOREIGN_CLUSTER, CATALOGUE_TOO_OLD, STOPPED). */
  async run(): Promise<Membership> {
    const { self, voters: configured, alone, isRejoining, logger, random, timers } = this.#options;
    const voterIds = configured.map(({ id }) => id);
    if (alone && !isRejoining) return this.#create([self]);
    const { catalogueVersion } = this.#options;
    for (let probes = 1; ; probes++) {
      await Promise.all(voterIds.filter((id) => id !== self.id).map((id) => this.#probe(id)));
      if (this.#stopped) throw new RaftError('STOPPED', 'stopped before the node joined a cluster');
      if (this.#isTooOld) throw tooOld(catalogueVersion);
      const decision = decideBootstrap(self, voterIds, this.#responses);
      if (decision.kind === 'create' && !isRejoining) return this.#create(decision.voters);
      if (decision.kind === 'join') {
        const { clusterId, voters } = decision.membership;
        const isVoter = voters.some((voter) => isSame(voter, self));
        logger.info({ clusterId, isVoter }, 'Joining an existing cluster');
        return decision.membership;
      }
      const isCreating = decision.kind === 'wait' && !isRejoining;
      this.#wait(isCreating ? decision.reason : 'a voter from which to copy its missing metadata log');
      const delayMs = backoffMs(probes, PROBE_DELAY_MS_MIN, PROBE_DELAY_MS_MAX);
      this.#wake = new AbortController();
      await sleep(timers, delayMs * (0.5 + random.float() / 2), this.#wake.signal);
    }
  }

  #wait(decided: string): void {
    const failures = this.#options.voters.flatMap(({ id }) => {
      const failure = this.#failures.get(id);
      return failure === undefined ? [] : `voter ${id}: ${failure}`;
    });
    const reason = failures.length === 0 ? decided : `${decided} (${failures.join('; ')})`;
    this.#blockedOn = reason;
    // Log each reason for waiting only once. Comparing with the previous reason would not be enough, because
    // probes of one voter can alternate between a refused connection and a timeout.
    if (this.#logged.has(reason) || this.#logged.size >= LOGGED_MAX) return;
    this.#logged.add(reason);
    this.#options.logger.info({ reason }, 'Not part of a cluster yet');
  }

  /** Probes the voters again immediately, for example because a cluster member has contacted this node. */
  probeNow(): void {
    this.#wake?.abort();
  }

  /**
   * Called when a peer sends this node a bootstrap probe, which shows that the peer is running. If this node
   * is still waiting for a response from that peer, it retries its own probes without the usual backoff.
   */
  onProbeFrom(id: number): void {
    if (!this.#responses.has(id)) this.probeNow();
  }

  stop(): void {
    this.#stopped = true;
    this.probeNow();
  }

  /**
   * Creates the cluster id and the initial voter set. The set stores each voter's configured address, so that
   * a node that joins later can reach the voters even if its own configuration does not list them.
   */
  #create(founders: readonly ReplicaKey[]): Membership {
    const voters = founders.map((founder): Voter => {
      const { host, port } = this.#options.voters.find(({ id }) => id === founder.id) ?? {};
      return host === undefined || port === undefined ? founder : { ...founder, endpoint: { host, port } };
    });
    const clusterId = uuidFrom(this.#options.random.bytes(16));
    this.#options.logger.info(
      { clusterId, voters },
      'Creating a new cluster: no configured voter belongs to one',
    );
    return { clusterId, voters, isCreator: true };
  }

  /** Probes one voter. Its previous response is discarded, because its disk may have been replaced since. */
  async #probe(id: number): Promise<void> {
    const { self } = this.#options;
    this.#responses.delete(id);
    this.#failures.delete(id);
    try {
      const wire = await this.#options.send(id, QuorumHello, {
        clusterId: null,
        nodeId: self.id,
        directoryId: self.directoryId,
        observe: false,
        lastIndex: 0,
        catalogueVersion: this.#options.catalogueVersion,
      });
      const { errorCode, nodeId, directoryId, clusterId, voters } = wire as ResponseOf<typeof QuorumHello>;
      if (errorCode === ERROR_CODE.UNSUPPORTED_VERSION) this.#isTooOld = true;
      if (errorCode !== 0) return;
      if (nodeId !== id) {
        this.#failures.set(id, `its address belongs to node ${nodeId}`);
        return;
      }
      const cluster = clusterId === null ? undefined : { clusterId, voters: voters.map(voterFromWire) };
      this.#responses.set(id, { directoryId, cluster });
    } catch (error) {
      this.#failures.set(id, asError(error).message);
    }
  }
}
