/** Connects the HTTP API to a node. Most nodes never get such a request, so the layer is loaded on demand. */

import { silentMeter } from '../../platform/metrics/silent-meter.ts';
import type { HttpRequest, HttpResponse, Platform } from '../../platform/ports.ts';
import type { HttpRouter } from '../../transport/http/http-router.ts';
import { addressOf } from '../../transport/limits/connection-limiter.ts';
import type { RpcServer } from '../../transport/rpc/rpc-server.ts';
import type { ClientThrottle } from '../apis/client-quotas/throttle.ts';
import type { NodeConfig } from '../config/config.ts';
import { NODE_LISTENER } from '../config/listener-config.ts';
import { certificatePrincipal } from '../config/security-settings.ts';
import type { HttpApi } from '../http/api.ts';
import type { HttpApiHost } from '../http/host.ts';
import type { NodeSender } from '../peers/node-sender.ts';

const API_PATHS = /^\/(v1|topics|v3|kafka\/v3)\//;
/** These paths need a permission that only services have, and their rejections are short. */
const SERVICE_PATHS = /^\/(metrics|registry)\b/;
const LEADER_TIMEOUT_MS = 5000;

interface NodeParts extends Pick<HttpApiHost, 'context' | 'access'> {
  readonly config: NodeConfig;
  readonly platform: Platform;
  readonly throttle: ClientThrottle;
  readonly sender: NodeSender;
  readonly server: RpcServer;
  readonly router: HttpRouter;
}

export type ListenerHttpHandler = (request: HttpRequest, listener: string) => Promise<HttpResponse>;

/** Every WebSocket listener serves the API. Only the main one also serves the routes of `router`. */
export function httpHandler(node: NodeParts): ListenerHttpHandler {
  let api: Promise<HttpApi> | undefined;
  return async (request, listener) => {
    // Anybody can ask for the console's files and never read them. The API names the caller once it is known.
    if (!SERVICE_PATHS.test(request.url)) {
      const user = addressOf(request.remote);
      request.restrict?.({
        user,
        onEvicted: () => node.context.endUsers.report(user, 'endUsersBufferBytesMax'),
      });
    }
    if (!API_PATHS.test(request.url))
      return listener === NODE_LISTENER ? node.router.handle(request) : { status: 404, body: 'not found\n' };
    api ??= import('../http/api.ts').then((layer) => new layer.HttpApi(hostOf(node)));
    return (await api).handle(request, listener);
  };
}

function hostOf({
  config,
  platform,
  context,
  access,
  throttle,
  sender,
  server,
  router,
}: NodeParts): HttpApiHost {
  // A request with a node's client id would not be forwarded to the controller.
  const self = { ...sender.self, clientId: 'http' };
  return {
    context,
    access,
    throttle,
    self,
    handle: (api, request, from) =>
      sender.handle(api, request, from, (route) => (from === self ? route : throttle.limited(route))),
    random: platform.random,
    meter: platform.meter ?? silentMeter,
    limits: config.limits,
    principalOf: certificatePrincipal(config.security.tls),
    countConnection: (caller) => server.countConnection(caller),
    leaders: sender.leaders('http', LEADER_TIMEOUT_MS),
    registry: (request) => router.handle(request),
  };
}
