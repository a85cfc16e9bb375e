import type { RaftNode } from '../../cluster/raft/raft-node.ts';
import { RAFT_APIS } from '../../cluster/raft/wire.ts';
import { boundedLogger } from '../../platform/logging/bounded-logger.ts';
import type { Platform } from '../../platform/ports.ts';
import type { Api } from '../../protocol/api.ts';
import { claimedPrincipal } from '../../security/tokens.ts';
import { route } from '../../transport/rpc/rpc-route.ts';
import { RpcServer } from '../../transport/rpc/rpc-server.ts';
import { TrustedProxies } from '../../transport/tcp/trusted-proxies.ts';
import { authenticated, guarded } from '../apis/auth/access-control.ts';
import type { ClientThrottle } from '../apis/client-quotas/throttle.ts';
import type { BrokerContext } from '../apis/context.ts';
import { FEATURES } from '../apis/features.ts';
import { successorIdFor } from '../apis/redirects.ts';
import { isPeerId } from '../apis/request-context.ts';
import { brokerRoutes } from '../apis/routes.ts';
import type { ServedApi } from '../apis/serves.ts';
import { connectionLimitsIn } from '../config/broker-config.ts';
import type { NodeConfig } from '../config/config.ts';
import { issuersOf } from '../config/oauth-config.ts';
import {
  certificatePrincipal,
  mustPeersAuthenticate,
  requiresAuthentication,
} from '../config/security-settings.ts';
import type { Peers } from '../peers/peers.ts';
import { ConnectionProxy } from './connection-proxy.ts';

interface Served {
  readonly config: NodeConfig;
  readonly platform: Platform;
  readonly raft: RaftNode;
  readonly peers: Peers;
  readonly throttle: ClientThrottle;
  readonly apis: readonly ServedApi[];
}

/** Creates a node's RPC server, which serves both the broker APIs and the Raft APIs. */
export function apiServer(
  context: BrokerContext,
  { config, platform, raft, peers, throttle, apis }: Served,
): RpcServer {
  const { network, clock, timers, logger, meter } = platform;
  const { image } = context;
  const { nodeId, limits, catalogueVersion, security } = config;
  const issuers = issuersOf(config);
  const proxy = new ConnectionProxy(peers, boundedLogger(logger, clock));
  const raftRoute = (api: Api<unknown, unknown>) => {
    const handler = authenticated(
      api,
      guarded(api, (_: BrokerContext, body) => raft.handle(api, body)),
    );
    return route(api, (body, from) => handler(context, body, from));
  };
  return new RpcServer({
    nodeId,
    network,
    clock,
    timers,
    logger,
    meter,
    catalogueVersion,
    limits,
    features: FEATURES,
    clusterId: () => context.clusterId(),
    successorId: (from) => successorIdFor(context, from),
    connectionLimits: (address) => connectionLimitsIn(image(), nodeId, address),
    isPeer: isPeerId,
    isMember: (clientId) => {
      const id = Number(clientId?.slice('node-'.length));
      return id !== nodeId && (image().brokers.has(id) || config.voters.some((voter) => voter.id === id));
    },
    mustPeersAuthenticate: mustPeersAuthenticate(config),
    trustedProxies:
      security.trustedProxies.length > 0 ? new TrustedProxies(security.trustedProxies) : undefined,
    endUsers: {
      limiter: context.endUsers,
      exist: () => context.access.hasEndUsers,
      userOf: (client) => context.access.endUserOfClient(client),
      principalIn: (message) => claimedPrincipal(message, issuers),
    },
    peerHandshakeMs: limits.electionTimeoutMs,
    principalOf: certificatePrincipal(config.security.tls),
    onCertified: (caller) => context.authenticator.certified(caller),
    requiresAuthentication: requiresAuthentication(config),
    proxy: (connection, id, listener) => proxy.connect(connection, id, listener),
    routes: [
      ...brokerRoutes(context, apis).map((each) => throttle.limited(each)),
      ...RAFT_APIS.map((api) => raftRoute(api as Api<unknown, unknown>)),
    ],
  });
}
