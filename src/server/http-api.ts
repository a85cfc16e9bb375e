/** Connects the HTTP API to a node. Most nodes never get such a request, so the layer is loaded on demand. */

import type { ClientThrottle } from '../broker/client-quotas/throttle.ts';
import type { RequestContext } from '../broker/request-context.ts';
import { brokerRoutes } from '../broker/routes.ts';
import type { HttpApi } from '../http-api/api.ts';
import type { HttpApiHost } from '../http-api/host.ts';
import { silentMeter } from '../platform/metrics/silent-meter.ts';
import type { HttpRequest, HttpResponse, Platform } from '../platform/ports.ts';
import type { Api } from '../protocol/api.ts';
import { KafkaError } from '../protocol/errors.ts';
import type { HttpRouter } from '../transport/http-router.ts';
import type { RpcServer } from '../transport/rpc-server.ts';
import type { NodeConfig } from './config.ts';
import { NODE_LISTENER } from './listener-config.ts';
import { localCaller } from './node-producer.ts';
import type { Peers } from './peers.ts';
import { certificatePrincipal } from './security-settings.ts';

const API_PATHS = /^\/(v1|topics|v3|kafka\/v3)\//;
const PEER_TIMEOUT_MS = 5000;

interface NodeParts extends Pick<HttpApiHost, 'context' | 'access'> {
  readonly config: NodeConfig;
  readonly platform: Platform;
  readonly throttle: ClientThrottle;
  readonly peers: Peers;
  readonly server: RpcServer;
  readonly router: HttpRouter;
}

export type ListenerHttpHandler = (request: HttpRequest, listener: string) => Promise<HttpResponse>;

/** Every WebSocket listener serves the API. Only the main one also serves the routes of `router`. */
export function httpHandler(node: NodeParts): ListenerHttpHandler {
  let api: Promise<HttpApi> | undefined;
  return async (request, listener) => {
    if (!API_PATHS.test(request.url))
      return listener === NODE_LISTENER ? node.router.handle(request) : { status: 404, body: 'not found\n' };
    api ??= import('../http-api/api.ts').then((layer) => new layer.HttpApi(hostOf(node)));
    return (await api).handle(request, listener);
  };
}

function hostOf({
  config,
  platform,
  context,
  access,
  throttle,
  peers,
  server,
  router,
}: NodeParts): HttpApiHost {
  const routes = new Map(brokerRoutes(context).map((route) => [route.api.key, route]));
  const local = localCaller(config.nodeId);
  // A request with a node's client id would not be forwarded to the controller.
  const self = {
    ...local,
    clientId: 'http',
    caller: { ...local.caller, catalogueVersion: config.catalogueVersion },
  };
  const handle = async <Request, Response>(
    api: Api<Request, Response>,
    request: Request,
    from: RequestContext,
  ) => {
    const route = routes.get(api.key);
    const limited = route && from !== self ? throttle.limited(route) : route;
    const response = await limited?.handler(request, { ...from, apiVersion: api.maxVersion });
    if (response === undefined) throw new KafkaError('BROKER_NOT_AVAILABLE', 'the session has ended');
    return response as Response;
  };
  return {
    context,
    access,
    throttle,
    self,
    handle,
    random: platform.random,
    meter: platform.meter ?? silentMeter,
    limits: config.limits,
    principalOf: certificatePrincipal(config.security.tls),
    countConnection: (caller) => server.countConnection(caller),
    send: (nodeId, api, request) =>
      nodeId === config.nodeId
        ? handle(api, request, self)
        : peers.call('http', nodeId, api, request, PEER_TIMEOUT_MS),
    registry: (request) => router.handle(request),
  };
}
