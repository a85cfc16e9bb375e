import { asError } from '../platform/as-error.ts';
import type { Logger, Random, Timer, Timers } from '../platform/ports.ts';
import type { RequestOf, ResponseOf } from '../protocol/api.ts';
import { ERROR_CODE } from '../protocol/errors.ts';
import { QuorumHello } from '../protocol/messages/quorum-hello.ts';
import { uuidFrom } from '../protocol/uuid.ts';
import { RaftError, tooOld } from './errors.ts';
import type { Endpoint, ReplicaKey, Voter } from './types.ts';
import { isSame } from './types.ts';
import { voterFromWire } from './wire.ts';

/** The answer of one peer: its own disk, and the cluster it belongs to. A silent peer has no answer. */
export interface PeerResponse {
  readonly directoryId: string;
  /** Undefined when the peer is blank, too. */
  readonly cluster: Membership | undefined;
}

/** The facts that a node needs to take part: the id of the cluster, and its voters. */
export interface Membership {
  readonly clusterId: string;
  readonly voters: readonly Voter[];
  /** True for the node that has just created the cluster. */
  readonly isCreator?: boolean;
}

/** A voter as the configuration names it. The id of its disk is only known once the voter has answered. */
export interface ConfiguredVoter extends Partial<Endpoint> {
  readonly id: number;
}

export type BootstrapDecision =
  | { readonly kind: 'join'; readonly membership: Membership }
  /** Every configured voter is blank, and it falls to this node to create the cluster, with these voters. */
  | { readonly kind: 'create'; readonly voters: readonly Voter[] }
  | { readonly kind: 'wait'; readonly reason: string };

/**
 * Decides what a blank node does, given the answers that it got:
 *
 * | a peer knows a cluster | all configured voters answered | this node has the lowest id | then |
 * | --- | --- | --- | --- |
 * | yes | any | any | join it: as a voter if it names this node on this very disk, else as an observer |
 * | no | no | any | wait for those who did not answer |
 * | no | yes | yes | create the cluster |
 * | no | yes | no | wait for the lowest to create it |
 *
 * A node whose disk was wiped therefore never votes as though it remembered its votes: its directory id is a
 * new one. When two nodes start at the same time, only one of them creates the cluster.
 */
export function decideBootstrap(
  self: ReplicaKey,
  voterIds: readonly number[],
  answers: ReadonlyMap<number, PeerResponse>,
): BootstrapDecision {
  const clusters = [...answers.values()].flatMap((answer) => answer.cluster ?? []);
  const [membership] = clusters;
  if (membership) {
    const other = clusters.find((cluster) => cluster.clusterId !== membership.clusterId);
    if (!other) return { kind: 'join', membership };
    throw new RaftError(
      'FOREIGN_CLUSTER',
      `the configured voters belong to different clusters, ${membership.clusterId} and ${other.clusterId}`,
    );
  }
  const silent = voterIds.filter((id) => id !== self.id && !answers.has(id));
  if (silent.length > 0) {
    return {
      kind: 'wait',
      reason: `waiting for voter ${silent.join(', ')} to answer before the cluster is created`,
    };
  }
  const lowest = Math.min(...voterIds);
  if (lowest !== self.id)
    return { kind: 'wait', reason: `waiting for voter ${lowest} to create the cluster` };
  const voters = voterIds.map((id) => ({
    id,
    directoryId: answers.get(id)?.directoryId ?? self.directoryId,
  }));
  return { kind: 'create', voters };
}

export interface BootstrapOptions {
  readonly self: ReplicaKey;
  readonly voters: readonly ConfiguredVoter[];
  /** Create a cluster of this one voter without asking anybody. */
  readonly alone: boolean;
  /** The newest version of the catalogue that this node can read. */
  readonly catalogueVersion: number;
  readonly timers: Timers;
  readonly random: Random;
  readonly logger: Logger;
  send(toId: number, api: typeof QuorumHello, body: RequestOf<typeof QuorumHello>): Promise<unknown>;
}

const PROBE_DELAY_MS_MIN = 50;
const PROBE_DELAY_MS_MAX = 1000;
/** At most this many different reasons for waiting are logged. */
const TOLD_MAX = 100;

