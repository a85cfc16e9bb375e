import type { AnyApi, Api } from '../protocol/api.ts';
import type { Complete } from '../protocol/schema.ts';
import type { RequestContext } from './caller.ts';
import type { BrokerContext } from './context.ts';

/**
 * Handles one request. Returning `undefined` sends no response; throwing a `KafkaError` rejects the whole
 * request.
 */
export type Handler<Request, Response> = (
  context: BrokerContext,
  request: Request,
  from: RequestContext,
) => Promise<Response | undefined> | Response | undefined;

interface ServesOptions {
  /** True if any broker accepts the request and may forward it to the active controller. */
  readonly isPassedOn?: boolean;
  /**
   * True if the handler calls `guarded` itself, because the request alone does not list all affected
   * resources.
   */
  readonly isGuardedWithin?: boolean;
}

/** An API together with its handler. */
export interface ServedApi extends Required<ServesOptions> {
  readonly api: AnyApi;
  readonly handler: Handler<unknown, unknown>;
}

/** Binds a handler to its API. The result must be exported by `apis/index.ts`. */
export function serves<Request, Response>(
  api: Api<Request, Response>,
  handler: Handler<Complete<Request>, NoInfer<Response>>,
  { isPassedOn = false, isGuardedWithin = false }: ServesOptions = {},
): ServedApi {
  return { api, handler: handler as ServedApi['handler'], isPassedOn, isGuardedWithin };
}
