/**
 * The server layer assembles a node from the lower layers: the metadata log and its image, the controller and
 * the coordinators (active on the quorum leader), the partition replicas, and the listeners. Start reading
 * here; `real-platform.ts` adds the parts that a real process needs.
 */

import type { Controller } from '../cluster/controller/controller.ts';
import type { GroupCoordinator } from '../cluster/coordinator/coordinator.ts';
import type { TransactionCoordinator } from '../cluster/coordinator/transactions/coordinator.ts';
import type { MetadataImage } from '../cluster/metadata/image.ts';
import { isOutOfTouch } from '../cluster/metadata/sections/brokers.ts';
import { RaftNode } from '../cluster/raft/raft-node.ts';
import { timedDisk } from '../platform/disk/timed-disk.ts';
import type { Erasure } from '../platform/erasure.ts';
import { type LoggerName, LogLevels } from '../platform/logging/log-levels.ts';
import type { Listener, Logger, Platform, Sample } from '../platform/ports.ts';
import { uuidFrom } from '../protocol/bytes/uuid.ts';
import { DescribeQuorum } from '../protocol/messages/describe-quorum.ts';
import { ListOffsets } from '../protocol/messages/list-offsets.ts';
import { ReadClock } from '../protocol/messages/read-clock.ts';
import { WriteTxnMarkers } from '../protocol/messages/write-txn-markers.ts';
import type { LogDirectory } from '../storage/log/log-directory.ts';
import type { ReplicaManager } from '../storage/replication/replica-manager.ts';
import type { Tiering } from '../storage/tiering/tiering.ts';
import { HttpRouter } from '../transport/http/http-router.ts';
import type { HttpListenOptions, RpcServer } from '../transport/rpc/rpc-server.ts';
import { AccessControl } from './apis/auth/access-control.ts';
import { HttpAccess } from './apis/auth/http-access.ts';
import { ClientThrottle } from './apis/client-quotas/throttle.ts';
import type { BrokerContext, FeatureContext } from './apis/context.ts';
import { MetadataCatchUp } from './apis/metadata-catch-up.ts';
import { HangingTransactions } from './apis/transactions/hanging-transactions.ts';
import { brokerContext } from './broker-context.ts';
import { auditModeOf, type NodeConfig } from './config/config.ts';
import { PlaceholderSecret } from './config/placeholder-secret.ts';
import { authorizationOptions, isolatedSessionMsOf, nodeAuthentication } from './config/security-settings.ts';
import { type Assembly, type Attached, type Feature, type NodeParts, servedApis } from './feature.ts';
import { DiskHealth } from './health/disk-health.ts';
import { PeerProber } from './health/peer-prober.ts';
import { type Health, healthRoutes } from './health/routes.ts';
import { apiServer } from './listeners/api-server.ts';
import { httpHandler, type ListenerHttpHandler } from './listeners/http-api.ts';
import { addressesIn, Listeners } from './listeners/listeners.ts';
import { ActiveController } from './membership/active-controller.ts';
import { AgreedSettings } from './membership/agreed-settings.ts';
import type { BrokerLifecycle } from './membership/broker-lifecycle.ts';
import { createLifecycle } from './membership/broker-reports.ts';
import { type Identity, loadIdentity, makeDataDirectory } from './membership/identity.ts';
import { IsolationWatch } from './membership/isolation-watch.ts';
import { LogRuns } from './membership/log-runs.ts';
import { MetadataStore } from './membership/metadata-store.ts';
import { quorumLimits } from './membership/quorum.ts';
import { StoredAddresses } from './membership/relocation.ts';
import { StoredIdentity } from './membership/stored-identity.ts';
import { checkConfiguredVoters, VoterAddresses } from './membership/voter-addresses.ts';
import { metricsRoutes, SERVER_METRICS, sampleGroupLag } from './metrics.ts';
import type { NodeService } from './node-service.ts';
import { ErasureMonitor } from './partitions/erasure.ts';
import { FullFollowers } from './partitions/full-followers.ts';
import { cleanerTuningIn, type LogHolds, openLogs, overduePartitions } from './partitions/logs.ts';
import { ReplicaRoles } from './partitions/replica-roles.ts';
import { createReplicas } from './partitions/replicas.ts';
import { createTiering } from './partitions/tiering.ts';
import { ControllerLink } from './peers/controller-link.ts';
import { NodeSender } from './peers/node-sender.ts';
import { Peers } from './peers/peers.ts';
import { previousLogEraser } from './quorum-recovery/previous-log.ts';
import { ClockExchange } from './time/clock-exchange.ts';
import { ClusterClock } from './time/cluster-clock.ts';
import { readStoredTime, storeTime } from './time/stored-time.ts';

