/** Routes the HTTP requests that arrive on a node's WebSocket listeners. */

import type { HttpRequest, HttpResponse } from '../../platform/ports.ts';
import type { HttpRouter } from '../../transport/http/http-router.ts';
import { addressOf } from '../../transport/limits/connection-limiter.ts';
import type { BrokerContext } from '../apis/context.ts';
import { NODE_LISTENER } from '../config/listener-config.ts';
import type { Attached } from '../feature.ts';

/** These paths need a permission that only services have, and their rejections are short. */
const SERVICE_PATHS = /^\/(metrics|registry)\b/;

export type ListenerHttpHandler = (request: HttpRequest, listener: string) => Promise<HttpResponse>;

/** Every WebSocket listener serves the paths of the features. Only the main one also serves the routes of `router`. */
export function httpHandler(
  { endUsers }: BrokerContext,
  router: HttpRouter,
  features: readonly Attached[],
): ListenerHttpHandler {
  return async (request, listener) => {
    // Anybody can ask for the console's files and never read them. The API names the caller once it is known.
    if (!SERVICE_PATHS.test(request.url)) {
      const user = addressOf(request.remote);
      request.restrict?.({ user, onEvicted: () => endUsers.report(user, 'endUsersBufferBytesMax') });
    }
    for (const feature of features) {
      const response = feature.onHttp?.(request, listener);
      if (response) return response;
    }
    return listener === NODE_LISTENER ? router.handle(request) : { status: 404, body: 'not found\n' };
  };
}
