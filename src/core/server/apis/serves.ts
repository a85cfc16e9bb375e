import type { AnyApi, Api } from '../../protocol/api.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import type { Complete } from '../../protocol/schema.ts';
import type { Fields } from '../../security/admission.ts';
import type { BrokerContext } from './context.ts';
import { type Handler, isPeer, type QuotaTraits, type RequestContext } from './request-context.ts';

interface ServesOptions {
  /** True if any broker accepts the request and may forward it to the active controller. */
  readonly isForwarded?: boolean;
  /**
   * True if the handler calls `guarded` itself, because the request alone does not list all affected
   * resources, or because a denied item changes the outcome of the others.
   */
  readonly authorizesItself?: boolean;
}

export interface Auditor {
  readonly event: 'changed' | 'accessed';
  /** True if each change gets a line, so that a caller with too many has to wait. */
  readonly logsEach?: boolean;
  /** Selects the requests that are audited. It runs on hot paths. */
  readonly concerns?: ((request: never) => boolean) | undefined;
  /** If the handler has thrown, `response` has only an `errorCode`. */
  report(context: BrokerContext, request: Fields, response: Fields, from: RequestContext): void;
}

/** What the checks common to all requests cannot derive from the action of a feature's API. */
interface ApiTraits {
  /** Selects the requests that can destroy data. */
  isDestructive?(request: never): boolean;
  readonly auditor?: Auditor;
  readonly quota?: QuotaTraits;
  /** True if the request changes the progress of a group, which a cluster that has moved must reject. */
  readonly changesProgress?: boolean;
}

/** An API together with its handler. */
export interface ServedApi extends Required<ServesOptions>, ApiTraits {
  readonly api: AnyApi;
  readonly handler: Handler<BrokerContext, unknown, unknown>;
}

/** Binds a handler to its API. The result belongs in `handlers/index.ts`, or in the `apis` of a feature. */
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
