/** Puts the handlers of all served APIs to work. The server registers its routes from them. */

import type { AnyApi } from '../protocol/api.ts';
import { codeOf } from '../protocol/errors.ts';
import { SaslAuthenticate } from '../protocol/messages/sasl-authenticate.ts';
import { SaslHandshake, type SaslHandshakeRequest } from '../protocol/messages/sasl-handshake.ts';
import type { Fields } from '../security/admission.ts';
import { CLUSTER_SECRET } from '../security/principal.ts';
import { changesIn, changingRuleOf } from './administrative-changes.ts';
import * as apis from './apis.ts';
import { isPeer, type RequestContext } from './caller.ts';
import type { BrokerContext } from './context.ts';
import { authenticated, guarded } from './guard.ts';
import { answeringOnce } from './repeated-names.ts';
import type { ServedApi } from './serves.ts';

/** One served API; the transport's routes have this shape. */
export interface BrokerRoute {
  readonly api: AnyApi;
  readonly handler: (request: unknown, from: RequestContext) => unknown;
}

const LOGIN_APIS: ReadonlySet<number> = new Set([SaslHandshake.key, SaslAuthenticate.key]);

export function brokerRoutes(context: BrokerContext): BrokerRoute[] {
  const isUpToDate = untilRegistered(context);
  const served: readonly ServedApi[] = Object.values(apis);
  return served.map(({ api, handler, isPassedOn, isGuardedWithin }) => {
    const checked = isGuardedWithin ? handler : guarded(api, handler);
    const permitted = authenticated(api, answeringOnce(api, audited(api, checked)));
    return {
      api,
      handler: async (request, from) => {
        if ((from.caller.encoding === 'kafka' || isLoginOfUser(api, request)) && !isUpToDate()) {
          from.caller.close('the node is starting');
          return undefined;
        }
        if (!LOGIN_APIS.has(api.key) && context.logins.closeIfEnded(from)) return undefined;
        // Refusals of a request that another node passed on are reported by that node, since it knows the
        // client.
        const refusals = isPassedOn && isPeer(from) ? undefined : context.refusals;
        try {
          const answer = await permitted(context, request, from);
          refusals?.inAnswer(api.name, request, answer, from);
          return answer;
        } catch (error) {
          refusals?.thrown(api.name, request, error, from);
          throw error;
        }
      },
    };
  });
}

/** Logs the changes that an administrative API makes, on the node that knows the client. */
function audited(api: AnyApi, handler: ServedApi['handler']): ServedApi['handler'] {
  const rule = changingRuleOf(api);
  if (!rule) return handler;
  return async (context, request, from) => {
    const report = (response: unknown) => {
      if (isPeer(from)) return;
      for (const change of changesIn(rule, request as Fields, response as Fields))
        context.audit.changed(api.name, from, change);
    };
    let response: unknown;
    try {
      response = await handler(context, request, from);
    } catch (error) {
      report({ errorCode: codeOf(error) });
      throw error;
    }
    if (response !== undefined) report(response);
    return response;
  };
}

/** Nodes log in to each other before they know any users. */
const isLoginOfUser = (api: AnyApi, request: unknown): boolean =>
  api.key === SaslHandshake.key && (request as SaslHandshakeRequest).mechanism !== CLUSTER_SECRET;

/**
 * Returns a function that is true once this node has applied its own registration, and so everything that was
 * decided before it started. Until then it knows outdated topics, leaders and users, or none. Kafka's clients
 * take a missing topic for deleted, and all clients a missing user for a wrong password.
 */
function untilRegistered({ nodeId, image, brokerEpoch }: BrokerContext): () => boolean {
  let isRegistered = false;
  return () => {
    isRegistered ||= image().brokers.get(nodeId)?.epoch === brokerEpoch();
    return isRegistered;
  };
}
