/** Assembles the context through which request handlers reach a node. */

import type { Controller } from '../cluster/controller/controller.ts';
import { OFFSETS_TOPIC_ID } from '../cluster/metadata/offsets-topic.ts';
import type { RaftNode } from '../cluster/raft/raft-node.ts';
import type { LogLevels } from '../platform/logging/log-levels.ts';
import type { Platform } from '../platform/ports.ts';
import { EndUserLimiter } from '../security/end-user-limiter.ts';
import type { LogDirectory } from '../storage/log/log-directory.ts';
import type { ReplicaManager } from '../storage/replication/replica-manager.ts';
import type { AccessControl } from './apis/auth/access-control.ts';
import { Authenticator, type AuthenticatorOptions } from './apis/auth/authenticator.ts';
import { BatchCompressor } from './apis/compression/batch-compressor.ts';
import type { BrokerContext, FeatureContext } from './apis/context.ts';
import { FetchSessionCache } from './apis/fetch-sessions/cache.ts';
import { KeyedWrites } from './apis/keyed-writes.ts';
import { Audit } from './apis/logging/audit.ts';
import { type EndUserLines, Rejections } from './apis/logging/rejections.ts';
import type { MetadataCatchUp } from './apis/metadata-catch-up.ts';
import { NodeAnnouncements } from './apis/node-announcements.ts';
import { OffsetsLog } from './apis/offsets-topic/log.ts';
import { SwitchArrivals } from './apis/switch-arrivals.ts';
import { DecompressionLimiter } from './apis/validation/decompression-limiter.ts';
import { brokerConfig } from './config/broker-config.ts';
import type { NodeConfig } from './config/config.ts';
import { issuersOf } from './config/oauth-config.ts';
import { authenticationOptions, mustNodesAuthenticate } from './config/security-settings.ts';
import type { PeerProber } from './health/peer-prober.ts';
import type { ActiveController } from './membership/active-controller.ts';
import type { AgreedSettings } from './membership/agreed-settings.ts';
import type { BrokerLifecycle } from './membership/broker-lifecycle.ts';
import type { MetadataStore } from './membership/metadata-store.ts';
import { quorumResponse } from './membership/quorum.ts';
import type { StoredAddresses } from './membership/relocation.ts';
import type { ControllerLink } from './peers/controller-link.ts';

/** The public members of the node. */
interface Services extends Pick<BrokerContext, 'coordinator' | 'transactions'> {
  readonly config: NodeConfig;
  readonly settings: AgreedSettings;
  readonly platform: Platform;
  readonly store: MetadataStore;
  readonly logs: LogDirectory;
  readonly erasure: BrokerContext['config']['erasure'];
  readonly replicas: ReplicaManager;
  readonly raft: RaftNode;
  readonly controller: Controller;
}

/** The private members of the node. */
interface Parts {
  readonly ports: Pick<Platform, 'clock' | 'timers' | 'random' | 'crash' | 'logger'> & {
    readonly meter: Platform['meter'];
  };
  readonly logLevels: LogLevels;
  readonly access: AccessControl;
  readonly link: ControllerLink;
  readonly active: ActiveController;
  readonly lifecycle: BrokerLifecycle;
  readonly prober: PeerProber;
  readonly clocks: BrokerContext['clocks'];
  readonly catchUp: MetadataCatchUp;
  readonly storedAddresses: StoredAddresses;
  readonly formerSecret: AuthenticatorOptions['formerSecret'];
  readonly onAuthenticated: BrokerContext['onAuthenticated'];
}

/** Creates the core's part of the context, and the services that only request handlers use. */
export function brokerContext(
  node: Services,
  parts: Parts,
): Omit<BrokerContext, keyof FeatureContext> & { announcements: NodeAnnouncements } {
  const { ports, logLevels, access } = parts;
  const { nodeId } = node.config;
  const { random, meter } = node.platform;
  const fetchSessions = new FetchSessionCache(random, {
    sessionPartitionsMax: node.config.limits.fetchSessionPartitionsMax,
  });
  meter?.onScrape((sample) => fetchSessions.sample(sample));
  const decompression = new DecompressionLimiter({
    ...ports,
    bytesMax: node.config.limits.decompressedBytesMax,
  });
  const endUsers = new EndUserLimiter({
    ...ports,
    limits: node.config.limits,
    threadLoad: node.platform.threadLoad,
  });
  const endUserLines: EndUserLines = (from, message) => {
    const user = access.endUserOf(from);
    return user === undefined ? undefined : endUsers.lines.admit(user, message);
  };
  const audit = new Audit({
    ...ports,
    logger: logLevels.logger('audit'),
    mustNodesAuthenticate: mustNodesAuthenticate(node.config),
    endUserOf: (from) => access.endUserOf(from),
  });
  const { settings } = node;
  const authenticator = new Authenticator({
    ...ports,
    ...authenticationOptions(node.config, node.platform, settings.derived(issuersOf)),
    formerSecret: parts.formerSecret,
    consoleSessionLifetimeMs: node.config.security.console.sessionLifetimeMs,
    confirmMetadata: () => parts.catchUp.confirm(),
    image: () => node.store.image,
  });
  authenticator.observe((event) => audit.onSession(event));
  return {
    ...ports,
    logLevels,
    fetchSessions,
    announcements: new NodeAnnouncements(),
    arrivals: new SwitchArrivals(ports.clock),
    keyedWrites: new KeyedWrites(ports.clock, ports.timers),
    catchUp: parts.catchUp,
    prober: parts.prober,
    clocks: parts.clocks,
    decompression,
    compressor: new BatchCompressor({
      ...ports,
      startThread: node.platform.startCompressionThread,
      featureLevel: () => node.store.featureLevel(),
    }),
    slabs: node.logs.slabs,
    disk: node.platform.disk,
    trashBytes: () => node.logs.trashBytes,
    virtualTopics: new Map([[OFFSETS_TOPIC_ID, new OffsetsLog(() => node.store.image, node.platform.clock)]]),
    rejections: new Rejections({ ...ports, endUserLines }),
    audit,
    access,
    endUsers,
    authenticator,
    onAuthenticated: parts.onAuthenticated,
    nodeId,
    config: brokerConfig(node.config, settings, node.erasure),
    replicas: node.replicas,
    coordinator: node.coordinator,
    transactions: node.transactions,
    controller: {
      controllerId: () => node.raft.leaderId,
      isOutdated: () =>
        parts.lifecycle.fenced &&
        node.raft.role !== 'leader' &&
        node.store.image.broker(nodeId)?.fenced === false,
      isRecentCoordinator: (id) => parts.active.isRecentCoordinator(id),
      handle: (api, request) => parts.active.handle(api, request),
      send: (api, request, timeoutMs) => parts.link.send(api, request, timeoutMs, 'forward'),
    },
    image: () => parts.storedAddresses.image,
    clusterId: () => node.raft.clusterId,
    brokerEpoch: () => parts.lifecycle.brokerEpoch,
    isFenced: () => parts.lifecycle.fenced,
    describeQuorum: () => quorumResponse(node.raft.describe(), node.controller.featureLevels()),
  };
}
