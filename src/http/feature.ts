/** Connects the HTTP API to a node. Most nodes never get such a request, so the API is loaded on demand. */

import { silentMeter } from '../core/platform/metrics/silent-meter.ts';
import { certificatePrincipal } from '../core/server/config/security-settings.ts';
import type { Feature, NodeParts } from '../core/server/feature.ts';
import type { HttpApi } from './api.ts';
import type { HttpApiHost } from './host.ts';

const API_PATHS = /^\/(v1|topics|v3|kafka\/v3)\//;
const LEADER_TIMEOUT_MS = 5000;

/** The HTTP API requires queues and live data. */
export const HTTP_API: Feature = {
  attach(node) {
    let api: Promise<HttpApi> | undefined;
    return {
      onHttp(request, listener) {
        if (!API_PATHS.test(request.url)) return undefined;
        api ??= import('./api.ts').then((layer) => new layer.HttpApi(hostOf(node)));
        return api.then((loaded) => loaded.handle(request, listener));
      },
    };
  },
};

function hostOf({
  config,
  platform,
  context,
  httpAccess,
  throttle,
  sender,
  server,
  http,
}: NodeParts): HttpApiHost {
  // A request with a node's client id would not be forwarded to the controller.
  const self = { ...sender.self, clientId: 'http' };
  return {
    context: context as HttpApiHost['context'],
    access: httpAccess,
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
    registry: (request) => http.handle(request),
  };
}
