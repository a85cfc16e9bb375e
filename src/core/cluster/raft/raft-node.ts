import { assert } from '../../platform/assert.ts';
import type { Erasure } from '../../platform/erasure.ts';
import { silentMeter } from '../../platform/metrics/silent-meter.ts';
import type { Platform } from '../../platform/ports.ts';
import { Pause } from '../../platform/time/pause.ts';
import type { AnyApi, RequestOf, ResponseOf } from '../../protocol/api.ts';
import { uuidFrom } from '../../protocol/bytes/uuid.ts';
import { ERROR_CODE, type ErrorName, KafkaError } from '../../protocol/errors/errors.ts';
import { QuorumHello } from '../../protocol/messages/quorum-hello.ts';
import { Vote } from '../../protocol/messages/vote.ts';
import { OLDEST_PROTOCOL_VERSION, PROTOCOL_VERSION } from '../../protocol/protocol-version.ts';
import type { Complete } from '../../protocol/schema.ts';
import { Bootstrap, type ConfiguredVoter, type Membership } from './bootstrap.ts';
import { RaftCore, type RaftStart } from './core.ts';
import { describeQuorum, type QuorumDescription } from './describe.ts';
import { RaftDriver, type StateMachine } from './driver.ts';
import { RaftError, tooOld } from './errors.ts';
import { checkNotSuperseded, GenerationFence } from './generation-fence.ts';
import { HistoryEraser } from './history-eraser.ts';
import { LogMarks } from './log-marks.ts';
import { sampleQuorum } from './metrics.ts';
import { parseQuorumId } from './quorum-id.ts';
import { RejectedPeers } from './rejected-peers.ts';
import { DEFAULT_STORAGE_LIMITS, RaftStorage, type RaftStorageLimits, type Recovered } from './storage.ts';
import { TwinDetector, TwinWait } from './twins.ts';
import {
  DEFAULT_RAFT_LIMITS,
  type Endpoint,
  isSame,
  type RaftLimits,
  type ReplicaKey,
  type Request,
  type Response,
  type Role,
  type Voter,
  type VoterChange,
} from './types.ts';
import { VoterAdmin } from './voter-admin.ts';
import {
  reportedVoters,
  requestFromWire,
  responseFromWire,
  responseToWire,
  type TargetedBody,
  toWire,
  voterToWire,
} from './wire.ts';

export type { StateMachine } from './driver.ts';

export interface RaftNodeLimits extends RaftLimits, RaftStorageLimits {
  /**
   * A snapshot is due when `snapshotEntries` entries or `snapshotBytes` bytes have been applied since the
   * last one.
   */
  readonly snapshotEntries: number;
  readonly snapshotBytes: number;
  readonly proposalBytesMax: number;
  /** The maximum number of uncommitted proposals. */
  readonly proposalsPendingMax: number;
}

export const DEFAULT_RAFT_NODE_LIMITS: RaftNodeLimits = {
  ...DEFAULT_RAFT_LIMITS,
  ...DEFAULT_STORAGE_LIMITS,
  snapshotEntries: 20_000,
  snapshotBytes: 16 * 1024 * 1024,
  proposalBytesMax: 4 * 1024 * 1024,
  proposalsPendingMax: 10_000,
};

