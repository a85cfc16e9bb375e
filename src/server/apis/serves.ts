import type { AnyApi, Api } from '../../protocol/api.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import type { Complete } from '../../protocol/schema.ts';
import type { BrokerContext } from './context.ts';
import { type Handler, isPeer } from './request-context.ts';

interface ServesOptions {
  /** True if any broker accepts the request and may forward it to the active controller. */
  readonly isForwarded?: boolean;
  /**
   * True if the handler calls `guarded` itself, because the request alone does not list all affected
   * resources, or because a denied item changes the outcome of the others.
   */
  readonly authorizesItself?: boolean;
}

/** An API together with its handler. */
export interface ServedApi extends Required<ServesOptions> {
  readonly api: AnyApi;
  readonly handler: Handler<BrokerContext, unknown, unknown>;
}

/** Binds a handler to its API. The result must be exported by `apis/index.ts`. */
export function serves<Request, Response>(
  api: Api<Request, Response>,
  handler: Handler<BrokerContext, Complete<Request>, NoInfer<Response>>,
  { isForwarded = false, authorizesItself = false }: ServesOptions = {},
): ServedApi {
  return { api, handler: handler as ServedApi['handler'], isForwarded, authorizesItself };
}

/** Wraps an ACL API so that clients get SECURITY_DISABLED if this node does not enforce ACLs. */
export function requiringAcls(served: ServedApi): ServedApi {
  const handler: ServedApi['handler'] = (context, request, from) => {
    if (!context.access.isEnabled && !isPeer(from))
      throw new KafkaError(
        'SECURITY_DISABLED',
        'ACLs are disabled on this node; set security.acls in its config',
      );
    return served.handler(context, request, from);
  };
  return { ...served, handler };
}
