/** What the HTTP API needs from its node, and the state of one request. */

import type { LeaderClient } from '../core/cluster/metadata/leader-client.ts';
import type { HttpRequest, HttpResponse, Random } from '../core/platform/ports.ts';
import { sleep } from '../core/platform/time/retry.ts';
import type { Api } from '../core/protocol/api.ts';
import type { Principal } from '../core/security/principal.ts';
import type { HttpAccess } from '../core/server/apis/auth/http-access.ts';
import type { ClientThrottle } from '../core/server/apis/client-quotas/throttle.ts';
import type { BrokerContext } from '../core/server/apis/context.ts';
import type { RequestContext } from '../core/server/apis/request-context.ts';
import type { Subscribers } from '../live/handlers/subscribers.ts';
import type { Budget, BudgetHost } from './budget.ts';
import { type HttpError, throttled } from './errors.ts';
import type { Query } from './query.ts';

export interface HttpApiHost extends BudgetHost {
  readonly context: BrokerContext & { readonly subscribers: Subscribers };
  readonly access: HttpAccess;
  readonly throttle: Pick<ClientThrottle, 'chargeUnlessExhausted'>;
  readonly leaders: LeaderClient;
  readonly random: Random;
  readonly limits: BudgetHost['limits'] & {
    readonly httpBodyTimeoutMs: number;
    readonly idempotencyKeysMax: number;
  };
  /** The node's own identity, to which neither ACLs nor quotas apply. */
  readonly self: RequestContext;
  /** Maps the subject of a client certificate to a principal. */
  principalOf(subject: string): Principal | undefined;
  /** Counts a caller as a connection of its principal until it closes. Returns the exceeded limit, if any. */
  countConnection(caller: RequestContext['caller']): string | undefined;
  /** Handles a request on this node, with all checks that apply to `from`. */
  handle<Request, Response>(
    api: Api<Request, Response>,
    request: NoInfer<Request>,
    from: RequestContext,
  ): Promise<Response>;
  /** Handles a request to this node's schema registry for an authenticated principal. */
  registry(request: HttpRequest & { readonly principal: Principal }): Promise<HttpResponse>;
}

/** An authenticated request. */
export interface Call {
  /** True for the one operation that the role `adder` permits. The others could replace a delayed job. */
  readonly addsJobs: boolean;
  readonly from: RequestContext;
  readonly host: HttpApiHost;
  readonly request: HttpRequest;
  /** The topic or queue in the path. */
  readonly name: string;
  readonly params: Readonly<Record<string, string>>;
  readonly query: Query;
  readonly budget: Budget;
  /** Explains why the node has closed the caller of a stream. */
  closingError(): HttpError;
  /** Logs and counts an error, and converts it for the response. */
  report(error: unknown): HttpError;
}

/** A request yields the event loop after this long, because heartbeats and replication share it. */
export const SLICE_MS = 10;

/** Maps items in slices of time, and charges that time to the caller. */
export async function mapInSlices<T, R>(
  call: Call,
  items: Iterable<T>,
  fn: (item: T, index: number) => R,
): Promise<R[]> {
  const { clock, timers } = call.host.context;
  const results: R[] = [];
  let startMs = clock.monotonicMs();
  const charge = () => call.budget.chargeWork(clock.monotonicMs() - startMs);
  try {
    for (const item of items) {
      results.push(fn(item, results.length));
      if (clock.monotonicMs() - startMs < SLICE_MS) continue;
      charge();
      await sleep(timers, 0);
      startMs = clock.monotonicMs();
    }
  } finally {
    charge();
  }
  return results;
}

/** Counts a request that stays open as a connection of its principal. @throws HttpError */
export function countConnection({ host, from }: Call): void {
  const exceeded = host.countConnection(from.caller);
  if (exceeded) throw throttled(`the caller exceeds limits.${exceeded}`);
}

export const jsonResponse = (body: unknown, status = 200): HttpResponse => ({
  status,
  contentType: 'application/json',
  body: `${JSON.stringify(body)}\n`,
});