export interface RaftNodeOptions {
  readonly nodeId: number;
  readonly directoryId: string;
  /**
   * The configured voters, used to bootstrap the cluster and discover the leader. The actual voter set is in
   * the log.
   */
  readonly voters: readonly ConfiguredVoter[];
  readonly platform: Pick<Platform, 'clock' | 'timers' | 'random' | 'disk' | 'logger' | 'meter' | 'crash'>;
  /** A dedicated directory for the log and its snapshots. */
  readonly dir: string;
  readonly stateMachine: StateMachine;
  readonly limits?: Partial<RaftNodeLimits>;
  /** The deadline by which superseded entries and snapshots leave the disk. */
  readonly erasure?: Erasure | undefined;
  /**
   * If true, a node with an empty directory creates a cluster with itself as the only voter, without
   * contacting any peer.
   */
  readonly bootstrapAlone?: boolean;
  /**
   * The expected cluster id, if known. Startup then fails if the directory belongs to another cluster. If the
   * directory is empty, the node copies the log from the other voters, and does not vote until it has caught up.
   */
  readonly clusterId?: string | undefined;
  /** Returns this node's advertised address, once it is known. */
  readonly endpoint?: () => Endpoint | undefined;
  /** Called when a node of this cluster announces its address while looking for the leader. */
  readonly onAnnounced?: (id: number, endpoint: Endpoint) => void;
  /**
   * Called with the voters and addresses from a peer's `QuorumHello` (leader discovery) response, which may
   * include a leader unknown to this node.
   */
  readonly onVotersReported?: (voters: readonly Voter[]) => void;
  /** Called when a request for node `id` has reached a waiting twin, so that its next address is tried. */
  readonly onWrongAddress?: (id: number) => void;
  /** Called with the log that was found on disk. The node applies and sends nothing before the promise resolves. */
  readonly onRecovered?: (log: {
    readonly voters: readonly Voter[];
    readonly lastIndex: number;
  }) => Promise<void>;
  /** The highest protocol version that this node supports. Defaults to `PROTOCOL_VERSION`. */
  readonly catalogueVersion?: number;
  /** Called when the role, leader, epoch, voter set or `canPropose` changes. */
  readonly onChange?: () => void;
  /** Sends a request to another node. The implementation must reject after a timeout. */
  send(toId: number, api: AnyApi, body: unknown): Promise<unknown>;
}

/**
 * The longest time that a bootstrapping node holds an incoming Raft request while it joins the cluster. The
 * time allows for the few disk writes that joining requires.
 */
const JOIN_MS_MAX = 200;

/** The error with which a second process of a voter rejects requests while it waits. */
const WAITING_TWIN = 'FENCED_INSTANCE_ID';

/** One replica of the metadata log. This class is the public interface of `raft/`. */
export class RaftNode {
  readonly #options: RaftNodeOptions;
  readonly #limits: RaftNodeLimits;
  readonly #self: ReplicaKey;
  /** Tells this process from others that run on this data directory or on a copy of it. */
  readonly #incarnationId: string;
  readonly #marks: LogMarks;
  readonly #twins: TwinDetector;
  readonly #twinWait: TwinWait;
  #storage: RaftStorage | undefined;
  #bootstrap: Bootstrap | undefined;
  #clusterId: string | undefined;
  #quorumId: string | undefined;
  #fence: GenerationFence | undefined;
  #core: RaftCore | undefined;
  #driver: RaftDriver | undefined;
  #eraser: HistoryEraser | undefined;
  #voterAdmin: VoterAdmin | undefined;
  readonly #rejectedPeers: RejectedPeers;
  /** Holds incoming requests until the bootstrap is complete. */
  readonly #joining: Pause;
  #isStopping = false;
  /** True once this node belongs to a cluster, even if that is not on disk yet. */
  #hasCluster = false;
  /** True if this node created the cluster during the current startup. */
  #isCreator = false;
  #onSteppedDown: (() => void) | undefined;