/** Handles the first start of a blank node: asks the configured voters until it is clear what to do. */
export class Bootstrap {
  readonly #options: BootstrapOptions;
  readonly #answers = new Map<number, PeerResponse>();
  /** The reason why a voter has not answered, by the id of the voter. */
  readonly #failures = new Map<number, string>();
  readonly #told = new Set<string>();
  #blockedOn: string | undefined;
  #stopped = false;
  #isTooOld = false;
  #timer: Timer | undefined;
  #wake: (() => void) | undefined;

  constructor(options: BootstrapOptions) {
    this.#options = options;
  }

  /** The reason why this node does not take part yet. */
  get blockedOn(): string | undefined {
    return this.#blockedOn;
  }

  /** Resolves with the node's cluster. Throws RaftError (FOREIGN_CLUSTER, CATALOGUE_TOO_OLD, STOPPED). */
  async run(): Promise<Membership> {
    const { self, voters: configured, alone, logger, random } = this.#options;
    const voterIds = configured.map(({ id }) => id);
    if (alone) return this.#create([self]);
    const { catalogueVersion } = this.#options;
    for (let delayMs = PROBE_DELAY_MS_MIN; ; delayMs = Math.min(2 * delayMs, PROBE_DELAY_MS_MAX)) {
      await Promise.all(voterIds.filter((id) => id !== self.id).map((id) => this.#probe(id)));
      if (this.#stopped) throw new RaftError('STOPPED', 'stopped before the node knew its cluster');
      if (this.#isTooOld) throw tooOld(catalogueVersion);
      const decision = decideBootstrap(self, voterIds, this.#answers);
      if (decision.kind === 'create') return this.#create(decision.voters);
      if (decision.kind === 'join') {
        const { clusterId, voters } = decision.membership;
        const isVoter = voters.some((voter) => isSame(voter, self));
        logger.info({ clusterId, isVoter }, 'Joining the cluster that a peer knows');
        return decision.membership;
      }
      this.#wait(decision.reason);
      await this.#sleep(delayMs * (0.5 + random.float() / 2));
    }
  }

  #wait(decided: string): void {
    const failures = this.#options.voters.flatMap(({ id }) => {
      const failure = this.#failures.get(id);
      return failure === undefined ? [] : `voter ${id}: ${failure}`;
    });
    const reason = failures.length === 0 ? decided : `${decided} (${failures.join('; ')})`;
    this.#blockedOn = reason;
    // Each reason is logged once, since two may alternate: a machine that is up without its node refuses the
    // connection, and one that is down stays silent.
    if (this.#told.has(reason) || this.#told.size >= TOLD_MAX) return;
    this.#told.add(reason);
    this.#options.logger.info({ reason }, 'Not part of a cluster yet');
  }

  /** Asks the voters again at once, because a peer that belongs to a cluster has called this node. */
  nudge(): void {
    this.#wake?.();
  }

  /** A peer asks this node. One that had not answered here is up by now. */
  greetedBy(id: number): void {
    if (!this.#answers.has(id)) this.nudge();
  }

  stop(): void {
    this.#stopped = true;
    this.nudge();
  }

  /** The first voter set holds the addresses, for nodes that join after the configuration has changed. */
  #create(founders: readonly ReplicaKey[]): Membership {
    const voters = founders.map((founder): Voter => {
      const { host, port } = this.#options.voters.find(({ id }) => id === founder.id) ?? {};
      return host === undefined || port === undefined ? founder : { ...founder, endpoint: { host, port } };
    });
    const clusterId = uuidFrom(this.#options.random.bytes(16));
    this.#options.logger.info(
      { clusterId, voters },
      'Creating a new cluster: every configured voter is blank',
    );
    return { clusterId, voters, isCreator: true };
  }

  /** Asks one voter. Its older answer no longer counts: it may have another disk by now. */
  async #probe(id: number): Promise<void> {
    const { self } = this.#options;
    this.#answers.delete(id);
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
        this.#failures.set(id, `node ${nodeId} is there`);
        return;
      }
      const cluster = clusterId === null ? undefined : { clusterId, voters: voters.map(voterFromWire) };
      this.#answers.set(id, { directoryId, cluster });
    } catch (error) {
      this.#failures.set(id, asError(error).message);
    }
  }

  #sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = () => {
        if (this.#timer) this.#options.timers.clear(this.#timer);
        this.#wake = undefined;
        resolve();
      };
      this.#timer = this.#options.timers.set(delayMs, this.#wake);
    });
  }
}