const PEER_TIMEOUT_MS = 3000;
const UUID_BYTES = 16;

/** A platform whose `logger` is the root logger of its `logLevels`. */
export type NodePlatform = Platform & { readonly logLevels: LogLevels };
type ClockedPlatform = NodePlatform & { readonly clock: ClusterClock };

const platformFor = (platform: NodePlatform, component: LoggerName): Platform => ({
  ...platform,
  logger: platform.logLevels.logger(component),
});

/** One node of a cluster, with the features of its `Assembly`. `start` and `stop` are called once each. */
export class CoreNode {
  readonly config: NodeConfig;
  /** The config with the safe value of each setting on which the nodes differ. */
  readonly settings: AgreedSettings;
  readonly store: MetadataStore;
  readonly replicas: ReplicaManager;
  readonly raft: RaftNode;
  readonly logs: LogDirectory;
  /** The deadline for deleted data, if the node has one. */
  readonly erasure: Erasure | undefined;
  readonly controller: Controller;
  readonly coordinator: GroupCoordinator;
  readonly transactions: TransactionCoordinator;
  /** The HTTP router of the main port. The console and the schema registry add their routes to it. */
  readonly http: HttpRouter;
  /** Authenticates and authorizes HTTP requests. */
  readonly httpAccess: HttpAccess;
  /** Set if the node has started while the cluster secret may still be the text of its placeholder. */
  readonly placeholderSecret: PlaceholderSecret | undefined;
  protected readonly context: BrokerContext;
  readonly #attached: Attached[] = [];
  readonly #holds: LogHolds[] = [];
  readonly #platform: NodePlatform;
  readonly #logger: Logger;
  readonly #incarnationId: string;
  readonly #runs: LogRuns;
  readonly #identity: StoredIdentity;
  readonly #storedAddresses: StoredAddresses;
  readonly #peers: Peers;
  readonly #prober: PeerProber;
  readonly #clocks: ClockExchange;
  readonly #active: ActiveController;
  readonly #voterAddresses: VoterAddresses;
  readonly #link: ControllerLink;
  readonly #catchUp: MetadataCatchUp;
  readonly #lifecycle: BrokerLifecycle;
  readonly #tiering: Tiering;
  readonly #erasureMonitor: ErasureMonitor;
  readonly #services: readonly NodeService[];
  #isClosed = false;
  readonly #server: RpcServer;
  readonly #listeners: Listeners;
  readonly #onHttp: ListenerHttpHandler;
  /** The router for the health checks that are served on `healthPort`. */
  readonly #probes = new HttpRouter();

  /**
   * Opens the data directory and recovers its logs. The node serves no requests until `start` is called. The
   * platform's logger must already add the node id to each line. Without `logLevels`, it receives the lines of all levels.
   * @throws IdentityError, DiskError
   */
  static async open(
    config: NodeConfig,
    given: Platform | NodePlatform,
    assembly: Assembly,
  ): Promise<CoreNode> {
    const logLevels =
      'logLevels' in given ? given.logLevels : new LogLevels(given.logger, 'DEBUG', auditModeOf(config));
    const { disk, random } = given;
    await makeDataDirectory(disk, config.dataDir);
    // Lock first: another process may be about to write its identity to the directory, and recovery would
    // truncate logs that it is still writing.
    await given.lockDirectory?.(config.dataDir);
    const clock = new ClusterClock(given.clock, await readStoredTime(disk, config.dataDir));
    const platform = { ...given, clock, logLevels, logger: logLevels.logger('root') };
    const identity = await loadIdentity(disk, random, config.dataDir, config.nodeId);
    const store = new MetadataStore(config.catalogueVersion, assembly.empty);
    const diskHealth = new DiskHealth(platform, config.limits.slowSyncMsMin);
    const owner = {
      wasMember: identity.clusterId !== undefined,
      image: () => store.image,
      settings: () => node.settings,
      link: () => node.#link,
      tiering: () => node.#tiering,
      holds: () => node.#holds,
    };
    const logs = await openLogs(config, platformFor(platform, 'storage'), owner, diskHealth.partitions);
    const runs = await LogRuns.begin(disk, random, `${config.dataDir}/log`);
    // The jobs use the parts of the node, so nothing may be awaited between their start and its construction.
    logs.startHousekeeping();
    const node: CoreNode = new this(
      config,
      platform,
      assembly.features,
      identity,
      store,
      logs,
      runs,
      diskHealth,
    );
    return node;
  }