  constructor(options: RaftNodeOptions) {
    this.#options = options;
    this.#limits = { ...DEFAULT_RAFT_NODE_LIMITS, ...options.limits };
    this.#rejectedPeers = new RejectedPeers(options.platform);
    this.#joining = new Pause(options.platform);
    this.#self = { id: options.nodeId, directoryId: options.directoryId };
    const { platform, dir } = options;
    this.#incarnationId = uuidFrom(platform.random.bytes(16));
    this.#marks = new LogMarks(dir, platform);
    const { electionTimeoutMs } = this.#limits;
    this.#twins = new TwinDetector({
      timers: platform.timers,
      holdMsMax: electionTimeoutMs,
      probe: (id) => this.#sayHello(id, ''),
    });
    this.#twinWait = new TwinWait({
      self: this.#self,
      platform,
      intervalMs: electionTimeoutMs / 2,
      voterIds: () => (this.isVoter ? this.voters.map(({ id }) => id) : []),
      hasLeader: () => this.leaderId !== undefined,
      greet: (id) => this.#sayHello(id, this.#incarnationId),
    });
    options.platform.meter?.onScrape((sample) => sampleQuorum(this, this.#self.id, sample));
  }

  get role(): Role {
    return this.#core?.state.role ?? 'unattached';
  }
  get leaderId(): number | undefined {
    return this.#core?.state.leaderId;
  }

  /** The last leader other than this node, and the monotonic time of the last contact with it. */
  get lastLeader(): { readonly id: number; readonly contactMs: number } | undefined {
    return this.#core?.state.lastLeader;
  }
  get epoch(): number {
    return this.#core?.state.epoch ?? 0;
  }
  get commitIndex(): number {
    return this.#core?.state.commitIndex ?? 0;
  }
  /** The last entry that the state machine has applied. */
  get appliedIndex(): number {
    return this.#driver?.appliedIndex ?? 0;
  }
  get clusterId(): string | undefined {
    return this.#clusterId;
  }
  /** The id by which the nodes of this quorum recognize each other. See `quorum-id.ts`. */
  get quorumId(): string | undefined {
    return this.#quorumId;
  }
  /** The voters according to this node's log. Empty until it has joined a cluster. */
  get voters(): readonly Voter[] {
    return this.#core?.state.voters ?? [];
  }
  /**
   * The voters that were removed because their disks were wiped. Each keeps a reserved slot until its node is
   * added back with its new directory id.
   */
  get vacantSlots(): readonly Voter[] {
    return this.#core?.state.log.voterSet.vacant ?? [];
  }
  /** True if this node is a voter. False until it has joined a cluster. */
  get isVoter(): boolean {
    return this.#core?.state.isVoter ?? false;
  }
  /**
   * True while this node is waiting to become a voter, for example after its disk was wiped: the voter set
   * lists or reserves its node id, but its current directory id is not in the committed set.
   */
  get awaitsVote(): boolean {
    return this.#core?.state.awaitsVote ?? false;
  }
  get #protocolVersion(): number {
    return this.#options.catalogueVersion ?? PROTOCOL_VERSION;
  }
  /** The cluster's feature level according to the entries applied on this node. */
  get #featureLevel(): number {
    return this.#core?.state.featureLevel ?? OLDEST_PROTOCOL_VERSION;
  }
  /** True while `propose` is allowed. */
  get canPropose(): boolean {
    return !this.#isStopping && !this.#fence?.isSuperseded && (this.#core?.canPropose ?? false);
  }

  /**
   * The reason why this node is not part of its cluster yet, or undefined. It may be bootstrapping, be a second
   * process of a voter, or have created a cluster of its own by mistake.
   */
  bootstrapBlocked(): string | undefined {
    return this.#bootstrap?.blockedOn ?? this.#twinWait.reason ?? this.#rejectedPeers.secondCluster;
  }

  /** Describes the quorum as this node sees it. Only the leader knows each replica's progress. */
  describe(): QuorumDescription | undefined {
    return this.#core && describeQuorum(this.#core.state, this.#options.platform.clock.monotonicMs());
  }

  /**
   * Recovers the log and joins the quorum. On the first startup it resolves only after the bootstrap, during
   * which `handle` already works.
   * @throws RaftError if an operator must intervene, or if `stop` is called during startup
   */
  async start(): Promise<void> {
    const { platform, dir, clusterId } = this.#options;
    const { disk, logger } = platform;
    const crash = (error: Error): never => platform.crash(error);
    const featureLevel = () => this.#options.stateMachine.featureLevel();
    const { storage, recovered } = await RaftStorage.open({
      disk,
      dir,
      logger,
      limits: this.#limits,
      featureLevel,
      crash,
    });
    this.#storage = storage;
    this.#hasCluster = recovered !== undefined || clusterId !== undefined;
    if (!recovered) {
      if (clusterId !== undefined) await this.#prepareRejoin(clusterId);
      this.#begin(storage, await this.#join(storage));
      return;
    }
    await checkNotSuperseded(disk, dir);
    if (clusterId !== undefined && parseQuorumId(recovered.header.clusterId).clusterId !== clusterId) {
      throw new RaftError(
        'FOREIGN_CLUSTER',
        `${dir} holds cluster ${recovered.header.clusterId}, not ${clusterId}`,
      );
    }
    await this.#marks.read();
    await this.#reportRecovered(recovered);
    this.#begin(storage, recovered);
  }

  /** @throws RaftError RAFT_STATE_MISSING if the lost log cannot be copied from another node */
  async #prepareRejoin(clusterId: string): Promise<void> {
    const { platform, dir, voters } = this.#options;
    if (await platform.disk.exists(`${dir}.new`))
      throw this.#missingLog('"odradek quorum recover" was interrupted; run it again');
    if (voters.every(({ id }) => id === this.#self.id))
      throw this.#missingLog('"voters" in its config lists no other node');
    platform.logger.error(
      { clusterId, dir },
      'The metadata log is missing: copying it from the other voters, and not voting until it has caught up',
    );
  }

  /** @throws RaftError unless this node, which has lost its log, can catch up with the cluster that it found */
  #checkRejoin(found: Membership): void {
    const { clusterId, generation } = parseQuorumId(found.clusterId);
    if (clusterId !== this.#options.clusterId) {
      throw new RaftError(
        'FOREIGN_CLUSTER',
        `the configured voters belong to cluster ${clusterId}, not ${this.#options.clusterId}`,
      );
    }
    const isVoter = found.voters.some((voter) => isSame(voter, this.#self));
    if (isVoter && found.voters.length <= 2) throw this.#missingLog('the other voters are not a majority');
    // The node's partition logs may date from before the recovery, which only `quorum recover --join` reconciles.
    if (!isVoter && generation > 0)
      throw this.#missingLog('the quorum was recovered; start with an empty data directory');
  }

  #missingLog(obstacle: string): RaftError {
    const { clusterId, dir } = this.#options;
    return new RaftError(
      'RAFT_STATE_MISSING',
      `this node belongs to cluster ${clusterId}, but ${dir} is empty, and ${obstacle}`,
    );
  }

  async #reportRecovered({ header, entries }: Recovered): Promise<void> {
    const { voters, vacant } = entries.findLast(({ voterSet }) => voterSet)?.voterSet ?? header.voterSet;
    await this.#options.onRecovered?.({
      voters: [...voters, ...vacant],
      lastIndex: header.index + entries.length,
    });
  }

  async #join(storage: RaftStorage): Promise<Recovered> {
    const { platform, voters, bootstrapAlone = false } = this.#options;
    const { timers, random, logger } = platform;
    const isRejoining = this.#options.clusterId !== undefined;
    this.#bootstrap = new Bootstrap({
      self: this.#self,
      voters,
      alone: bootstrapAlone,
      isRejoining,
      catalogueVersion: this.#protocolVersion,
      timers,
      random,
      logger,
      send: (toId, api, body) => this.#options.send(toId, api, body),
    });
    if (this.#isStopping) this.#bootstrap.stop();
    const membership = await this.#bootstrap.run();
    const { clusterId, voters: members, isCreator = false } = membership;
    if (isRejoining) {
      this.#checkRejoin(membership);
      await this.#marks.markLost();
    }
    this.#isCreator = isCreator;
    // Set the flag before the disk write. If this node responded to a bootstrap probe with "no cluster"
    // during the write, the probing peer might create a second cluster.
    this.#hasCluster = true;
    const recovered = await storage.initialize(clusterId, members);
    this.#bootstrap = undefined;
    return recovered;
  }

  #begin(storage: RaftStorage, { header, data, hardState, entries }: Recovered): void {
    if (this.#isStopping) throw new RaftError('STOPPED', 'stopped before startup was complete');
    const { platform, stateMachine } = this.#options;
    if (header.index > 0) stateMachine.restore(header.index, data);
    stateMachine.check(entries);
    const trust = this.#marks.isLost ? 'lost' : 'unconfirmed';
    const start: RaftStart = {
      self: this.#self,
      // The directory id can be empty, because leader discovery (`QuorumHello`) addresses peers by node id
      // only.
      seeds: this.#options.voters.map(({ id }) => ({ id, directoryId: '' })),
      hardState,
      snapshot: header,
      entries,
      limits: this.#limits,
      featureLevel: stateMachine.featureLevel(),
      randomSeed: Math.floor(platform.random.float() * 2 ** 32),
      isCreator: this.#isCreator,
      trust,
      committed: this.#marks.committed,
    };
    const core = new RaftCore(start, platform.clock.monotonicMs());
    const { isVoter, log } = core.state;
    platform.logger.info(
      { isVoter, epoch: hardState.epoch, snapshotIndex: header.index, lastIndex: log.lastIndex },
      'Opened the metadata log',
    );
    if (!isVoter && core.state.voters.some(({ id }) => id === this.#self.id)) {
      platform.logger.warn(
        { directoryId: this.#self.directoryId, voters: core.state.voters },
        'This node is a voter under a different directory id, so it runs as an observer and the quorum is one voter short',
      );
    }
    this.#quorumId = header.clusterId;
    this.#clusterId = parseQuorumId(header.clusterId).clusterId;
    this.#fence = this.#createFence(header.clusterId);
    this.#core = core;
    this.#voterAdmin = new VoterAdmin({ core, platform, input: (input) => this.#driver?.input(input) });
    this.#driver = new RaftDriver({
      core,
      storage,
      stateMachine,
      platform,
      meter: platform.meter ?? silentMeter,
      applied: header,
      snapshotEntries: this.#limits.snapshotEntries,
      snapshotBytes: this.#limits.snapshotBytes,
      onChange: () => this.#onChange(),
      onStep: () => this.#marks.update(core.state),
      onConflict: (error) => this.#marks.exitAsDiverged(error),
      request: (to, request) => this.#request(to, request),
    });
    const { erasure } = this.#options;
    if (erasure && !this.#isStopping)
      this.#eraser = new HistoryEraser({ erasure, platform, core, driver: this.#driver, storage });
    this.#joining.end();
    // The voters of a new cluster have just been probed, and no copy of them can exist yet.
    if (!this.#isCreator) void this.#twinWait.check();
  }

  #createFence(quorumId: string): GenerationFence {
    const { nodeId, dir, platform } = this.#options;
    return new GenerationFence({
      quorumId,
      dir,
      platform,
      absentVoters: () => this.vacantSlots.map(({ id }) => id).filter((id) => id !== nodeId),
      exchangeIds: async (id) => (await this.#sayHello(id, '')).clusterId,
    });
  }

  /** Exchanges identities with a peer. With an incarnation id, the peer also checks that this process is no twin. */
  async #sayHello(id: number, incarnationId: string): Promise<ResponseOf<typeof QuorumHello>> {
    const hello: RequestOf<typeof QuorumHello> = {
      clusterId: this.quorumId ?? null,
      nodeId: this.#self.id,
      directoryId: this.#self.directoryId,
      observe: false,
      lastIndex: 0,
      catalogueVersion: this.#protocolVersion,
      incarnationId,
    };
    const response = (await this.#options.send(id, QuorumHello, hello)) as ResponseOf<typeof QuorumHello>;
    if (response.errorCode === ERROR_CODE[WAITING_TWIN]) this.#options.onWrongAddress?.(id);
    this.#twins.onReached(id, response);
    return response;
  }

  /** Stops the node after transferring leadership, if it is the leader, and completing in-flight writes. */
  async stop(): Promise<void> {
    this.#bootstrap?.stop();
    if (this.role === 'leader') {
      const steppedDown = new Promise<void>((resolve) => {
        this.#onSteppedDown = resolve;
      });
      this.#driver?.input({ kind: 'resign' });
      await steppedDown;
    }
    this.#isStopping = true;
    this.#fence?.stop();
    this.#eraser?.stop();
    this.#twinWait.stop();
    await (this.#driver?.stop() ?? this.#storage?.close());
    await this.#marks.close(this.#core?.state);
  }

  /**
   * Appends an entry and returns its index. The state machine sees the entry once it is committed, which may
   * never happen if leadership is lost.
   */
  propose(payload: Uint8Array): number {
    const core = this.#core;
    if (!core || !this.canPropose) throw new KafkaError('NOT_CONTROLLER');
    assert(payload.length > 0, 'only the no-op of an epoch has an empty payload');
    if (payload.length > this.#limits.proposalBytesMax) {
      const limit = `proposalBytesMax is ${this.#limits.proposalBytesMax}`;
      throw new KafkaError(
        'RECORD_LIST_TOO_LARGE',
        `the metadata change has ${payload.length} bytes, but ${limit}`,
      );
    }
    if (core.state.log.lastIndex - core.state.commitIndex >= this.#limits.proposalsPendingMax) {
      throw new KafkaError(
        'THROTTLING_QUOTA_EXCEEDED',
        'too many metadata changes are waiting to be committed; retry later',
      );
    }
    const index = core.state.log.lastIndex + 1;
    this.#driver?.input({ kind: 'propose', payload });
    return index;
  }

  /**
   * Resolves if this node was still the leader at the time of the call.
   * @throws KafkaError NOT_CONTROLLER otherwise
   */
  async confirmLeadership(isUrgent = false): Promise<void> {
    if (!(await this.#driver?.confirm(isUrgent))) throw new KafkaError('NOT_CONTROLLER');
  }

  /**
   * Adds or removes a voter, or changes its address. Must be called on the leader. Resolves once the change
   * is committed.
   * @throws KafkaError NOT_CONTROLLER, UNSUPPORTED_VERSION, DUPLICATE_VOTER, VOTER_NOT_FOUND, INVALID_REQUEST
   * or REQUEST_TIMED_OUT
   */
  async changeVoters(change: VoterChange, timeoutMs: number): Promise<void> {
    if (!this.#voterAdmin || this.#isStopping) throw new KafkaError('NOT_CONTROLLER');
    await this.#voterAdmin.change(change, timeoutMs);
  }

  /** Hands the leadership to another voter. Does nothing unless this node is the leader. */
  resign(reason: string): void {
    this.#driver?.input({ kind: 'resign', reason });
  }

  /**
   * Reports that node `id` refuses connections. If it was the leader, an election starts without waiting for
   * the election timeout.
   */
  peerUnreachable(id: number): void {
    this.#driver?.input({ kind: 'unreachable', id });
  }

  /**
   * Handles a request for one of the `RAFT_APIS`.
   * @throws KafkaError if the request is addressed to another replica or this node is not ready
   */
  async handle(api: AnyApi, body: unknown): Promise<unknown> {
    if (api.key === QuorumHello.key) return this.#onHello(body as Complete<RequestOf<typeof QuorumHello>>);
    // This node is still looking for a cluster to join, and a Raft request shows that one exists. Probe the
    // peers now, and hold the request briefly while joining. Rejecting it would delay the sender until its
    // next retry.
    if (this.#bootstrap) {
      this.#bootstrap.probeNow();
      if (!this.#joining.over) this.#joining.extend(JOIN_MS_MAX);
      await this.#joining.over;
    }
    const rejection = this.#reject(body as TargetedBody);
    if (rejection) throw new KafkaError(rejection);
    if (api.key === Vote.key) {
      const { candidateId, candidateDirectoryId, incarnationId } = body as RequestOf<typeof Vote>;
      if (await this.#isTwin({ id: candidateId, directoryId: candidateDirectoryId }, incarnationId))
        throw new KafkaError('DUPLICATE_BROKER_REGISTRATION');
    }
    const response = await this.#dispatch(api, body);
    if (!response) throw new KafkaError('BROKER_NOT_AVAILABLE');
    return responseToWire(response);
  }

  async #isTwin(sender: ReplicaKey, incarnationId: string | undefined): Promise<boolean> {
    if (!incarnationId || !this.#driver || !(await this.#twins.isTwin(sender, incarnationId))) return false;
    this.#rejectedPeers.twin(sender.id, incarnationId);
    return true;
  }

  async #dispatch(api: AnyApi, body: unknown): Promise<Response | undefined> {
    if (!this.#core) return undefined;
    const { from, request } = requestFromWire(api, body, this.#core.state.log.voterSet);
    return await this.#driver?.handleRequest(from, request);
  }

  /**
   * Returns an error code if this node is not ready, or if the request is for another cluster id, node id or
   * directory id.
   */
  #reject(target: TargetedBody): ErrorName | undefined {
    if (!this.#driver || this.#isStopping || this.#fence?.isSuperseded) return 'BROKER_NOT_AVAILABLE';
    if (target.clusterId !== this.quorumId) {
      this.#rejectedPeers.foreign(this.quorumId, target.clusterId);
      this.#fence?.observe(target.clusterId);
      const isAlone = this.isVoter && this.voters.length === 1;
      const foreignId = parseQuorumId(target.clusterId).clusterId;
      if (isAlone && target.voterId === this.#self.id && foreignId !== this.clusterId)
        this.#rejectedPeers.claimedBy(foreignId, this.clusterId);
      return 'INCONSISTENT_CLUSTER_ID';
    }
    if (this.#twinWait.reason !== undefined) return WAITING_TWIN;
    const isAddressedToSelf =
      target.voterId === this.#self.id && target.voterDirectoryId === this.#self.directoryId;
    return isAddressedToSelf ? undefined : 'INVALID_VOTER_KEY';
  }

  async #onHello(body: Complete<RequestOf<typeof QuorumHello>>): Promise<ResponseOf<typeof QuorumHello>> {
    const { nodeId, directoryId, clusterId, observe, lastIndex, host, port, catalogueVersion } = body;
    this.#bootstrap?.onProbeFrom(nodeId);
    let error: ErrorName = 'NONE';
    const isReady = this.#driver !== undefined || (this.#storage !== undefined && !this.#hasCluster);
    if (!isReady || this.#isStopping) error = 'BROKER_NOT_AVAILABLE';
    else if (clusterId !== null && this.quorumId !== undefined && clusterId !== this.quorumId) {
      this.#rejectedPeers.foreign(this.quorumId, clusterId);
      this.#fence?.observe(clusterId);
      error = 'INCONSISTENT_CLUSTER_ID';
    } else if (this.#featureLevel > catalogueVersion) {
      this.#rejectedPeers.tooOld(nodeId, catalogueVersion, this.#featureLevel);
      error = 'UNSUPPORTED_VERSION';
    } else if (this.#twinWait.reason !== undefined) error = WAITING_TWIN;
    else if (await this.#isTwin({ id: nodeId, directoryId }, body.incarnationId)) {
      // An observer's twin learns the leader, which rejects its registration as a broker.
      if (this.#core?.state.isVoterKey({ id: nodeId, directoryId })) error = 'DUPLICATE_BROKER_REGISTRATION';
    } else if (observe && clusterId !== null) {
      if (port > 0) this.#options.onAnnounced?.(nodeId, { host, port });
      await this.#driver?.handleRequest({ id: nodeId, directoryId }, { type: 'hello', lastIndex });
    }
    return {
      errorCode: ERROR_CODE[error],
      nodeId: this.#self.id,
      directoryId: this.#self.directoryId,
      clusterId: this.quorumId ?? null,
      voters: this.voters.map(voterToWire),
      leaderId: this.leaderId ?? -1,
      epoch: this.epoch,
      incarnationId: this.#incarnationId,
    };
  }

  async #request(to: ReplicaKey, request: Request): Promise<Response | undefined> {
    if (this.#twinWait.reason !== undefined) return undefined;
    const { api, body } = toWire(request, to, {
      clusterId: this.quorumId ?? '',
      self: { ...this.#self, endpoint: this.#options.endpoint?.() },
      incarnationId: this.#incarnationId,
      catalogueVersion: this.#protocolVersion,
      featureLevel: this.#featureLevel,
    });
    const wire = await this.#options.send(to.id, api, body);
    const { errorCode } = wire as { readonly errorCode: number };
    if (errorCode === ERROR_CODE.UNSUPPORTED_VERSION)
      this.#options.platform.crash(tooOld(this.#protocolVersion));
    if (errorCode === ERROR_CODE.INCONSISTENT_CLUSTER_ID) {
      this.#rejectedPeers.foreign(this.quorumId, `that of node ${to.id}`);
      void this.#fence?.probe(to.id);
    }
    if (errorCode === ERROR_CODE.DUPLICATE_BROKER_REGISTRATION) void this.#twinWait.check();
    if (errorCode === ERROR_CODE[WAITING_TWIN]) this.#options.onWrongAddress?.(to.id);
    if (errorCode !== ERROR_CODE.NONE) return undefined;
    if (request.type === 'hello') this.#options.onVotersReported?.(reportedVoters(wire));
    return responseFromWire(request, wire);
  }

  #onChange(): void {
    if (this.role !== 'leader') this.#onSteppedDown?.();
    this.#options.onChange?.();
  }
}
