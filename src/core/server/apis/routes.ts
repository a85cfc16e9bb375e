/** Builds the broker's routes by wrapping each API handler with the checks that all requests pass. */

import { isFatal } from '../../platform/isolation.ts';
import { isPromise } from '../../platform/maybe-promise.ts';
import type { AnyApi } from '../../protocol/api.ts';
import { codeOf, ERROR_CODE, KafkaError } from '../../protocol/errors/errors.ts';
import { InitProducerId } from '../../protocol/messages/init-producer-id.ts';
import { SaslAuthenticate } from '../../protocol/messages/sasl-authenticate.ts';
import { SaslHandshake, type SaslHandshakeRequest } from '../../protocol/messages/sasl-handshake.ts';
import { CLUSTER_SECRET } from '../../security/principal.ts';
import { authenticated, guarded } from './auth/access-control.ts';
import { destructiveRequestsOf } from './auth/destructive-requests.ts';
import type { BrokerContext } from './context.ts';
import { audited } from './logging/audited.ts';
import { errorDetector } from './logging/rejections.ts';
import { MisroutedConnections } from './misrouted-connections.ts';
import { redirected } from './redirects.ts';
import { deduplicated } from './repeated-names.ts';
import { type BrokerRoute, isPeer, type RequestContext } from './request-context.ts';
import type { ServedApi } from './serves.ts';

const SASL_APIS: ReadonlySet<number> = new Set([SaslHandshake.key, SaslAuthenticate.key]);
const DIAGNOSTIC_APIS = ['Metadata', 'DescribeCluster', 'DescribeQuorum'];

export function brokerRoutes(context: BrokerContext, apis: readonly ServedApi[]): BrokerRoute[] {
  const isUpToDate = untilRegistered(context);
  const misrouted = new MisroutedConnections(context);
  const strictest: BrokerContext = Object.create(context, {
    access: { get: () => context.access.strictest },
  });
  return apis.map((served) => {
    const { api, handler, isForwarded, authorizesItself, quota } = served;
    const checked = authorizesItself ? handler : guarded(api, handler);
    const permitted = authenticated(api, redirected(served, deduplicated(api, audited(served, checked))));
    const isDestructive = destructiveRequestsOf(served);
    const isDiagnostic = DIAGNOSTIC_APIS.includes(api.name);
    const isSasl = SASL_APIS.has(api.key);
    const reachesController = (isForwarded && !isDiagnostic) || api.key === InitProducerId.key;
    const hasError = errorDetector(api.response);
    // The forwarding node logs the rejections of a forwarded request, because only it knows the client.
    const isLogged = (from: RequestContext) => !(isForwarded && isPeer(from));
    const responded = (request: unknown, response: unknown, from: RequestContext) => {
      if (!hasError(response)) {
        misrouted.onServed(api.name, from);
        return response;
      }
      if (isLogged(from)) context.rejections.inResponse(api.name, request, response, from);
      // HTTP requests and the node's own have no connection id.
      if (from.caller.connectionId > 0 && !isPeer(from)) misrouted.onResponse(api.name, response, from);
      return response;
    };
    const failed = (request: unknown, thrown: unknown, from: RequestContext): never => {
      // No core has been discarded, so the broken state is that of a log, a replica or another shared part.
      if (isFatal(thrown)) context.crash(thrown);
      const error = asClientError(thrown, isUpToDate);
      if (isLogged(from)) context.rejections.thrown(api.name, request, error, from);
      throw error;
    };
    return {
      api,
      quota,
      handler: (request, from) => {
        if ((from.caller.encoding === 'kafka' || isUserHandshake(api, request)) && !isUpToDate()) {
          from.caller.close('the node is starting');
          return undefined;
        }
        if (!isSasl && context.authenticator.closeIfExpired(from, isDiagnostic)) return undefined;
        let result: unknown;
        try {
          // The controller trusts this node's authorization, and a starting node may not know that others have ACLs.
          if (reachesController && !isUpToDate() && !isPeer(from)) throw starting();
          const isStrict =
            context.access.strictest !== context.access && isDestructive(request as never, context.image());
          result = permitted(isStrict ? strictest : context, request, from);
        } catch (thrown) {
          return failed(request, thrown, from);
        }
        if (!isPromise(result)) return responded(request, result, from);
        return result.then(
          (response) => responded(request, response, from),
          (thrown) => failed(request, thrown, from),
        );
      },
    };
  });
}

const starting = () =>
  new KafkaError('BROKER_NOT_AVAILABLE', 'this node is starting; retry, or use another node');

/** Makes the errors retriable that only seem final. */
function asClientError(error: unknown, isUpToDate: () => boolean): unknown {
  // A starting node does not know the feature level yet, and its own registration may raise it.
  if (codeOf(error) === ERROR_CODE.UNSUPPORTED_VERSION && !isUpToDate()) return starting();
  // A failed request to another node (an `RpcError`) is no bug of this one.
  const isPeerFailure =
    error instanceof Error && 'maybeExecuted' in error && 'retriable' in error && error.retriable;
  return isPeerFailure ? new KafkaError('REQUEST_TIMED_OUT', error.message) : error;
}

/**
 * True for the SASL handshake of a user, as opposed to a node. A user cannot be authenticated until this node
 * has loaded the credentials from the metadata, whereas a node needs only the cluster secret.
 */
const isUserHandshake = (api: AnyApi, request: unknown): boolean =>
  api.key === SaslHandshake.key && (request as SaslHandshakeRequest).mechanism !== CLUSTER_SECRET;

/**
 * Returns a predicate that becomes true once this node has applied its own registration, and therefore all
 * metadata committed before it started. Until then its topics, leaders and users may be stale or missing.
 * Kafka clients would treat a missing topic as deleted, and a missing user would look like a wrong password.
 */
function untilRegistered({ nodeId, image, brokerEpoch }: BrokerContext): () => boolean {
  let isRegistered = false;
  return () => {
    isRegistered ||= image().brokers.get(nodeId)?.epoch === brokerEpoch();
    return isRegistered;
  };
}