  protected constructor(
    config: NodeConfig,
    platform: ClockedPlatform,
    features: readonly Feature[],
    identity: Identity,
    store: MetadataStore,
    logs: LogDirectory,
    runs: LogRuns,
    diskHealth: DiskHealth,
  ) {
    this.#runs = runs;
    this.config = config;
    this.logs = logs;
    this.store = store;
    this.#platform = platform;
    this.#logger = platform.logger;
    this.#incarnationId = uuidFrom(platform.random.bytes(UUID_BYTES));
    this.#storedAddresses = new StoredAddresses({
      nodeId: config.nodeId,
      incarnationId: this.#incarnationId,
      logger: platform.logger,
      image: () => this.store.image,
    });
    this.#identity = new StoredIdentity(identity, config, platform, this.#storedAddresses);
    this.settings = new AgreedSettings({
      ...this.#ports(),
      config,
      incarnationId: this.#incarnationId,
      image: () => store.image,
    });
    const erasureMonitor = new ErasureMonitor(config, this.settings, this.#ports('storage'));
    this.#erasureMonitor = erasureMonitor;
    this.erasure = erasureMonitor.erasure;
    this.erasure?.watch((nowWallMs) => overduePartitions(logs, store.image, nowWallMs));
    this.placeholderSecret = this.#createPlaceholderSecret();
    this.#peers = this.#createPeers();
    this.raft = this.#createRaft(diskHealth);
    const image = () => this.store.image;
    this.#prober = new PeerProber({
      ...this.#ports('network'),
      nodeId: config.nodeId,
      peers: this.#peers,
      sessionTimeoutMs: config.limits.brokerSessionTimeoutMs,
      image,
    });
    this.#clocks = this.#createClockExchange(platform.clock);
    this.#voterAddresses = new VoterAddresses({
      raft: this.raft,
      image,
      logger: platform.logLevels.logger('quorum'),
    });
    const access = new AccessControl(
      this.settings.derived(authorizationOptions),
      image,
      platform.logLevels.logger('requests'),
      {
        keysPerPatternMax: config.limits.endUserKeysPerPatternMax,
        clock: platform.clock,
        meter: platform.meter,
      },
    );
    const apis = servedApis(features);
    const sender: NodeSender = new NodeSender({
      apis,
      config,
      platform,
      peers: this.#peers,
      image,
      context: () => this.context,
    });
    this.#active = this.#createActiveController(sender, access, features);
    this.controller = this.#active.controller;
    this.coordinator = this.#active.coordinator;
    this.transactions = this.#active.transactions;
    this.#link = new ControllerLink({
      nodeId: config.nodeId,
      peers: this.#peers,
      controllerId: () => this.raft.leaderId,
      handle: (api, request) => this.#active.handle(api, request),
    });
    this.#catchUp = this.#createCatchUp();
    this.#lifecycle = createLifecycle(this, {
      ports: this.#ports(),
      incarnationId: this.#incarnationId,
      link: this.#link,
      runs,
      prober: this.#prober,
      diskHealth,
      listeners: () => this.#listeners.advertised(),
    });
    this.replicas = createReplicas(this, {
      ports: this.#ports('replication'),
      peers: this.#peers,
      link: this.#link,
      catchUp: this.#catchUp,
      lifecycle: this.#lifecycle,
      isFirstRun: runs.isFirst,
    });
    this.#tiering = createTiering(
      this,
      erasureMonitor.own,
      platformFor(platform, 'tiering'),
      this.#link,
      () => this.#identity.current,
    );
    const hangingTransactions = new HangingTransactions({
      ...this.#ports('coordinator'),
      replicas: this.replicas,
      send: (api, request) => this.#link.send(api, request),
    });
    const throttle = new ClientThrottle({
      ...this.#ports('requests'),
      image,
      defaultPartitions: config.topicDefaults.partitions,
    });
    const context = brokerContext(this, {
      ports: this.#ports('requests'),
      logLevels: platform.logLevels,
      access,
      link: this.#link,
      active: this.#active,
      lifecycle: this.#lifecycle,
      prober: this.#prober,
      clocks: this.#clocks,
      catchUp: this.#catchUp,
      storedAddresses: this.#storedAddresses,
      formerSecret: this.placeholderSecret,
      onAuthenticated: (from) => {
        for (const each of this.#attached) each.onAuthenticated?.(from);
      },
    });
    // The features complete the context below, before any request can arrive.
    this.context = context as Omit<BrokerContext, keyof FeatureContext> as BrokerContext;
    this.#server = apiServer(this.context, {
      apis,
      config,
      platform: platformFor(platform, 'network'),
      raft: this.raft,
      peers: this.#peers,
      throttle,
    });
    this.httpAccess = new HttpAccess(this.context, platform.clock, () => !this.settings.isKnown);
    this.http = new HttpRouter();
    this.#attach(features, sender, throttle);
    this.#onHttp = httpHandler(this.context, this.http, this.#attached);
    this.#addMonitoringRoutes();
    this.#listeners = new Listeners(this.#server, config, platform);
    // Each service may rely on those above it: they see new metadata before it, and they close after it.
    this.#services = [
      this.#clocks,
      context.audit,
      this.settings,
      this.#active,
      new ReplicaRoles({
        nodeId: config.nodeId,
        incarnationId: this.#incarnationId,
        wasMember: identity.clusterId !== undefined,
        logger: this.#logger,
        logs,
        runs,
        replicas: this.replicas,
        lifecycle: this.#lifecycle,
        image,
        erasure: () => erasureMonitor.ofLogs,
        onAssigned: (assignments) => {
          for (const each of this.#attached) each.onAssigned?.(assignments);
        },
      }),
      // These use the replicas, which must have their new roles first.
      ...this.#attached.flatMap(({ replicaServices }) => replicaServices ?? []),
      new FullFollowers({
        ...this.#ports('replication'),
        replicas: this.replicas,
        checkRetention: () => logs.checkRetentionSoon(),
        listOffsets: (id, request) => sender.on('control')(id, ListOffsets, request, PEER_TIMEOUT_MS),
      }),
      context.authenticator.sessions,
      new IsolationWatch({
        silenceMsMax: isolatedSessionMsOf(config),
        timers: platform.timers,
        logger: context.logger,
        confirm: () => this.#catchUp.confirm({ timeoutMs: 30_000 }),
        onChange: (isIsolated) => context.authenticator.sessions.setIsolated(isIsolated),
      }),
      ...this.#attached.flatMap(({ clientServices }) => clientServices ?? []),
      context.arrivals,
      context.announcements,
      context.compressor,
      this.#tiering,
      hangingTransactions,
      erasureMonitor,
      erasureMonitor.ofPreviousLog
        ? previousLogEraser(platform, config.dataDir, erasureMonitor.ofPreviousLog)
        : {},
      { onApplied: (_, after) => this.#catchUp.onApplied(after) },
      { onApplied: (before, after) => this.#reconfigure(before, after) },
      this.#prober,
      this.placeholderSecret ?? {},
      // The broker registers only when all services run, and its heartbeats end first.
      this.#lifecycle,
    ];
    store.subscribe((before, after) => {
      for (const service of this.#services) service.onApplied?.(before, after);
    });
    platform.meter?.onScrape((sample) => this.#sample(sample));
  }

  /** The platform that the node runs on, shared with co-located services such as the schema registry. */
  get platform(): Platform {
    return this.#platform;
  }

  /** The port that the node listens on. */
  get port(): number {
    return this.#listeners.port;
  }

  get kafkaPort(): number | undefined {
    return this.#listeners.advertised().find(({ name }) => name === 'kafka')?.port;
  }

  get clusterId(): string | undefined {
    return this.raft.clusterId;
  }

  /**
   * The id of the data directory. A wiped disk gets a new id, so the quorum treats it as a different replica.
   */
  get directoryId(): string {
    return this.#identity.current.directoryId;
  }

  /** Describes what the node is waiting for before it can serve requests. Undefined once the node is ready. */
  get waitingFor(): string | undefined {
    const blocked = this.raft.bootstrapBlocked();
    if (blocked !== undefined) return blocked;
    const { degradation } = this.store.image.broker(this.config.nodeId) ?? {};
    if (isOutOfTouch(degradation)) return `the end of a fault (${degradation?.reason})`;
    const unreachedBy = this.#lifecycle.fenced ? this.#prober.unreachedBy() : [];
    if (unreachedBy.length > 0) return `its port to be reachable from node ${unreachedBy.join(' and node ')}`;
    if (this.raft.leaderId === undefined) return 'the metadata quorum to elect a leader';
    const { brokerEpoch, rejection } = this.#lifecycle;
    if (brokerEpoch < 0) return `its registration with the controller${rejection ? ` (${rejection})` : ''}`;
    if (this.#lifecycle.fenced) return 'the controller to unfence it';
    return undefined;
  }

  /**
   * Opens the listeners and starts joining the cluster. Resolves once the node is listening. `joined`
   * resolves when the node has joined, or rejects with a RaftError if an operator must intervene.
   * @throws Error if a port cannot be bound
   */
  async start(): Promise<{ readonly joined: Promise<void> }> {
    if (!this.placeholderSecret) await this.#identity.requireVariables();
    await this.#listeners.open({
      onHttp: this.#onHttp,
      clusterAddresses: () => addressesIn(this.store.image),
    });
    const { host, healthPort: port } = this.config;
    // The health port always uses plain HTTP: an orchestrator's probes have no client certificate, and should
    // not have to change when TLS is enabled.
    if (port !== undefined)
      await this.listenForHttp({
        name: 'health',
        host,
        port,
        isPlain: true,
        onHttp: (request) => this.#probes.handle(request),
      });
    return { joined: this.#join() };
  }

  /**
   * True if the topic exists, even if it was just created through another node.
   * @throws KafkaError if this node lacks the topic and cannot confirm its metadata
   */
  async hasTopic(name: string): Promise<boolean> {
    await this.#catchUp.confirm({ until: (image) => image.topicByName(name) !== undefined });
    return this.store.image.topicByName(name) !== undefined;
  }

  /**
   * Opens an additional HTTP-only port, subject to the node's connection limits. It closes when the node
   * stops.
   */
  listenForHttp(options: HttpListenOptions): Promise<Listener> {
    return this.#server.listenForHttp(options);
  }

  /**
   * Hands over the leadership of partitions and of the quorum, closes the listeners, and leaves the logs
   * marked as clean.
   */
  async stop(): Promise<void> {
    this.#logger.info({}, 'Stopping');
    await this.#server.finishOneWayRequests();
    await this.#lifecycle.shutDown(this.config.limits.controlledShutdownTimeoutMs);
    this.#isClosed = true;
    for (const service of this.#services.toReversed()) service.close?.();
    // Resigning from the quorum needs the connections, and requests in flight need the logs.
    await this.raft.stop();
    await this.#server.close();
    this.#peers.close();
    await Promise.all([this.#clocks.idle(), this.#runs.idle()]);
    for (const each of this.#attached) await each.closeFiles?.();
    await this.logs.close();
    this.#logger.info({}, 'Stopped');
  }

  #attach(features: readonly Feature[], sender: NodeSender, throttle: ClientThrottle): void {
    const parts: NodeParts = {
      config: this.config,
      settings: this.settings,
      platform: this.platform,
      store: this.store,
      logs: this.logs,
      replicas: this.replicas,
      erasure: this.erasure,
      context: this.context,
      http: this.http,
      httpAccess: this.httpAccess,
      sender,
      throttle,
      ports: (component) => this.#ports(component),
      active: this.#active,
      lifecycle: this.#lifecycle,
      link: this.#link,
      catchUp: this.#catchUp,
      server: this.#server,
    };
    for (const feature of features) {
      const attached = feature.attach?.(parts) ?? {};
      Object.assign(this.context, attached.context);
      if (attached.coordinator) this.#active.add(attached.coordinator);
      if (attached.logHolds) this.#holds.push(attached.logHolds);
      this.#attached.push(attached);
    }
  }

  async #join(): Promise<void> {
    await this.raft.start();
    const { clusterId } = this.raft;
    if (clusterId !== undefined && this.#identity.current.clusterId === undefined)
      await this.#identity.join(clusterId);
    checkConfiguredVoters(this.config.voters, this.raft, this.#logger);
    // `stop` does not wait for the join, and nothing would close a service that started after it.
    if (!this.#isClosed) for (const service of this.#services) service.start?.();
  }

  /** Applies changed broker configs and addresses. */
  #reconfigure(before: MetadataImage, after: MetadataImage): void {
    if (before.brokerConfigs !== after.brokerConfigs)
      this.logs.tuneCleaner(cleanerTuningIn(after, this.config.nodeId));
    if (before.brokers === after.brokers) return;
    this.#listeners.compare(before, after);
    void this.#voterAddresses.update();
  }

  #createPlaceholderSecret(): PlaceholderSecret | undefined {
    const { config } = this;
    const text = config.placeholders?.clusterSecret;
    if (text === undefined) return undefined;
    return new PlaceholderSecret({
      ...this.#ports('network'),
      config,
      text,
      incarnationId: this.#incarnationId,
      image: () => this.store.image,
      voterIds: () => this.raft.voters.map(({ id }) => id),
      connect: (id, login) => this.#peers.connectWith(id, login),
      onRetired: () => this.#identity.requireVariables(),
    });
  }

  #ports(component: LoggerName = 'root') {
    const { clock, timers, random, crash, meter, logLevels } = this.#platform;
    return { clock, timers, random, crash, meter, logger: logLevels.logger(component) };
  }

  #createPeers(): Peers {
    const { tls } = this.config.security;
    // All peer connections share one SASL client, so that the cluster secret is not hashed again for each
    // connection.
    const login = nodeAuthentication(this.config, this.#platform.random);
    return new Peers({
      clientId: `node-${this.config.nodeId}`,
      scheme: tls.certFile === undefined || tls.mode === 'allowed' ? 'ws' : 'wss',
      login: (id) => this.placeholderSecret?.loginFor(id) ?? login,
      catalogueVersion: this.config.catalogueVersion,
      configured: this.config.voters,
      voters: () => this.raft.voters,
      platform: platformFor(this.#platform, 'network'),
      limits: this.config.limits,
      image: () => this.#storedAddresses.image,
      clusterId: () => this.raft.clusterId,
      mayDial: (id, endpoint) => this.#storedAddresses.mayDial(id, endpoint),
      onDead: (id) => this.#active.nodeDied(id),
    });
  }

  #createClockExchange(clock: ClusterClock): ClockExchange {
    const { nodeId, voters, dataDir } = this.config;
    return new ClockExchange({
      ...this.#ports(),
      clock,
      nodeId,
      voterIds: () => (this.raft.voters.length > 0 ? this.raft.voters : voters).map(({ id }) => id),
      image: () => this.store.image,
      read: (id, timeoutMs) => this.#peers.call('control', id, ReadClock, { nodeId }, timeoutMs),
      store: (wallMs) => storeTime(this.#platform.disk, dataDir, wallMs),
    });
  }

  #createRaft(diskHealth: DiskHealth): RaftNode {
    const { nodeId, dataDir, voters, bootstrapAlone, catalogueVersion } = this.config;
    return new RaftNode({
      nodeId,
      directoryId: this.#identity.current.directoryId,
      clusterId: this.#identity.current.clusterId,
      voters,
      bootstrapAlone,
      catalogueVersion,
      platform: {
        ...platformFor(this.#platform, 'quorum'),
        disk: timedDisk(this.#platform, 'metadata', diskHealth.metadata),
      },
      dir: `${dataDir}/raft`,
      limits: quorumLimits(this.config),
      erasure: this.#erasureMonitor.own,
      send: (toId, api, body) => this.#peers.call('control', toId, api, body, PEER_TIMEOUT_MS),
      endpoint: () => this.#listeners.endpoint,
      onRecovered: (log) => this.#identity.locate(log),
      onAnnounced: (id, endpoint) => this.#peers.announced(id, endpoint),
      onWrongAddress: (id) => this.#peers.skipAddress(id),
      onVotersReported: (voters) => this.#peers.reported(voters),
      onChange: () => this.#onQuorumChange(),
      stateMachine: {
        apply: (entries) => this.store.apply(entries),
        snapshot: () => this.store.snapshot(),
        restore: (index, bytes) => this.store.restore(index, bytes),
        featureLevel: () => this.store.featureLevel(),
        check: (entries) => this.store.check(entries),
        onLeader: (epoch) => this.#active.onLeader(epoch),
        onNotLeader: () => this.#active.onNotLeader(),
      },
    });
  }

  #createActiveController(
    sender: NodeSender,
    access: AccessControl,
    features: readonly Feature[],
  ): ActiveController {
    const send = sender.on('control');
    return new ActiveController({
      config: this.config,
      settings: this.settings,
      platform: platformFor(this.#platform, 'controller'),
      coordinatorLogger: this.#platform.logLevels.logger('coordinator'),
      raft: this.raft,
      image: () => this.store.image,
      access,
      send,
      writeMarkers: (leaderId, request, timeoutMs) => send(leaderId, WriteTxnMarkers, request, timeoutMs),
      features: features.flatMap(({ controller }) => controller ?? []),
    });
  }

  #createCatchUp(): MetadataCatchUp {
    return new MetadataCatchUp({
      clock: this.#platform.clock,
      timers: this.#platform.timers,
      image: () => this.store.image,
      isController: () => this.raft.role === 'leader',
      localReadIndex: () => {
        const { raft } = this;
        return raft.voters.length === 1 && raft.isVoter && raft.canPropose ? raft.commitIndex : undefined;
      },
      // Each node's barrier shares one read among its clients, so the read need not wait for others.
      readIndex: async (timeoutMs) =>
        this.raft.role === 'leader'
          ? (await this.controller.read(true)).index
          : (await this.#link.send(DescribeQuorum, { isLinearizable: true }, timeoutMs)).highWatermark,
    });
  }

  #addMonitoringRoutes(): void {
    const voteReturns = this.config.replaceWipedVoters ? 'automatically' : 'from an operator';
    const health = (): Health => ({
      nodeId: this.config.nodeId,
      waitingFor: this.waitingFor,
      awaitsVote: this.raft.awaitsVote ? voteReturns : undefined,
      image: this.store.image,
    });
    this.#probes.add(...healthRoutes(health));
    this.http.add(...healthRoutes(health), ...metricsRoutes(this.#platform.meter, this.httpAccess));
  }

  #onQuorumChange(): void {
    this.#clocks.onQuorumChange();
    this.#active.onQuorumChange();
    this.#link.onQuorumChange();
    this.#lifecycle.poke();
    // A new leader or a new voter may require an address in the voter set to be updated.
    void this.#voterAddresses.update();
  }

  #sample(sample: Sample): void {
    sample(SERVER_METRICS.ready, this.waitingFor === undefined ? 1 : 0);
    sample(SERVER_METRICS.controllerId, this.raft.leaderId ?? -1);
    sample(SERVER_METRICS.fenced, this.#lifecycle.fenced ? 1 : 0);
    sample(
      SERVER_METRICS.placeholders,
      (this.config.placeholders?.literalKeys.length ?? 0) + (this.placeholderSecret?.isAccepted() ? 1 : 0),
    );
    this.#prober.sample(sample);
    this.#clocks.sample(sample);
    sampleGroupLag(this.store.image, this.replicas, sample);
  }
}
